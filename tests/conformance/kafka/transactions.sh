#!/usr/bin/env bash
# Tests transactions with Kafka's clients and tools against a running server: transactions.sh BOOTSTRAP [TEST…]
# write-CLIENT commits, aborts, and is fenced. read-CLIENT reads the committed messages of overlapping transactions.
# tool runs kafka-transactions. clients/transactions.py contains the scenarios, and verifies the results.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: transactions.sh BOOTSTRAP [TEST…]}
shift
need python3
[ $# -gt 0 ] || set -- {write,read}-{confluent-kafka,kafka-python,aiokafka,kafkajs,platformatic} read-{kafka-go,kcat} tool

go_ready() {
  mkdir -p "$CACHE/go-committed" && (cd "$CACHE/go-committed" && cp "$HERE/clients/committed.go" main.go &&
    { [ -e go.mod ] || go mod init committed; } && go get github.com/segmentio/kafka-go@v0.4.51 && nice -n 10 go build -p 1 -o committed .)
}

logs=$(mktemp -d)
for test; do
  case $test in
    *-kafkajs | *-platformatic) tools='node npm' ready=(node_ready) dir=$CACHE/node ;;
    *-kafka-go) tools=go ready=(go_ready) dir=$CACHE/go-committed ;;
    *-kcat) tools=python3 ready=(kcat_ready) dir=$CACHE ;;
    tool) tools='java mvn' ready=(kafka_tools "$bootstrap") dir=$CACHE ;;
    *) tools=python3 ready=(true) dir=$CACHE ;;
  esac
  # shellcheck disable=SC2086
  if why=$(missing_tool $tools); then
    report SKIP "$test" 0 "$why"
    continue
  fi
  log=$logs/$test
  { python_ready && "${ready[@]}"; } >"$log.setup" 2>&1 || { report SKIP "$test" 0 "can't be installed here: $log.setup"; continue; }
  start=$SECONDS
  if (cd "$dir" && exec timeout -k 5 900 "$CACHE/venv/bin/python" "$HERE/clients/transactions.py" "$test" "$bootstrap") >"$log" 2>&1; then
    report PASS "$test" $((SECONDS - start))
  else
    report FAIL "$test" $((SECONDS - start)) "$(tail -n 1 "$log" | cut -c1-200) ($log)"
  fi
done
finish
