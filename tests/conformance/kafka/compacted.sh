#!/usr/bin/env bash
# Eight Kafka clients consume a compacted topic from a running server: compacted.sh BOOTSTRAP [CLIENT…]
# The topic has gaps at the start, in the middle and just before the last message. clients/compacted.py fills it, waits
# for compaction, and verifies the output.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: compacted.sh BOOTSTRAP [CLIENT…]}
shift
need python3
[ $# -gt 0 ] || set -- java librdkafka aiokafka kafkajs platformatic sarama kafka-go franz-go
python_ready >&2 || exit "$NOT_INSTALLED"

go_ready() {
  mkdir -p "$CACHE/go-compacted" && (cd "$CACHE/go-compacted" && cp "$HERE/clients/compacted.go" main.go &&
    { [ -e go.mod ] || go mod init compacted; } &&
    go get github.com/IBM/sarama@v1.62.0 github.com/segmentio/kafka-go@v0.4.51 github.com/twmb/franz-go/pkg/kgo@v1.22.4 &&
    nice -n 10 go build -p 1 -o compacted .)
}

logs=$(mktemp -d)
topic=compacted$(date +%s)
judge=("$CACHE/venv/bin/python" "$HERE/clients/compacted.py")
for client; do
  codecs=all
  case $client in
    java) tools='java mvn' ready=kafka_jars dir=$CACHE run=(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$CACHE/kafka/libs/*" "$HERE/clients/Compacted.java") ;;
    # These clients need additional packages for other codecs.
    kafkajs | platformatic) tools='node npm' ready=node_ready dir=$CACHE/node run=(node "$HERE/clients/compacted.mjs" "$client") codecs=gzip ;;
    sarama | *-go) tools=go ready=go_ready dir=$CACHE/go-compacted run=(./compacted "$client") ;;
    *) tools=python3 ready=true dir=$CACHE run=("${judge[@]}" "$client") ;;
  esac
  # shellcheck disable=SC2086
  if why=$(missing_tool $tools); then
    report SKIP "$client" 0 "$why"
    continue
  fi
  log=$logs/$client
  $ready >"$log.setup" 2>&1 || { report SKIP "$client" 0 "can't be installed here: $log.setup"; continue; }
  start=$SECONDS
  if (cd "$dir" && exec timeout -k 5 900 "${judge[@]}" judge "$bootstrap" "$topic-$codecs" "$logs" "${run[@]}") >"$log" 2>&1; then
    report PASS "$client" $((SECONDS - start)) "$(tail -n 1 "$log")"
  else
    report FAIL "$client" $((SECONDS - start)) "$(tail -n 1 "$log" | cut -c1-200) ($log)"
  fi
done
finish
