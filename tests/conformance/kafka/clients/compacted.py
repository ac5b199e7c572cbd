"""The verifier for compacted.sh, and its Python consumers.

    compacted.py judge BOOTSTRAP TOPIC DIR CONSUMER...    fills the topic (once per DIR), and runs the consumer
    compacted.py librdkafka|aiokafka|kafka-python BOOTSTRAP TOPIC OFFSET

A consumer receives the last three arguments. It prints "offset key value" for each message, with "null" for a
tombstone, and exits when it reaches the end offset that the server reports. If FOLLOW is set, it never exits.
"""

import asyncio
import json
import os
import subprocess
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

FOLLOWS = "FOLLOW" in os.environ
SEGMENT_BYTES = 1024 * 1024
SETTINGS = {"cleanup.policy": "compact", "segment.bytes": str(SEGMENT_BYTES), "max.compaction.lag.ms": "500"}


def line(offset, key, value):
    return f"{offset} {key.decode()} {'null' if value is None else value.decode()}"


def librdkafka(bootstrap, topic, offset):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "enable.auto.commit": False})
    _, end = consumer.get_watermark_offsets(TopicPartition(topic, 0), 30)
    consumer.assign([TopicPartition(topic, 0, offset)])
    while FOLLOWS or offset < end:
        message = consumer.poll()
        assert message.error() is None, message.error()
        yield line(message.offset(), message.key(), message.value())
        offset = message.offset() + 1
    consumer.close()


async def aiokafka(bootstrap, topic, offset):
    from aiokafka import AIOKafkaConsumer, TopicPartition as Place

    place = Place(topic, 0)
    async with AIOKafkaConsumer(bootstrap_servers=bootstrap) as consumer:
        consumer.assign([place])
        consumer.seek(place, offset)
        end = (await consumer.end_offsets([place]))[place]
        while FOLLOWS or await consumer.position(place) < end:
            message = await consumer.getone()
            print(line(message.offset, message.key, message.value))


def kafka_python(bootstrap, topic, offset):
    from kafka import KafkaConsumer, TopicPartition as Place

    place = Place(topic, 0)
    consumer = KafkaConsumer(bootstrap_servers=bootstrap)
    consumer.assign([place])
    consumer.seek(place, offset)
    end = consumer.end_offsets([place])[place]
    while FOLLOWS or consumer.position(place) < end:
        for message in consumer.poll(1000).get(place, []):
            print(line(message.offset, message.key, message.value))


def write(bootstrap, topic):
    """Fills the topic, waits for compaction, and returns the expected lines."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(topic, 1, config=SETTINGS)])[topic].result(60)
    newest = {}

    def send(rows, settings=None, commits=None):
        """Sends one batch, if the client allows it. With `commits`, sends it in a transaction."""
        common = {"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 1000}
        own = {} if commits is None else {"transactional.id": topic}
        producer = Producer({**common, "message.max.bytes": 4 * SEGMENT_BYTES, **own, **(settings or {})})
        if own:
            producer.init_transactions(60)
            producer.begin_transaction()
        sent = []
        for key, value in rows:
            producer.produce(topic, value, key, partition=0, on_delivery=lambda *outcome: sent.append(outcome))
        producer.flush(60)
        assert [error for error, _ in sent] == [None] * len(rows), sent[:1]
        if own:
            (producer.commit_transaction if commits else producer.abort_transaction)(60)
        if commits is not False:
            newest.update({m.key(): (m.offset(), m.key(), m.value()) for _, m in sent})

    replaced = [("last", "old")]
    send(replaced * 3000)
    for codec in ["none", "gzip"] if topic.endswith("-gzip") else ["none", "gzip", "snappy", "lz4", "zstd"]:
        # Compaction removes the batch's first and last messages, and two thirds of the others.
        rows = [row for i in range(100) for row in replaced * 2 + [(f"{codec}{i}", f"value{i}")]]
        send(rows + replaced * 50, {"compression.type": codec})
    send([("none1", "aborted"), ("never", "aborted")], commits=False)
    send([("none2", "committed"), ("none3", None)], commits=True)
    send([("last", "x" * 100)] * 25_000)  # several complete segments
    send([("middle", "after the long gap")])
    send(replaced * 3000 + [("last", "x" * SEGMENT_BYTES)])  # fills its segment
    send([("last", "new")])
    expected = [line(*row) for row in sorted(newest.values())]
    deadline = time.time() + 200
    while list(librdkafka(bootstrap, topic, 0)) != expected:
        assert time.time() < deadline, "the topic was not compacted to the newest value of each key"
        time.sleep(1)
    return expected


def judge(bootstrap, topic, folder, *reader):
    path = f"{folder}/{topic}.json"
    if not os.path.exists(path):
        lines = write(bootstrap, topic)
        with open(path, "w") as file:
            json.dump(lines, file)
    with open(path) as file:
        expected = json.load(file)
    offsets = [int(each.split()[0]) for each in expected]
    gaps = [offsets[0], offsets[-2] - offsets[-3] - 1, offsets[-1] - offsets[-2] - 1]
    assert min(gaps) >= 3000, gaps
    # Read from the log start offset, and from a gap within a batch.
    for start in [0, offsets[150] + 1]:
        run = subprocess.run([*reader, bootstrap, topic, str(start)], stdout=subprocess.PIPE, text=True, timeout=90, check=True)
        got, wanted = run.stdout.splitlines(), [each for each, at in zip(expected, offsets) if at >= start]
        assert got == wanted, f"from {start}: {len(got)} of {len(wanted)} messages; differing: {sorted(set(got) ^ set(wanted))[:3]}"
    print(f"{len(expected)} messages of {offsets[-1] + 1} offsets; gaps of {gaps}")


task, bootstrap, topic, *rest = sys.argv[1:]
if task == "judge":
    judge(bootstrap, topic, *rest)
elif task == "aiokafka":
    asyncio.run(aiokafka(bootstrap, topic, int(rest[0])))
elif task == "kafka-python":
    kafka_python(bootstrap, topic, int(rest[0]))
else:
    for each in librdkafka(bootstrap, topic, int(rest[0])):
        print(each)
