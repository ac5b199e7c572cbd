"""The Python drivers of the tokens suite. tokens/history.ts describes their arguments and their output."""
import asyncio, os, pathlib, sys, time

SEND_INTERVAL_S, PARTITIONS = 0.2, 3
name, bootstrap, token_file, token_url, secret = sys.argv[1:]
read_token = pathlib.Path(token_file).read_text
SASL = {"bootstrap_servers": bootstrap.split(","), "security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "OAUTHBEARER"}
GROUP = {"group_id": name, "auto_offset_reset": "earliest"}


def tell(*words):
    os.write(1, (" ".join(" ".join(map(str, words)).split()) + "\n").encode())  # One write, because threads share stdout.


def messages():
    while True:
        for partition in range(PARTITIONS):
            yield partition, f"{partition}:{time.time_ns() // 1_000_000}"


def run_confluent_kafka():
    from confluent_kafka import Consumer, Producer
    settings = {"bootstrap.servers": bootstrap, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER",
                "sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.token.endpoint.url": token_url,
                "sasl.oauthbearer.client.id": name, "sasl.oauthbearer.client.secret": secret,
                "log_level": 0, "error_cb": lambda error: tell("error", error)}
    producer = Producer({**settings, "enable.idempotence": True})
    consumer = Consumer({**settings, "group.id": name, "auto.offset.reset": "earliest"})
    consumer.subscribe([name])

    def report(kind, message):
        tell("error", message.error()) if message.error() else tell(kind, message.value().decode())

    for partition, value in messages():
        producer.produce(name, value, partition=partition, on_delivery=lambda _, message: report("acked", message))
        time.sleep(SEND_INTERVAL_S)
        producer.poll(0)
        while (message := consumer.poll(0)) is not None:
            report("consumed", message)


def run_kafka_python():
    from kafka import KafkaConsumer, KafkaProducer
    from kafka.errors import KafkaError
    from kafka.net.sasl.oauth import AbstractTokenProvider

    class Tokens(AbstractTokenProvider):
        def token(self):
            return read_token()

    producer = KafkaProducer(**SASL, sasl_oauth_token_provider=Tokens(), enable_idempotence=True)
    consumer = KafkaConsumer(name, **SASL, **GROUP, sasl_oauth_token_provider=Tokens())
    for partition, value in messages():
        try:
            result = producer.send(name, value.encode(), partition=partition)
            result.add_callback(lambda _, value=value: tell("acked", value))
            result.add_errback(lambda error: tell("error", repr(error)))
            for batch in consumer.poll(timeout_ms=100).values():
                for message in batch:
                    tell("consumed", message.value.decode())
        except KafkaError as error:
            tell("error", repr(error))
        time.sleep(SEND_INTERVAL_S)


async def run_aiokafka():
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
    from aiokafka.abc import AbstractTokenProvider
    from aiokafka.errors import KafkaError

    class Tokens(AbstractTokenProvider):
        async def token(self):
            return read_token()

    producer = AIOKafkaProducer(**SASL, sasl_oauth_token_provider=Tokens(), enable_idempotence=True)
    consumer = AIOKafkaConsumer(name, **SASL, **GROUP, sasl_oauth_token_provider=Tokens())

    async def produce():
        for partition, value in messages():
            try:
                await producer.send_and_wait(name, value.encode(), partition=partition)
                tell("acked", value)
            except KafkaError as error:
                tell("error", repr(error))
            await asyncio.sleep(SEND_INTERVAL_S)

    async def consume():
        while True:
            try:
                tell("consumed", (await consumer.getone()).value.decode())
            except KafkaError as error:
                tell("error", repr(error))
                await asyncio.sleep(SEND_INTERVAL_S)

    async with producer, consumer:
        await asyncio.gather(produce(), consume())


{"confluent-kafka": run_confluent_kafka, "kafka-python": run_kafka_python, "aiokafka": lambda: asyncio.run(run_aiokafka())}[name]()
