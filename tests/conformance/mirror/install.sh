#!/usr/bin/env bash
# Installs Kafka and the clients of the mirror tests. Prints the directory of Kafka's jars, and the path of the Go reader.
set -eu
. "$(dirname "$0")/../kafka/lib.sh"
{
  kafka_server_jars
  python_ready
  mkdir -p "$CACHE/go-mirror"
  cd "$CACHE/go-mirror"
  cp "$HERE/clients/mirror.go" main.go
  [ -e go.mod ] || go mod init mirror
  go get github.com/twmb/franz-go/pkg/kgo@v1.22.4
  build go build -o mirror .
} >&2
printf '%s\n' "$KAFKA_SERVER" "$CACHE/go-mirror/mirror"
