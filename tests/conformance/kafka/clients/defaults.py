"""Compares the settings of a node with those of Apache Kafka: defaults.py declared|copied WALRUS KAFKA"""
import json
import os
import subprocess
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

test, *addresses = sys.argv[1:]
walrus, kafka = (AdminClient({"bootstrap.servers": address, "log_level": 0}) for address in addresses)


def eventually(call):
    deadline = time.monotonic() + 90
    while True:
        try:
            return call()
        except (AssertionError, KafkaException):
            if time.monotonic() > deadline:
                raise
            time.sleep(1)


def describe(admin, kind, name):
    resource = ConfigResource(kind, name)
    entries = eventually(lambda: admin.describe_configs([resource])[resource].result())
    return {key: entry.value for key, entry in entries.items()}


def create(admin, settings):
    eventually(lambda: admin.list_topics(timeout=5))
    admin.create_topics([NewTopic(test, 1, config=settings)])[test].result()
    return describe(admin, "topic", test)


def declared():
    """Each setting declares Kafka's real default, or none if Kafka has no such setting."""
    topic, broker = create(kafka, {}), describe(kafka, "broker", "1")
    for prefix in ("log.retention", "log.roll"):
        broker[f"{prefix}.ms"] = str(int(broker[f"{prefix}.hours"]) * 3_600_000)
    real = {"topic": topic, "group": describe(kafka, "group", "g"), "node": broker, "cluster": broker, "process": {}}
    wrong = [(name, value, real[scope].get(name)) for scope, name, value in json.loads(os.environ["DECLARED"])
             if value != real[scope].get(name)]
    assert not wrong, f"name, declared default, Kafka's default: {wrong}"


def copied():
    """A topic with every setting that Kafka reports has the same values, works, and is in the backup."""
    settings = create(kafka, {})
    assert settings["remote.storage.enable"] == "false", settings
    different = settings.items() - create(walrus, settings).items()
    assert not different, f"reported differently: {different}"

    values = [b"value-%03d" % index for index in range(100)]
    producer = Producer({"bootstrap.servers": addresses[0]})
    for value in values:
        producer.produce(test, value)
    assert producer.flush(60) == 0, "not produced"
    consumer = Consumer({"bootstrap.servers": addresses[0], "group.id": "g"})
    consumer.assign([TopicPartition(test, 0, 0)])
    assert [message.value() for message in consumer.consume(len(values), 60)] == values, "not consumed"
    consumer.close()

    def read_backup():
        main = Path(__file__).parents[4] / "main.ts"
        command = [os.environ["DENO"], "run", "-A", main, "dump", test, "--bucket", os.environ["BUCKET"]]
        dump = subprocess.run(command, capture_output=True)
        assert all(value in dump.stdout for value in values), f"not in the backup: {dump.stderr}"

    eventually(read_backup)


{"declared": declared, "copied": copied}[test]()
