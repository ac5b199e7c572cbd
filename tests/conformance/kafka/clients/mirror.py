"""Prints the committed records of topics with librdkafka, as Mirror.java does: mirror.py BOOTSTRAP TOPIC…"""
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition


def text(data):
    return "null" if data is None else data.decode()


consumer = Consumer({"bootstrap.servers": sys.argv[1], "group.id": "mirror-reader", "enable.auto.commit": False,
                     "isolation.level": "read_committed", "enable.partition.eof": True, "check.crcs": True,
                     "auto.offset.reset": "error", "fetch.wait.max.ms": 50})
topics = consumer.list_topics(timeout=60).topics
unfinished = {(topic, partition) for topic in sys.argv[2:] for partition in topics[topic].partitions}
consumer.assign([TopicPartition(*place, OFFSET_BEGINNING) for place in unfinished])
while unfinished:
    record = consumer.poll(60)
    if record is None:
        sys.exit(f"librdkafka did not reach the end of {unfinished}")
    elif record.error() is None:
        kind, time = record.timestamp()
        print(record.topic(), record.partition(), record.offset(), kind - 1, time, text(record.key()),
              text(record.value()), *(f"{key}={text(value)}" for key, value in record.headers() or []))
    elif record.error().code() == KafkaError._PARTITION_EOF:
        unfinished.discard((record.topic(), record.partition()))
    else:
        sys.exit(str(record.error()))
consumer.close()
