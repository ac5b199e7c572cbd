"""The librdkafka driver of certificates/principals_test.ts, which describes its arguments and its output."""
import sys, time
from confluent_kafka import KafkaError, Producer

PARTITIONS = 3
SASL = {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "alice", "sasl.password": "sesame"}
folder, *attempts = sys.argv[1:]


def write(producer, topic):
    errors = []
    for partition in range(PARTITIONS):
        producer.produce(topic, partition=partition, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        if error := errors.pop():
            return "denied" if error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED else error
    return "allowed"


for address, protocol, keystore, topic in map(str.split, attempts):
    producer = Producer({"bootstrap.servers": address, "security.protocol": protocol, "ssl.ca.location": f"{folder}/ca.crt",
                         "ssl.keystore.location": f"{folder}/{keystore}.p12", "ssl.keystore.password": "sesame",
                         **(SASL if protocol == "SASL_SSL" else {})})
    print(write(producer, topic), flush=True)
while True:
    time.sleep(0.2)
    print(write(producer, topic), flush=True)
