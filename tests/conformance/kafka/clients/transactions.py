"""Runs one test of transactions.sh: transactions.py TEST BOOTSTRAP. Raises an exception on failure."""

import asyncio
import os
import random
import subprocess
import sys
import time
import uuid

import confluent_kafka as confluent
from confluent_kafka.admin import AdminClient, NewTopic

test, bootstrap = sys.argv[1:]
AT = {"bootstrap.servers": bootstrap}
# The name of the topic and the group, and the prefix of the transactional ids.
NAME = f"txn-{test}-{uuid.uuid4().hex[:8]}"
# The last committed message of each test, at which consumers stop.
LAST = "last"
WAIT_S = 60
NODE_PROGRAM = os.path.join(os.path.dirname(__file__), "transactions.mjs")


def run(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def producer(suffix=""):
    made = confluent.Producer({**AT, "transactional.id": NAME + suffix, "linger.ms": 0, "transaction.timeout.ms": 600_000})
    made.init_transactions(WAIT_S)
    return made


def send(by, value):
    by.produce(NAME, value, partition=0)
    assert by.flush(WAIT_S) == 0


def must_fail(commit):
    try:
        commit()
    except Exception as error:
        return print("refused:", repr(error))
    raise AssertionError("a fenced producer was able to commit")


# Each producer commits "first" with offset 5, and aborts "aborted" with offset 7. It then sends "fenced". A second
# producer starts with the same transactional id and commits LAST, after which the first one must fail to commit.


def write_confluent():
    first = producer()
    group = confluent.Consumer({**AT, "group.id": NAME}).consumer_group_metadata()
    for value, offset, end in ("first", 5, first.commit_transaction), ("aborted", 7, first.abort_transaction):
        first.begin_transaction()
        send(first, value)
        first.send_offsets_to_transaction([confluent.TopicPartition(NAME, 0, offset)], group, WAIT_S)
        end(WAIT_S)
    first.begin_transaction()
    send(first, "fenced")
    second = producer()
    second.begin_transaction()
    send(second, LAST)
    must_fail(lambda: first.commit_transaction(WAIT_S))
    second.commit_transaction(WAIT_S)


def write_kafka_python():
    from kafka import KafkaProducer, OffsetAndMetadata, TopicPartition

    def start():
        made = KafkaProducer(bootstrap_servers=bootstrap, transactional_id=NAME)
        made.init_transactions()
        return made

    def begin(by, value):
        by.begin_transaction()
        by.send(NAME, value.encode(), partition=0).get(WAIT_S)

    first = start()
    for value, offset, end in ("first", 5, first.commit_transaction), ("aborted", 7, first.abort_transaction):
        begin(first, value)
        first.send_offsets_to_transaction({TopicPartition(NAME, 0): OffsetAndMetadata(offset, "", -1)}, NAME)
        end()
    begin(first, "fenced")
    second = start()
    begin(second, LAST)
    must_fail(first.commit_transaction)
    second.commit_transaction()


def write_aiokafka():
    from aiokafka import AIOKafkaProducer, TopicPartition

    wait = asyncio.new_event_loop().run_until_complete

    async def start():
        made = AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=NAME)
        await made.start()
        return made

    async def begin(by, value):
        await by.begin_transaction()
        await by.send_and_wait(NAME, value.encode(), partition=0)

    first = wait(start())
    for value, offset, end in ("first", 5, first.commit_transaction), ("aborted", 7, first.abort_transaction):
        wait(begin(first, value))
        wait(first.send_offsets_to_transaction({TopicPartition(NAME, 0): offset}, NAME))
        wait(end())
    wait(begin(first, "fenced"))
    second = wait(start())
    wait(begin(second, LAST))
    must_fail(lambda: wait(first.commit_transaction()))
    wait(second.commit_transaction())


def check_writer(client):
    writers = {"confluent-kafka": write_confluent, "kafka-python": write_kafka_python, "aiokafka": write_aiokafka}
    writers.get(client, lambda: run("node", NODE_PROGRAM, "write", client, bootstrap, NAME))()
    assert (found := list(read_confluent(1_000_000))) == ["first", LAST], found
    consumer = confluent.Consumer({**AT, "group.id": NAME})
    [position] = consumer.committed([confluent.TopicPartition(NAME, 0)], WAIT_S)
    assert position.offset == 5, position


# Each consumer returns the committed messages up to LAST, using the given fetch size.


def until_last(values):
    for value in values:
        yield value.decode(errors="backslashreplace")
        if value == LAST.encode():
            return


def read_confluent(size):
    consumer = confluent.Consumer({**AT, "group.id": NAME, "enable.auto.commit": False, "max.partition.fetch.bytes": size})
    consumer.assign([confluent.TopicPartition(NAME, 0, 0)])
    return until_last(message.value() for message in iter(lambda: consumer.poll(WAIT_S), None))


