#!/usr/bin/env bash
# Installs Kafka and the clients of this test. Prints the directory of Kafka's jars, and the path of the Go driver.
set -eu
. "$(dirname "$0")/../kafka/lib.sh"
{
  kafka_server_jars
  python_ready
  go_driver certificates
} >&2
printf '%s\n' "$KAFKA_SERVER" "$CACHE/go-certificates/certificates"
