#!/usr/bin/env bash
# Installs the clients of consumers.ts. Prints the directory that contains them.
set -eu
. "$(dirname "$0")/../kafka/lib.sh"
{
  kafka_jars
  python_ready
  node_ready
  go_driver compacted
  [ -e "$CACHE/kafka-python-2/kafka" ] || "$CACHE/venv/bin/pip" install -q --target "$CACHE/kafka-python-2" kafka-python==2.0.2
} >&2
printf '%s' "$CACHE"
