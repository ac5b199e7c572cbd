#!/usr/bin/env bash
# Installs the dependencies of the quick start and the guides:
#   install.sh [kcat] [java] [python] [go] [node] [connect] [debezium] [s3] [versitygw]
# Their test (tests/docs/quickstart_test.ts) runs offline. Reports each component that cannot be installed, and fails.
set -u
. "$(dirname "$0")/lib.sh"
[ $# -gt 0 ] || set -- kcat java python go node connect debezium s3

# Fills Go's module cache and build cache. The module cache also lists newer versions, but lacks their source. So the
# guide's `go get` first asks a proxy that lists only the installed version.
franz_go_ready() {
  local dir version=v1.22.4 proxy=$CACHE/guides/go/github.com/twmb/franz-go/@v
  mkdir -p "$proxy" && echo "$version" >"$proxy/list" || return
  dir=$(mktemp -d)
  (cd "$dir" && printf 'package main\n\nimport _ "github.com/twmb/franz-go/pkg/kgo"\n\nfunc main() {}\n' >main.go &&
    go mod init install && go get github.com/twmb/franz-go/pkg/kgo@$version && nice -n 10 go build -p 1 -o install .)
}

# Recreates the parts of Kafka's distribution that the guides use. The file connectors of 4.4.0 are not available.
connect_ready() {
  local dir=$CACHE/guides/kafka
  maven_jars "$dir" org.apache.kafka:{connect-runtime,connect-json,connect-file,kafka-streams}:4.3.1 \
    org.slf4j:slf4j-simple:1.7.36 || return
  mkdir -p "$dir/bin"
  # shellcheck disable=SC2016
  printf '#!/bin/sh\nexec java -Xmx700m -XX:+UseSerialGC -cp "$KAFKA_HOME/libs/*" org.apache.kafka.connect.cli.ConnectDistributed "$@"\n' \
    >"$dir/bin/connect-distributed.sh"
  chmod +x "$dir/bin/connect-distributed.sh" && touch "$dir/ok"
}

debezium_ready() {
  local dir=$CACHE/guides/debezium programs=(/usr/lib/postgresql/*/bin)
  [ -x "${programs[-1]}/initdb" ] && connect_ready && ln -sfn "${programs[-1]}" "$CACHE/guides/postgres" &&
    maven_jars "$dir" io.debezium:debezium-connector-postgres:3.7.1.Final && touch "$dir/ok"
}

# An S3 server for the bucket tests. The alternative, versitygw, takes minutes to build, and is installed only on
# request.
s3_ready() { [ -x "$CACHE/s3/gofakes3" ] || GOBIN=$CACHE/s3 nice -n 10 go install github.com/johannesboyne/gofakes3/cmd/gofakes3@v1.2.0; }
versitygw_ready() { [ -x "$CACHE/s3/versitygw" ] || GOBIN=$CACHE/s3 nice -n 10 go install github.com/versity/versitygw/cmd/versitygw@v1.8.0; }

code=0
for client; do
  case $client in
    kcat) tools='' ready=kcat_ready ;;
    java) tools='java mvn' ready=kafka_jars ;;
    python) tools=python3 ready=python_ready ;;
    go) tools=go ready=franz_go_ready ;;
    node) tools='node npm' ready=node_ready ;;
    connect) tools='java mvn' ready=connect_ready ;;
    debezium) tools='java mvn psql' ready=debezium_ready ;;
    s3) tools=go ready=s3_ready ;;
    versitygw) tools=go ready=versitygw_ready ;;
    *) echo "usage: install.sh [kcat] [java] [python] [go] [node] [connect] [debezium] [s3] [versitygw]" && exit 2 ;;
  esac
  # shellcheck disable=SC2086
  why=$(missing_tool $tools) || { $ready >&2 && continue || why="can't be installed here"; }
  echo "$client: $why"
  code=1
done
exit "$code"
