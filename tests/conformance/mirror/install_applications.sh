#!/usr/bin/env bash
# Installs the applications of the switch-over test. Prints the class paths of Kafka's tools, Kafka Streams and Flink.
set -eu
. "$(dirname "$0")/../kafka/lib.sh"
FLINK=2.2.0

# application DIR CLASS LIBRARY…: compiles a class if its source has changed, and prints its class path.
application() {
  local dir=$CACHE/$1 source=$HERE/clients/$2.java
  maven_jars "$dir" "${@:3}" "$NO_LOG" >&2
  if ! cmp -s "$source" "$dir/$2.java"; then
    javac -proc:none -cp "$dir/libs/*" -d "$dir/classes" "$source"
    cp "$source" "$dir"
  fi
  echo "$dir/classes:$dir/libs/*"
}

kafka_jars >&2
echo "$CACHE/kafka-$KAFKA/libs/*"
application "streams-$KAFKA" StreamsCounter "org.apache.kafka:kafka-streams:$KAFKA"
application "flink-$FLINK" FlinkCounter org.apache.flink:flink-{clients,streaming-java,connector-base}:$FLINK \
  org.apache.flink:flink-connector-kafka:5.0.0-2.2