def read_kafka_python(size):
    from kafka import KafkaConsumer

    consumer = KafkaConsumer(
        NAME,
        bootstrap_servers=bootstrap,
        isolation_level="read_committed",
        auto_offset_reset="earliest",
        max_partition_fetch_bytes=size,
        consumer_timeout_ms=WAIT_S * 1000,
    )
    return until_last(message.value for message in consumer)


def read_aiokafka(size):
    from aiokafka import AIOKafkaConsumer

    async def start():
        consumer = AIOKafkaConsumer(
            NAME,
            bootstrap_servers=bootstrap,
            isolation_level="read_committed",
            auto_offset_reset="earliest",
            max_partition_fetch_bytes=size,
        )
        await consumer.start()
        return consumer

    wait = asyncio.new_event_loop().run_until_complete
    consumer = wait(start())
    return until_last(iter(lambda: wait(consumer.getone()).value, None))


def read(client, size):
    readers = {"confluent-kafka": read_confluent, "kafka-python": read_kafka_python, "aiokafka": read_aiokafka}
    if client in readers:
        return list(readers[client](size))
    programs = {
        "kafka-go": ["./committed", bootstrap, NAME, f"{size}"],
        "kcat": ["kcat", "-Ceq", "-b", bootstrap, "-t", NAME, "-X", f"max.partition.fetch.bytes={size}"],
    }
    return run(*programs.get(client, ["node", NODE_PROGRAM, "read", client, bootstrap, NAME, f"{size}"])).splitlines()


def check_reader(client):
    """Three producers interleave randomly, so a fetch often returns part of a transaction without its marker."""
    dice = random.Random(1)
    producers = [producer(f"-{n}") for n in range(3)]
    # The values of each producer's open transaction.
    pending = {each: [] for each in producers}
    sent, aborted = [], set()

    def end(by, is_commit):
        by.commit_transaction(WAIT_S) if is_commit else by.abort_transaction(WAIT_S)
        aborted.update([] if is_commit else pending[by])
        pending[by] = []

    def add(by, value):
        if not pending[by]:
            by.begin_transaction()
        send(by, value)
        pending[by].append(value)
        sent.append(value)

    for n in range(80):
        by = dice.choice(producers)
        add(by, f"{n}" + "." * 200)
        if dice.random() < 0.25:
            end(by, dice.random() < 0.5)
    for by in producers:
        add(by, f"of {len(sent)}")
        end(by, False)
    add(producers[0], LAST)
    end(producers[0], True)
    expected = [value for value in sent if value not in aborted]
    assert 20 < len(aborted) < 60
    # This transaction stays open while the consumers read.
    add(producers[1], "open")
    assert list(read_confluent(1_000_000)) == expected
    for size in 1_000_000, 1024:
        found = read(client, size)
        wrong = [value.rstrip(".") for value in set(found) ^ set(expected)]
        assert found == expected, f"{len(found)} of {len(expected)} with fetch size {size}; mismatches: {wrong}"
    end(producers[1], False)


def check_tool():
    def tool(*words):
        command = [*os.environ["KAFKA_JAVA"].split(), "org.apache.kafka.tools.TransactionsCommand"]
        done = subprocess.run([*command, "--bootstrap-server", bootstrap, *words], capture_output=True, text=True)
        print(words, done.stdout, done.stderr)
        rows = [line.split() for line in done.stdout.splitlines()]
        return [dict(zip(rows[0], row)) for row in rows[1:]] if done.returncode == 0 else None

    first = producer()
    first.begin_transaction()
    send(first, "open")
    partition = "--topic", NAME, "--partition", "0"
    [listed] = tool("list", "--transactional-id-pattern", NAME[:-1] + ".")
    assert (listed["TransactionalId"], listed["TransactionState"]) == (NAME, "Ongoing")
    [described] = tool("describe", "--transactional-id", NAME)
    assert described["TopicPartitions"] == f"{NAME}-0"
    assert abs(int(described["CurrentTransactionStartTimeMs"]) / 1000 - time.time()) < 300
    [writer] = tool("describe-producers", *partition)
    assert (writer["ProducerId"], writer["CurrentTransactionStartOffset"]) == (listed["ProducerId"], "0")
    # The coordinator tracks this transaction, so it is not hanging and cannot be aborted in a single partition.
    assert tool("find-hanging", "--topic", NAME, "--max-transaction-timeout", "0") == []
    assert tool("abort", *partition, "--start-offset", "0") is None
    assert tool("forceTerminateTransaction", "--transactionalId", NAME) is not None
    must_fail(lambda: first.commit_transaction(WAIT_S))
    other = producer("-other")
    other.begin_transaction()
    send(other, LAST)
    other.commit_transaction(WAIT_S)
    assert list(read_confluent(1_000_000)) == [LAST]


admin = AdminClient(AT)
admin.create_topics([NewTopic(NAME, 1)])[NAME].result(WAIT_S)
kind, _, client = test.partition("-")
{"write": check_writer, "read": check_reader, "tool": lambda _: check_tool()}[kind](client)
# Exit immediately, because some clients would block on their open connections.
sys.stdout.flush()
os._exit(0)
