"""Clients for tests/cluster/client_kills_test.ts, which parses their output:
under_kills.py BOOTSTRAP TOPIC produce
under_kills.py BOOTSTRAP TOPIC classic|consumer GROUP"""
import signal, sys, time
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

PAUSE_S = 0.01
COMMIT_EVERY_S = 0.5
bootstrap, topic, role, *rest = sys.argv[1:]
is_ending = False


def end(*_):
    global is_ending
    is_ending = True


def tell(*words):
    print(*words, flush=True)


def produce():
    def on_delivery(error, message):
        tell("failed", error) if error else tell("stored", message.partition(), message.offset(), message.value().decode())

    # There is no delivery timeout, so each message must eventually be assigned an offset.
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "message.timeout.ms": 0})
    number = 0
    while not is_ending:
        producer.produce(topic, f"message-{number}", on_delivery=on_delivery)
        number += 1
        producer.poll(0)
        time.sleep(PAUSE_S)
    producer.flush()


def consume(group):
    handled = {}

    def commit():
        try:
            places = [TopicPartition(topic, partition, offset) for partition, offset in handled.items()]
            for place in consumer.commit(offsets=places, asynchronous=False) if places else []:
                if place.error:
                    tell("uncommitted", place.partition, place.error)
                else:
                    tell("committed", place.partition, place.offset)
                    handled.pop(place.partition)
        except KafkaException as error:
            tell("uncommitted", "all", error)

    def on_revoke(_, partitions):
        commit()
        for place in partitions:
            handled.pop(place.partition, None)
            tell("revoked", place.partition)

    def on_lost(_, partitions):
        for place in partitions:
            handled.pop(place.partition, None)
            tell("lost", place.partition)

    def on_assign(_, partitions):
        for place in partitions:
            tell("assigned", place.partition)

    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "group.protocol": role,
                         "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([topic], on_assign=on_assign, on_revoke=on_revoke, on_lost=on_lost)
    last_commit = time.monotonic()
    while not is_ending:
        message = consumer.poll(PAUSE_S)
        if message and message.error():
            tell("error", message.error())
        elif message:
            tell("handled", message.partition(), message.offset())
            handled[message.partition()] = message.offset() + 1
        if time.monotonic() - last_commit > COMMIT_EVERY_S:
            commit()
            last_commit = time.monotonic()
    consumer.close()


signal.signal(signal.SIGTERM, end)
produce() if role == "produce" else consume(*rest)
