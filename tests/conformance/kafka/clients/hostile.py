"""The Python drivers of the hostile suite. hostile/history.ts describes their roles and their output.
hostile.py confluent-kafka|aiokafka|kafka-python BOOTSTRAP produce|consume [OFFSET]"""
import asyncio, itertools, os, sys, threading, time, traceback

TOPICS = ["orders-0", "orders-1", "orders-2"]
MESSAGES_PER_PRODUCER, LOOPS = 24, 4
SEND_INTERVAL_S = 0.01
REFRESH_MS = 100
client, bootstrap, role, *rest = sys.argv[1:]


def tell(*words):
    os.write(1, (" ".join(" ".join(map(str, words)).split()) + "\n").encode())  # One write, because threads share stdout.


def deliver(topic, offset, value):
    os.read(0, 1)
    tell("consumed", topic, offset, value.decode())


def messages_of(name):
    return [(f"{name}:{n}", TOPICS[n % len(TOPICS)]) for n in range(MESSAGES_PER_PRODUCER)]


class ConfluentKafka:
    # Two refreshes per round trip provoke the races of a consumer's offset validation. They would starve an idempotent
    # producer, because it allows five requests in flight and sends Metadata first.
    settings = {"bootstrap.servers": bootstrap, "topic.metadata.refresh.interval.ms": 50 if role == "consume" else 500,
                "error_cb": lambda error: tell("error", error)}

    def produce(self, name, is_idempotent):
        from confluent_kafka import Producer

        def on_delivery(error, message):
            value, offset = message.value().decode(), message.offset()
            tell("failed", value, error) if error else tell("acked", value, message.topic(), -1 if offset is None else offset)

        producer = Producer({**self.settings, "enable.idempotence": is_idempotent})
        for n, (value, topic) in enumerate(messages_of(name)):
            producer.produce(topic, value, on_delivery=on_delivery)
            # Until the producer is connected, it would collect all messages in one batch per topic.
            producer.flush() if n == 0 else time.sleep(SEND_INTERVAL_S)
        producer.flush()

    def consume(self, offset):
        from confluent_kafka import Consumer, TopicPartition
        consumer = Consumer({**self.settings, "group.id": f"from-{offset}", "auto.offset.reset": "error"})
        consumer.assign([TopicPartition(topic, 0, offset) for topic in TOPICS])
        while True:
            message = consumer.poll(1)
            if message is not None:
                tell("error", message.error()) if message.error() else deliver(message.topic(), message.offset(), message.value())


class Aiokafka:
    settings = {"bootstrap_servers": bootstrap, "metadata_max_age_ms": REFRESH_MS}

    def produce(self, name, is_idempotent):
        from aiokafka import AIOKafkaProducer
        from aiokafka.errors import KafkaError

        async def send(producer, n, value, topic):
            await asyncio.sleep(n * SEND_INTERVAL_S)
            try:
                async with in_order:
                    result = await producer.send(topic, value.encode())
                tell("acked", value, topic, (await result).offset)
            except KafkaError as error:
                tell("failed", value, repr(error))

        async def run():
            while True:
                producer = AIOKafkaProducer(**self.settings, enable_idempotence=is_idempotent)
                try:
                    await producer.start()
                    # A topic that is already in the metadata is not tracked on send, and a later refresh drops it.
                    await producer.client.set_topics(TOPICS)
                    break
                except KafkaError as error:
                    tell("error", repr(error))
                    await producer.stop()
            await asyncio.gather(*(send(producer, n, *message) for n, message in enumerate(messages_of(name))))
            await producer.stop()

        in_order = asyncio.Lock()
        asyncio.run(run())

    def consume(self, offset):
        from aiokafka import AIOKafkaConsumer, TopicPartition
        from aiokafka.errors import KafkaError

        async def run():
            consumer = AIOKafkaConsumer(**self.settings, auto_offset_reset="none")
            await consumer.start()
            places = [TopicPartition(topic, 0) for topic in TOPICS]
            consumer.assign(places)
            for place in places:
                consumer.seek(place, offset)
            while True:
                try:
                    message = await consumer.getone()
                    await asyncio.to_thread(deliver, message.topic, message.offset, message.value)
                except KafkaError as error:
                    tell("error", repr(error))

        asyncio.run(run())


class KafkaPython:
    settings = {"bootstrap_servers": bootstrap.split(","), "metadata_max_age_ms": REFRESH_MS}

    def produce(self, name, is_idempotent):
        from kafka import KafkaProducer
        from kafka.errors import KafkaError
        producer, results = KafkaProducer(**self.settings, enable_idempotence=is_idempotent), []
        for value, topic in messages_of(name):
            results.append((value, topic, producer.send(topic, value.encode())))
            time.sleep(SEND_INTERVAL_S)
        for value, topic, result in results:
            try:
                tell("acked", value, topic, result.get().offset)
            except KafkaError as error:
                tell("failed", value, repr(error))
        producer.close()

    def consume(self, offset):
        from kafka import KafkaConsumer, TopicPartition
        from kafka.errors import KafkaError
        consumer = KafkaConsumer(**self.settings, auto_offset_reset="none")
        places = [TopicPartition(topic, 0) for topic in TOPICS]
        consumer.assign(places)
        for place in places:
            consumer.seek(place, offset)
        while True:
            try:
                for message in itertools.chain(*consumer.poll(timeout_ms=1000).values()):
                    deliver(message.topic, message.offset, message.value)
            except KafkaError as error:
                tell("error", repr(error))


def produce_forever(loop):
    is_idempotent = loop % 2 == 0 or client == "kafka-python"  # Only kafka-python is idempotent by default.
    try:
        for number in itertools.count():
            name = f"{loop}-{number}"
            tell("opened", name, "idempotent" if is_idempotent else "plain")
            library.produce(name, is_idempotent)
            tell("closed", name)
    except BaseException:
        traceback.print_exc()
        os._exit(1)


library = {"confluent-kafka": ConfluentKafka, "aiokafka": Aiokafka, "kafka-python": KafkaPython}[client]()
if role == "consume":
    library.consume(int(rest[0]))
# Concurrent first imports of a package can deadlock.
__import__({"confluent-kafka": "confluent_kafka", "kafka-python": "kafka"}.get(client, client))
for loop in range(1, LOOPS):
    threading.Thread(target=produce_forever, args=(loop,)).start()
produce_forever(0)
