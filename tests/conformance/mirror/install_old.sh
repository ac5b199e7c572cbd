#!/usr/bin/env bash
# Installs Kafka 2.8 with ZooKeeper, and prints the directory of its jars.
set -eu
. "$(dirname "$0")/../kafka/lib.sh"
maven_jars "$CACHE/kafka-server-2.8.2" org.apache.kafka:kafka_2.13:2.8.2 "$NO_LOG" >&2
echo "$CACHE/kafka-server-2.8.2/libs"
