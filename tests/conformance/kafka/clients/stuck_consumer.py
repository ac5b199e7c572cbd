"""A consumer that hangs at the message "poison", while its heartbeats continue.

Usage: stuck_consumer.py BOOTSTRAP GROUP TOPIC CLIENT_ID PROTOCOL. On SIGTERM, it leaves the group.
"""

import signal
import sys
import threading

from confluent_kafka import Consumer

bootstrap, group, topic, client_id, protocol = sys.argv[1:]
stopped = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopped.set())
consumer = Consumer({
    "bootstrap.servers": bootstrap,
    "group.id": group,
    "group.protocol": protocol,
    "client.id": client_id,
    "auto.offset.reset": "earliest",
    "auto.commit.interval.ms": 200,
    "enable.auto.offset.store": False,
    "max.poll.interval.ms": 900_000,
})
consumer.subscribe([topic])
while not stopped.is_set():
    message = consumer.poll(0.2)
    if message is None or message.error():
        continue
    if message.value() == b"poison":
        stopped.wait()
    else:
        consumer.store_offsets(message)
consumer.close()
