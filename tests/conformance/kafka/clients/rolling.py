"""A group member for tests/conformance/rolling/member.ts, which describes the arguments and the output."""
import signal, sys, threading, time
from confluent_kafka import AcknowledgeType, Consumer, KafkaException, Producer, ShareConsumer, TopicPartition

bootstrap, group, protocol, rebalance, instance_id, transactional_id = sys.argv[1:]
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
common = {"bootstrap.servers": bootstrap, "log_level": 2}
messages = []


def reporter(event):
    def report(_, partitions):
        for each in partitions:
            print(event, each.partition, time.time_ns() // 1000)
            messages[:] = [message for message in messages if message.partition() != each.partition]
    return report


def position_of(message):
    return f"{message.topic()}/{message.partition()}/{message.offset()}".removeprefix("input/")


def repeated(call):
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def copy():
    try:
        producer.begin_transaction()
        for message in messages:
            producer.produce(group, position_of(message))
        ends = [TopicPartition("input", *end) for end in {m.partition(): m.offset() + 1 for m in messages}.items()]
        repeated(lambda: producer.send_offsets_to_transaction(ends, consumer.consumer_group_metadata()))
        repeated(producer.commit_transaction)
        for message in messages:
            print("processed", position_of(message))
    except KafkaException as error:
        print("aborted", error.args[0].name())
        repeated(producer.abort_transaction)  # raises after a fatal error
        for start in {m.partition(): m.offset() for m in reversed(messages)}.items():
            consumer.seek(TopicPartition("input", *start))
    messages.clear()


def share():
    with ShareConsumer({**common, "group.id": group, "share.acknowledgement.mode": "explicit"}) as consumer:
        consumer.subscribe(["input", "other"])
        batches = 0
        while not stopping.is_set():
            batch = consumer.poll(0.2)
            for message in batch:
                if message.error():
                    raise KafkaException(message.error())
                print("processed", position_of(message))
                consumer.acknowledge(message, AcknowledgeType.RELEASE if message.value() == b"poison" else AcknowledgeType.ACCEPT)
            if len(batch) > 0:
                batches += 1
                if batches % 2 == 0:
                    consumer.commit_sync()


if protocol == "share":
    share()
    sys.exit()
settings = {**common, "group.id": group, "group.protocol": protocol, "auto.offset.reset": "earliest",
            "enable.auto.commit": not transactional_id}
if (protocol, rebalance) == ("classic", "cooperative"):
    settings["partition.assignment.strategy"] = "cooperative-sticky"
if instance_id:
    settings["group.instance.id"] = instance_id
if transactional_id:
    producer = Producer({**common, "transactional.id": transactional_id})
    repeated(producer.init_transactions)
consumer = Consumer(settings)
consumer.subscribe(["input"], on_assign=reporter("assigned"), on_revoke=reporter("revoked"), on_lost=reporter("lost"))
while not stopping.is_set():
    message = consumer.poll(0 if messages else 0.2)
    if message is None:
        if messages:
            copy()
    elif message.error():
        raise KafkaException(message.error())
    elif transactional_id:
        messages.append(message)
    else:
        print("processed", position_of(message))
consumer.close()
