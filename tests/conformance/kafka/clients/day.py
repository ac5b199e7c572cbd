"""The Python and kcat drivers of the ordinary day. tests/soak/day/application.ts describes the arguments and the output."""
import asyncio, logging, os, queue, subprocess, sys, threading, time

KCAT_INTERVAL_S = 2
name, role, bootstrap, authority, password, *topics = sys.argv[1:]
LIBRDKAFKA = {"bootstrap.servers": bootstrap, "security.protocol": "SASL_SSL", "ssl.ca.location": authority,
              "sasl.mechanism": "PLAIN", "sasl.username": name, "sasl.password": password}
PYTHON = {"bootstrap_servers": bootstrap.split(","), "security_protocol": "SASL_SSL", "sasl_mechanism": "PLAIN",
          "sasl_plain_username": name, "sasl_plain_password": password}
KCAT = ["kcat", *(word for key, value in LIBRDKAFKA.items() for word in ("-X", f"{key}={value}"))]


def emit(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def parse(line):
    topic, key, value = line.split()
    return topic, key.encode(), value.encode()


def report(topic, value, error):
    emit("failed" if error else "acked", topic, int(value), repr(error))


def deliver(record):
    emit("consumed", record.topic, int(record.value), record.partition, record.offset)


def confluent_kafka_produce():
    from confluent_kafka import Producer
    producer = Producer(LIBRDKAFKA)

    def send():
        for topic, key, value in map(parse, sys.stdin):
            producer.produce(topic, value, key, on_delivery=lambda error, sent: report(sent.topic(), sent.value(), error))
    threading.Thread(target=send, daemon=True).start()
    while True:
        producer.poll(1)


def confluent_kafka_consume():
    from confluent_kafka import Consumer
    consumer = Consumer({**LIBRDKAFKA, "group.id": name, "auto.offset.reset": "earliest"})
    consumer.subscribe(topics)
    while True:
        record = consumer.poll()
        if record.error():
            logging.error(record.error())
        else:
            emit("consumed", record.topic(), int(record.value()), record.partition(), record.offset())


def kafka_python_produce():
    from kafka import KafkaProducer
    producer = KafkaProducer(**PYTHON, ssl_cafile=authority)
    for topic, key, value in map(parse, sys.stdin):
        future = producer.send(topic, value=value, key=key)
        future.add_callback(lambda topic, value, _: report(topic, value, None), topic, value)
        future.add_errback(report, topic, value)


def kafka_python_consume():
    from kafka import KafkaConsumer
    for record in KafkaConsumer(*topics, **PYTHON, ssl_cafile=authority, group_id=name, auto_offset_reset="earliest"):
        deliver(record)


async def aiokafka_produce():
    from aiokafka import AIOKafkaProducer, helpers
    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with AIOKafkaProducer(**PYTHON, ssl_context=helpers.create_ssl_context(cafile=authority)) as producer:
        async for line in lines:
            topic, key, value = parse(line.decode())
            future = await producer.send(topic, value, key)
            future.add_done_callback(lambda done, topic=topic, value=value: report(topic, value, done.exception()))


async def aiokafka_consume():
    from aiokafka import AIOKafkaConsumer, helpers
    context = helpers.create_ssl_context(cafile=authority)
    async with AIOKafkaConsumer(*topics, **PYTHON, ssl_context=context, group_id=name, auto_offset_reset="earliest") as consumer:
        async for record in consumer:
            deliver(record)


def kcat_produce():
    """Runs kcat once for each batch, as a script does. The exit code is the acknowledgement."""
    pending = {topic: queue.SimpleQueue() for topic in topics}

    def send(topic):
        while True:
            batch = [pending[topic].get() for _ in range(max(1, pending[topic].qsize()))]
            code = subprocess.run([*KCAT, "-P", "-K:", "-t", topic], input=b"".join(b"%s:%s\n" % each for each in batch)).returncode
            for _, value in batch:
                report(topic, value, code)
            time.sleep(KCAT_INTERVAL_S)
    for topic in topics:
        threading.Thread(target=send, args=[topic], daemon=True).start()
    for topic, key, value in map(parse, sys.stdin):
        pending[topic].put((key, value))


def kcat_consume():
    os.execvp("kcat", [*KCAT, "-X", "auto.offset.reset=earliest", "-u", "-f", "consumed %t %s %p %o\n", "-G", name, *topics])


logging.basicConfig(level=logging.WARNING)
if coroutine := globals()[f"{name.replace('-', '_')}_{role}"]():
    asyncio.run(coroutine)
