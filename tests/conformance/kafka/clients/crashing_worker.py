"""An exactly-once worker that crashes after it has sent its offsets to a transaction.

Usage: crashing_worker.py BOOTSTRAP GROUP TOPIC TRANSACTIONAL_ID
"""

import os
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

bootstrap, group, topic, transactional_id = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group})
producer = Producer({
    "bootstrap.servers": bootstrap,
    "transactional.id": transactional_id,
    "transaction.timeout.ms": 900_000,
})
producer.init_transactions()
producer.begin_transaction()
producer.send_offsets_to_transaction([TopicPartition(topic, 0, 2)], consumer.consumer_group_metadata())
os._exit(0)
