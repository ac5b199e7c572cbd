"""librdkafka clients with default settings. bench/cluster/clients.ts documents the arguments and the output."""
import itertools, sys, time
from confluent_kafka import Consumer, Producer

PAUSE_S = 0.01
bootstrap, topic, role, partitions = sys.argv[1:]


def now_ms():
    return round(time.time() * 1000)


def tell(error, message):
    print(message.partition(), int(message.value() or 0), now_ms(), *[error] if error else [], flush=True)


def produce():
    producer = Producer({"bootstrap.servers": bootstrap})
    for number in itertools.count():
        producer.produce(topic, str(now_ms()), partition=number % int(partitions), on_delivery=tell)
        end = time.monotonic() + PAUSE_S
        while (left := end - time.monotonic()) > 0.001:
            producer.poll(left)


def consume():
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "librdkafka"})
    consumer.subscribe([topic])
    while True:
        if (message := consumer.poll(1)) is not None and not message.error():
            tell(None, message)


produce() if role == "produce" else consume()
