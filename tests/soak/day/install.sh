#!/usr/bin/env bash
# Installs the clients of the ordinary day, and builds their drivers. Unlike the other suites, Java gets a logger.
set -u
. "$(dirname "$0")/../../conformance/kafka/lib.sh"
dir=$CACHE/day-$KAFKA
kcat_ready && python_ready && node_ready && go_driver day &&
  maven_jars "$dir" "org.apache.kafka:kafka-streams:$KAFKA" org.slf4j:slf4j-simple:1.7.36 &&
  ln -sfn "day-$KAFKA" "$CACHE/day" &&
  build javac -cp "$dir/libs/*" -d "$dir/classes" "$HERE/clients/Day.java"
