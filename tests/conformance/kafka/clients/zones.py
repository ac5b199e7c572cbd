"""The verifier for zones.sh, and its librdkafka consumer.

    zones.py judge BOOTSTRAP TOPIC ZONE CONSUMER…
    zones.py librdkafka BOOTSTRAP TOPIC ZONE

A consumer receives the arguments BOOTSTRAP TOPIC ZONE. It reads all partitions from the earliest offset, prints the
partition and offset of each message, and runs until it is killed.
"""

import re
import statistics
import subprocess
import sys
import time
import urllib.request

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS = 6
VALUE = b"x" * 1000
# Messages per partition: before the consumer starts, and in each round while it is caught up.
BACKLOG = 300
ROUNDS = 30
PER_ROUND = 10
CROSSING_SHARE_MAX = 0.05
TIMEOUT_S = 120
METRICS = ("consumer_same_zone", "consumer_cross_zone", "forwarded_cross_zone")


def read(bootstrap, topic, zone):
    consumer = Consumer({
        "bootstrap.servers": bootstrap,
        "client.rack": zone,
        "group.id": topic,
        "enable.auto.commit": False,
        "auto.offset.reset": "error",
    })
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
    while True:
        message = consumer.poll()
        if message.error():
            sys.exit(str(message.error()))
        print(message.partition(), message.offset(), flush=True)


def byte_counts(nodes):
    """Returns the sums of METRICS over all nodes."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    pages = [direct.open(f"http://{node.host}:{node.port}/metrics", timeout=TIMEOUT_S).read().decode() for node in nodes]
    return [
        sum(float(re.search(rf"^walrus_{name}_bytes_total\S* (\S+)$", page, re.M)[1]) for page in pages)
        for name in METRICS
    ]


def measure(bootstrap, topic, zone, command):
    """Returns the fraction of bytes that crossed zones, and a summary line."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(topic, PARTITIONS, 3)])[topic].result(TIMEOUT_S)
    nodes = admin.list_topics(timeout=TIMEOUT_S).brokers.values()
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "batch.num.messages": PER_ROUND})
    offsets = [0] * PARTITIONS

    def write(count):
        for partition in range(PARTITIONS):
            for _ in range(count):
                producer.produce(topic, VALUE, partition=partition)
        assert producer.flush(TIMEOUT_S) == 0, "not all messages were written"

    def expect(count):
        for _ in range(count * PARTITIONS):
            line = reader.stdout.readline()
            assert line, "the consumer exited"
            partition, offset = map(int, line.split())
            assert offset == offsets[partition], f"partition {partition}: got {offset}, not {offsets[partition]}"
            offsets[partition] += 1

    write(BACKLOG)
    before = byte_counts(nodes)
    reader = subprocess.Popen([*command, bootstrap, topic, zone], stdout=subprocess.PIPE)
    delays = []
    try:
        expect(BACKLOG)
        # Each round waits for the consumer, so a replica that stalls on a slow host affects only one round's bytes.
        for _ in range(ROUNDS):
            write(PER_ROUND)
            written = time.monotonic()
            expect(PER_ROUND)
            delays.append(1000 * (time.monotonic() - written))
    finally:
        reader.kill()
    same, crossed, forwarded = (now - then for now, then in zip(byte_counts(nodes), before))
    assert same + crossed >= sum(offsets) * len(VALUE), f"the metrics count only {same + crossed:.0f} bytes"
    share = (crossed + forwarded) / (same + crossed)
    verdict = (
        f"{share:.1%} of {same + crossed:.0f} bytes crossed zones ({forwarded:.0f} between the {len(nodes)} nodes); "
        f"delay after the acknowledgement: median {statistics.median(delays):.0f} ms, maximum {max(delays):.0f} ms"
    )
    return share, verdict


def judge(bootstrap, topic, zone, *command):
    share, verdict = measure(bootstrap, topic, zone, command)
    print(verdict, flush=True)
    if share > CROSSING_SHARE_MAX:
        sys.exit(1)


{"judge": judge, "librdkafka": read}[sys.argv[1]](*sys.argv[2:])
