"""SASL tests for clients driven from Python: login.py CLIENT BOOTSTRAP [CA_FILE]. logins.sh documents the output."""
import asyncio, logging, os, subprocess, sys, tempfile, time

MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
name, bootstrap, *rest = sys.argv[1:]
USER, PASSWORD, TOPIC, GROUP = "orders-app", "sesame", f"orders-{name}", f"billing-{name}"
authority = rest[0] if rest else None
protocol = "SASL_SSL" if authority else "SASL_PLAINTEXT"


class Confluent:
    def at(self, mechanism, password):
        return {"bootstrap.servers": bootstrap, "security.protocol": protocol, "sasl.mechanism": mechanism, "sasl.username": USER,
                "sasl.password": password, **({"ssl.ca.location": authority} if authority else {})}

    def write(self, mechanism, password, topic, value):
        from confluent_kafka import Producer
        errors = []
        producer = Producer({**self.at(mechanism, password), "enable.idempotence": True, "message.timeout.ms": 10000,
                             "error_cb": lambda error: errors.append(error.str())})
        producer.produce(topic, value, on_delivery=lambda error, _: error and errors.append(error.str()))
        deadline = time.time() + 12
        while len(producer) and not errors and time.time() < deadline:
            producer.poll(0.1)
        if errors or len(producer):
            producer.purge()
            raise RuntimeError("; ".join(errors) or "no answer")

    def read(self, mechanism, password, topic, wanted):
        from confluent_kafka import Consumer
        consumer = Consumer({**self.at(mechanism, password), "group.id": GROUP, "auto.offset.reset": "earliest"})
        consumer.subscribe([topic])
        deadline = time.time() + 30
        try:
            while time.time() < deadline:
                record = consumer.poll(1)
                if record and record.error():
                    raise RuntimeError(record.error().str())
                if record and record.value() == wanted:
                    return consumer.commit(record, asynchronous=False)
            raise TimeoutError("the message never arrived")
        finally:
            consumer.close()


class Kcat(Confluent):
    def options(self, mechanism, password):
        at = self.at(mechanism, password)
        return ["-b", at.pop("bootstrap.servers"), *(x for key, value in at.items() for x in ("-X", f"{key}={value}"))]

    def write(self, mechanism, password, topic, value):
        self.run(["-P", "-t", topic, "-X", "message.timeout.ms=12000", *self.options(mechanism, password)], value)

    def read(self, mechanism, password, topic, wanted):
        out = self.run(["-C", "-e", "-t", topic, *self.options(mechanism, password)], b"")
        if wanted not in out.split(b"\n"):
            raise RuntimeError("the message never arrived")

    def run(self, args, text):
        done = subprocess.run(["timeout", "15", "kcat", *args], input=text, capture_output=True)
        if done.returncode:
            raise RuntimeError(done.stderr.decode())
        return done.stdout


class KafkaPython:
    def at(self, mechanism, password):
        return {"bootstrap_servers": bootstrap, "security_protocol": protocol, "sasl_mechanism": mechanism, "sasl_plain_username": USER,
                "sasl_plain_password": password, **({"ssl_cafile": authority} if authority else {})}

    def write(self, mechanism, password, topic, value):
        from kafka import KafkaProducer
        producer = KafkaProducer(**self.at(mechanism, password), enable_idempotence=True, max_block_ms=8000)
        try:
            producer.send(topic, value).get(10)
        finally:
            producer.close(1)

    def read(self, mechanism, password, topic, wanted):
        from kafka import KafkaConsumer
        consumer = KafkaConsumer(topic, **self.at(mechanism, password), group_id=GROUP, auto_offset_reset="earliest", consumer_timeout_ms=30000)
        found = any(record.value == wanted for record in consumer)
        consumer.close()
        if not found:
            raise TimeoutError("the message never arrived")


