"""The applications of an old Kafka cluster: old_kafka.py BOOTSTRAP fill|log|offsets"""
import itertools
import os
import sys
import time

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

GROUPS = 2000
LOG_PARTITIONS = 4
TOPICS = {
    "orders": {},
    "stamped": {"message.timestamp.type": "LogAppendTime"},
    "_schemas": {"cleanup.policy": "compact", "segment.bytes": "20000", "min.cleanable.dirty.ratio": "0"},
}
client = {"bootstrap.servers": sys.argv[1]}
admin = AdminClient(client)


def wait(futures):
    return [future.result(60) for future in futures.values()]


def require(error, _):
    assert error is None, error


def fill():
    """Writes each codec in each message format. Every third key repeats, so compaction leaves gaps."""
    logs = NewTopic("logs", LOG_PARTITIONS, config={"segment.bytes": "500000", "retention.bytes": "4000000"})
    wait(admin.create_topics([logs, *(NewTopic(name, 1) for name in TOPICS)]))
    serial = itertools.count()
    for version in "0.9.0", "0.10.2", "2.8":
        for name, settings in TOPICS.items():
            wait(admin.alter_configs([ConfigResource("topic", name, {**settings, "message.format.version": version})]))
        time.sleep(2)  # The broker learns of the change through ZooKeeper.
        for codec in "none", "gzip", "snappy", "lz4":
            producer = Producer({**client, "compression.type": codec, "batch.num.messages": 50})
            for name, n in itertools.product(TOPICS, itertools.islice(serial, 200)):
                value = None if n % 11 == 0 else f"v{n}" * (n % 13)
                producer.produce(name, value, f"k{n}" if n % 3 else "duplicate", on_delivery=require)
            producer.flush()
    for n in range(3):  # They close the segment with the last duplicate.
        producer.produce("_schemas", os.urandom(7000).hex(), f"last{n}", on_delivery=require)
        producer.flush()
    first = Consumer({**client, "group.id": "group-0"})  # The admin client hangs while Kafka creates its offsets topic.
    first.committed([TopicPartition("orders", 0)], 60)
    first.close()
    for n in range(GROUPS):
        group = ConsumerGroupTopicPartitions(f"group-{n}", [TopicPartition("orders", 0, n)])
        wait(admin.alter_consumer_group_offsets([group]))
    log(range(1800), pause_s=0)


def log(numbers=itertools.count(), pause_s=0.025):
    producer = Producer({**client, "batch.size": 50_000})
    for n in numbers:
        producer.produce("logs", os.urandom(5000).hex(), partition=n % LOG_PARTITIONS, on_delivery=require)
        producer.poll(0)
        time.sleep(pause_s)
    producer.flush()


def offsets():
    for n in range(GROUPS):
        [group] = wait(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(f"group-{n}")]))
        print(*(each.offset for each in group.topic_partitions))


{"fill": fill, "log": log, "offsets": offsets}[sys.argv[2]]()
