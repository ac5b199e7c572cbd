"""A librdkafka consumer for tests/conformance/kafka/record_groups.ts, which describes the arguments."""

import os
import signal
import sys
import threading
import time

from confluent_kafka import Consumer

bootstrap, name, behavior = sys.argv[1:]
stopped = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopped.set())
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": name, "enable.auto.commit": behavior != "batching"})
consumer.subscribe([name])
committed_at = time.time()
while not stopped.is_set():
    message = consumer.poll(1)
    if message is None or message.error():
        continue
    if message.value() == b"poison":
        os._exit(1) if behavior == "crashing" else stopped.wait()
    time.sleep(0.2)
    if behavior == "batching" and time.time() - committed_at > 60:
        consumer.commit()
        committed_at = time.time()
consumer.close()