class Aiokafka(KafkaPython):
    def at(self, mechanism, password):
        at = super().at(mechanism, password)
        if at.pop("ssl_cafile", None):
            from aiokafka.helpers import create_ssl_context
            at["ssl_context"] = create_ssl_context(cafile=authority)
        return at

    def write(self, mechanism, password, topic, value):
        async def go():
            from aiokafka import AIOKafkaProducer
            producer = AIOKafkaProducer(**self.at(mechanism, password), enable_idempotence=True, request_timeout_ms=8000)
            try:
                await producer.start()
                await producer.send_and_wait(topic, value)
            finally:
                await producer.stop()
        asyncio.run(asyncio.wait_for(go(), 15))

    def read(self, mechanism, password, topic, wanted):
        async def go():
            from aiokafka import AIOKafkaConsumer
            consumer = AIOKafkaConsumer(topic, **self.at(mechanism, password), group_id=GROUP, auto_offset_reset="earliest")
            await consumer.start()
            try:
                async for record in consumer:
                    if record.value == wanted:
                        return
            finally:
                await consumer.stop()
        asyncio.run(asyncio.wait_for(go(), 30))


class Console:
    """kafka-console-producer and kafka-console-consumer"""
    def write(self, mechanism, password, topic, value):
        self.run("ConsoleProducer", mechanism, password, ["--topic", topic, "--sync", "--command-property", "max.block.ms=10000"], value)

    def read(self, mechanism, password, topic, wanted):
        out = self.run("consumer.ConsoleConsumer", mechanism, password,
                       ["--topic", topic, "--group", GROUP, "--from-beginning", "--max-messages", "1", "--timeout-ms", "30000"], b"")
        if wanted not in out.split(b"\n"):
            raise RuntimeError("the message never arrived")

    def run(self, tool, mechanism, password, args, text):
        module = "plain.Plain" if mechanism == "PLAIN" else "scram.Scram"
        with tempfile.NamedTemporaryFile("w", suffix=".properties") as config:
            config.write(f"""security.protocol={protocol}\nsasl.mechanism={mechanism}
sasl.jaas.config=org.apache.kafka.common.security.{module}LoginModule required username="{USER}" password="{password}";\n""")
            if authority:
                config.write(f"ssl.truststore.type=PEM\nssl.truststore.location={authority}\n")
            config.flush()
            done = subprocess.run([*os.environ["KAFKA_JAVA"].split(), "org.apache.kafka.tools." + tool, "--bootstrap-server", bootstrap,
                                   "--command-config", config.name, *args], input=text, capture_output=True, timeout=60)
        errors = [line for line in done.stderr.decode().splitlines() if "Exception" in line and "Timeout" not in line]
        if errors:
            raise RuntimeError(errors[0])
        return done.stdout


class Log(logging.Handler):
    """Some clients report the cause of a failure only in their log."""
    def __init__(self):
        super().__init__(logging.WARNING)
        self.lines = []

    def emit(self, record):
        self.lines.append(record.getMessage())


def attempt(case, action):
    log.lines.clear()
    try:
        action()
        result = "ok"
    except BaseException as error:
        result = " ".join(f"{type(error).__name__} {error} {' '.join(log.lines)}".split())
    print(f"{case}\t{result}", flush=True)


log = Log()
logging.getLogger().addHandler(log)


client = {"confluent-kafka": Confluent, "kcat": Kcat, "kafka-python": KafkaPython, "aiokafka": Aiokafka, "console": Console}[name]()
for mechanism in MECHANISMS:
    value = f"{name} {mechanism} {time.time()}".encode()
    attempt(f"write {mechanism}", lambda: client.write(mechanism, PASSWORD, TOPIC, value))
    attempt(f"read {mechanism}", lambda: client.read(mechanism, PASSWORD, TOPIC, value))
for mechanism in MECHANISMS[:2]:
    attempt(f"wrong password {mechanism}", lambda: client.write(mechanism, "sesam", TOPIC, b"x"))
attempt("missing ACL", lambda: client.write("PLAIN", PASSWORD, "secrets", b"x"))
