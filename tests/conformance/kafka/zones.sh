#!/usr/bin/env bash
# Three Kafka clients consume with client.rack from nodes in the zones a, b and c: zones.sh BOOTSTRAP [CLIENT…]
# At most 5% of the bytes may cross zones. clients/zones.py produces the messages, and checks the nodes' metrics.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: zones.sh BOOTSTRAP [CLIENT…]}
shift
need python3
[ $# -gt 0 ] || set -- java librdkafka franz-go
python_ready >&2 || exit "$NOT_INSTALLED"

go_ready() {
  mkdir -p "$CACHE/go-zones" && (cd "$CACHE/go-zones" && cp "$HERE/clients/zones.go" main.go &&
    { [ -e go.mod ] || go mod init zones; } && go get github.com/twmb/franz-go/pkg/kgo@v1.22.4 && nice -n 10 go build -p 1 -o zones .)
}

logs=$(mktemp -d)
judge=("$CACHE/venv/bin/python" "$HERE/clients/zones.py")
for client; do
  case $client in
    java) tools='java mvn' ready=kafka_jars zone=a run=(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$CACHE/kafka/libs/*" "$HERE/clients/Zones.java") ;;
    franz-go) tools=go ready=go_ready zone=b run=("$CACHE/go-zones/zones") ;;
    *) tools=python3 ready=true zone=c run=("${judge[@]}" "$client") ;;
  esac
  # shellcheck disable=SC2086
  if why=$(missing_tool $tools); then
    report SKIP "$client" 0 "$why"
    continue
  fi
  log=$logs/$client
  $ready >"$log.setup" 2>&1 || { report SKIP "$client" 0 "can't be installed here: $log.setup"; continue; }
  start=$SECONDS
  if timeout -k 5 600 "${judge[@]}" judge "$bootstrap" "zones-$client-$(date +%s)" "$zone" "${run[@]}" >"$log" 2>&1; then
    report PASS "$client" $((SECONDS - start)) "$(tail -n 1 "$log")"
  else
    report FAIL "$client" $((SECONDS - start)) "$(tail -n 1 "$log" | cut -c1-200) ($log)"
  fi
done
finish
