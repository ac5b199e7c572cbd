"""Clients for tests/cluster/transaction_kills_test.ts and upgrades.ts, which use the old transaction protocol:
copier.py BOOTSTRAP copy ID TIMEOUT_MS      copies `input` to `left` and `right`, and aborts some transactions
copier.py BOOTSTRAP abandon ID TIMEOUT_MS   writes to both, and exits without a commit or an abort
copier.py BOOTSTRAP read                    prints their committed messages"""
import os, random, sys, threading, time, uuid
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

OUTPUTS = ["left", "right"]
PARTITIONS = 2
ABORTED_SHARE = 0.2
COLLECT_S = 0.1
MESSAGES_MAX = 500
SESSION_MS = 6000
POLL_MS_MAX = 30_000  # how long a rebalance waits for a busy member
STUCK_S = 20
sending_since = float("inf")
bootstrap, role, *rest = sys.argv[1:]
common = {"bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 1000}
reading = {**common, "isolation.level": "read_committed", "auto.offset.reset": "earliest", "enable.auto.commit": False}


def tell(*words):
    print(*words, flush=True)


def repeated(call):
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def new_producer(name, timeout_ms):
    producer = Producer({**common, "transactional.id": name, "transaction.timeout.ms": int(timeout_ms)})
    repeated(producer.init_transactions)
    return producer


def end_if_stuck():
    """librdkafka 2.16 never returns from send_offsets_to_transaction() if its cached coordinator has left the broker
    list in the meantime. transaction_kills_test.ts then restarts this process. In an upgrade, it is a failure."""
    while time.monotonic() - sending_since < STUCK_S:
        time.sleep(1)
    tell("ended", "stuck")
    os._exit(0)


def copy(name, timeout_ms):
    threading.Thread(target=end_if_stuck, daemon=True).start()
    producer = new_producer(name, timeout_ms)
    consumer = Consumer({**reading, "group.id": "copiers", "session.timeout.ms": SESSION_MS, "heartbeat.interval.ms": 1000,
                         "max.poll.interval.ms": POLL_MS_MAX})
    messages = []
    consumer.subscribe(["input"], on_revoke=lambda *_: messages.clear())
    while True:
        messages.clear()
        end = time.monotonic() + COLLECT_S
        while time.monotonic() < end and len(messages) < MESSAGES_MAX:
            message = consumer.poll(COLLECT_S)
            if message is not None and not message.error():
                messages.append(message)
        if messages and not transact(producer, consumer, messages):
            # An unknown commit outcome is a fatal error, so reaching this point means that the messages were not
            # copied.
            for partition, offset in {m.partition(): m.offset() for m in reversed(messages)}.items():
                consumer.seek(TopicPartition("input", partition, offset))


def transact(producer, consumer, messages):
    global sending_since
    fate = "abort" if random.random() < ABORTED_SHARE else "commit"
    attempt = uuid.uuid4().hex[:8]
    try:
        producer.begin_transaction()
        for message in messages:
            for topic in OUTPUTS:
                value = f"{message.partition()}/{message.offset()} {attempt} {fate}"
                producer.produce(topic, value, partition=message.offset() % PARTITIONS)
        ends = [TopicPartition("input", *end) for end in {m.partition(): m.offset() + 1 for m in messages}.items()]
        sending_since = time.monotonic()
        try:
            repeated(lambda: producer.send_offsets_to_transaction(ends, consumer.consumer_group_metadata()))
        finally:
            sending_since = float("inf")
        producer.flush()
        if fate == "commit":
            repeated(producer.commit_transaction)
            tell("committed", attempt)
            return True
    except KafkaException as error:
        tell("failed", error.args[0].name())
    repeated(producer.abort_transaction)
    tell("aborted", attempt)
    return False


def abandon(name, timeout_ms):
    producer = new_producer(name, timeout_ms)
    producer.begin_transaction()
    errors = []
    for topic in OUTPUTS:
        for partition in range(PARTITIONS):
            producer.produce(topic, "nothing abandoned abort", partition=partition, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    tell("failed" if any(errors) else "abandoned", *filter(None, errors))


def read():
    consumer = Consumer({**reading, "group.id": "unused", "auto.offset.reset": "error"})
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for topic in OUTPUTS for p in range(PARTITIONS)])
    while True:
        message = consumer.poll(1)
        if message is not None and message.error():
            tell("failed", message.error().name())
        elif message is not None:
            tell("read", message.topic(), message.value().decode())


try:
    {"copy": copy, "abandon": abandon, "read": read}[role](*rest)
except KafkaException as error:
    tell("ended", error.args[0].name())
os._exit(0)  # exit without notifying the cluster
