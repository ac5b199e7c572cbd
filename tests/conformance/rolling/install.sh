#!/usr/bin/env bash
# Installs and compiles the clients of member.ts. Prints the directory that contains them.
set -eu
. "$(dirname "$0")/../kafka/lib.sh"
{
  kafka_jars
  python_ready
  go_driver rolling
  build javac -proc:none -XDignore.symbol.file -cp "$CACHE/kafka/libs/*" -d "$CACHE/java-rolling" "$HERE/clients/Rolling.java"
} >&2
printf '%s' "$CACHE"
