#!/usr/bin/env bash
# Smoke tests for nine Kafka clients against a running server: clients.sh BOOTSTRAP [CLIENT…]
# Each client creates a topic, produces 1,000 messages with each of its codecs, and consumes them in a two-member group
# that restarts. It must receive each message exactly once and in order (clients/check.py). The suffix -848 selects the
# consumer protocol of KIP-848, in which the server assigns the partitions.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: clients.sh BOOTSTRAP [CLIENT…]}
shift
need python3
[ $# -gt 0 ] || set -- kcat kafka-python confluent-kafka aiokafka kafkajs platformatic kafka-go console verifiable confluent-kafka-848

go_ready() {
  mkdir -p "$CACHE/go" && (cd "$CACHE/go" && cp "$HERE/clients/smoke.go" main.go &&
    { [ -e go.mod ] || go mod init smoke; } && go get github.com/segmentio/kafka-go@v0.4.51 && nice -n 10 go build -p 1 -o smoke .)
}

logs=$(mktemp -d)
for client; do
  case $client in
    kafkajs | platformatic) tools='node npm' ready=node_ready dir=$CACHE/node run=(node "$HERE/clients/smoke.mjs" "$client" "$bootstrap") ;;
    kafka-go) tools=go ready=go_ready dir=$CACHE/go run=(./smoke "$bootstrap") ;;
    *) tools=python3 ready=python_ready dir=$CACHE run=("$CACHE/venv/bin/python" "$HERE/clients/smoke.py" "$client" "$bootstrap") ;;
  esac
  case $client in console | verifiable) tools+=' java mvn' ;; esac
  # shellcheck disable=SC2086
  if why=$(missing_tool $tools); then
    report SKIP "$client" 0 "$why"
    continue
  fi
  log=$logs/$client
  { $ready && case $client in kcat) kcat_ready ;; console | verifiable) kafka_tools "$bootstrap" ;; esac; } >"$log.setup" 2>&1 ||
    { report SKIP "$client" 0 "can't be installed here: $log.setup"; continue; }
  start=$SECONDS
  (cd "$dir" && exec timeout -k 5 900 "${run[@]}") >"$log.out" 2>"$log.err"
  if verdict=$(python3 "$HERE/clients/check.py" <"$log.out"); then
    report PASS "$client" $((SECONDS - start))
  else
    report FAIL "$client" $((SECONDS - start)) "$verdict ($log.err)"
  fi
done
finish
