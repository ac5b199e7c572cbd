"""The soak's Kafka clients: kafka_clients.py BOOTSTRAP CA_FILE USER PASSWORD

Each partition holds consecutive numbers, so a consumer detects a lost, repeated or aborted message at once. On SIGTERM
the producers stop, and the consumers read to the end. The only output is "passed COUNTS" or "failed REASON"."""
import os, random, signal, sys, threading, time
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

PARTITIONS = 6
PAYLOAD_BYTES = 500
EVENTS_PER_TICK = 15  # in each partition
TICK_S = 0.1
LAG_S = 60  # longer than the local retention, so the late consumer reads from the bucket
END_TIMEOUT_S = 120
bootstrap, authority, user, password = sys.argv[1:]
COMMON = {"bootstrap.servers": bootstrap, "security.protocol": "SASL_SSL", "ssl.ca.location": authority, "log_level": 0,
          "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": user, "sasl.password": password}
stopping = threading.Event()
written = {"events": 0, "ledger": 0}  # messages in each partition
read = {}  # (group, topic) -> the next number of each partition


def end(*words):
    print(*words, flush=True)
    os._exit(0)


def repeated(call):
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def send(producer, topic, number, **options):
    for partition in range(PARTITIONS):
        producer.produce(topic, os.urandom(PAYLOAD_BYTES), key=str(number), partition=partition, **options)


def produce_events():
    producer = Producer({**COMMON, "enable.idempotence": True, "compression.type": "lz4"})
    while not stopping.wait(TICK_S):
        for _ in range(EVENTS_PER_TICK):
            send(producer, "events", written["events"], on_delivery=lambda error, _: error and end("failed", error))
            written["events"] += 1
        producer.poll(0)
    producer.flush()


def produce_ledger():
    producer = Producer({**COMMON, "transactional.id": "ledger"})
    repeated(producer.init_transactions)
    while not stopping.wait(5 * TICK_S):
        producer.begin_transaction()
        try:
            send(producer, "ledger", written["ledger"])
            producer.flush()
            if random.random() < 0.8:
                repeated(producer.commit_transaction)
                written["ledger"] += 1
                continue
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
        repeated(producer.abort_transaction)


def consume(group, topic, lag_s, settings, only=None):
    consumer = Consumer({**COMMON, "group.id": group, "auto.offset.reset": "earliest", **settings})
    if only is None:
        consumer.subscribe([topic])
    else:
        consumer.assign([TopicPartition(topic, only, 0)])
    numbers = read.setdefault((group, topic), [0] * PARTITIONS)
    offsets = [-1] * PARTITIONS
    while True:
        for message in consumer.consume(100, TICK_S):
            assert not message.error(), f"{group}: {message.error()}"
            partition, number = message.partition(), int(message.key())
            if message.offset() <= offsets[partition]:
                continue  # a rebalance returns to the committed offset
            assert number == numbers[partition], f"{group} read {number} in {topic}/{partition}, expected {numbers[partition]}"
            numbers[partition], offsets[partition] = number + 1, message.offset()
            stopping.wait(max(0, message.timestamp()[1] / 1000 + lag_s - time.time()))


def start(target, *args):
    thread = threading.Thread(target=target, args=args, daemon=True)
    thread.start()
    return thread


threading.excepthook = lambda thrown: end("failed", thrown.thread.name, repr(thrown.exc_value))
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
start(consume, "live", "events", 0, {"group.protocol": "consumer"})
# One late consumer for each partition. A shared one is paced by its newest partition, so the others never catch up
# after a short fetch, and fall behind the retention.
LATE = {"queued.min.messages": 500, "max.partition.fetch.bytes": 200_000, "fetch.queue.backoff.ms": 50, "auto.offset.reset": "error"}
for index in range(PARTITIONS):
    start(consume, "late", "events", LAG_S, LATE, index)
start(consume, "audit", "ledger", 0, {"isolation.level": "read_committed"})
producers = [start(produce_events), start(produce_ledger)]
while not stopping.is_set():
    time.sleep(TICK_S)
for _ in range(END_TIMEOUT_S):
    time.sleep(1)
    is_written = not any(thread.is_alive() for thread in producers)
    if is_written and all(numbers == [written[topic]] * PARTITIONS for (_, topic), numbers in read.items()):
        end("passed", f"{written['events'] * PARTITIONS} events, {written['ledger']} transactions")
end("failed", f"wrote {written}, but read {read}")
