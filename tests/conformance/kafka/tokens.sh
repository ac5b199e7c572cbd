#!/usr/bin/env bash
# Nine Kafka clients log in with short-lived tokens of a real OpenID provider: tokens.sh - [CLIENT…]
# tokens/main.ts starts the provider and three nodes, and runs all clients together, so this suite takes no address.
set -u
. "$(dirname "$0")/lib.sh"
[ "${1:-}" = - ] || { echo "usage: tokens.sh - [CLIENT…]" >&2 && exit 2; }
shift
[ $# -gt 0 ] || set -- confluent-kafka aiokafka kafka-python platformatic kafkajs java franz-go kafka-go sarama

log=$(mktemp -d)/tokens
drivers=()
for client; do
  case $client in
    java) tools='java mvn' ready=kafka_jars run=(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$CACHE/kafka/libs/*" "$HERE/clients/Tokens.java") ;;
    kafkajs | platformatic) tools='node npm' ready=node_ready run=(env -C "$CACHE/node" node "$HERE/clients/tokens.mjs") ;;
    sarama | *-go) tools=go ready='go_driver tokens' run=("$CACHE/go-tokens/tokens") ;;
    *) tools=python3 ready=python_ready run=("$CACHE/venv/bin/python" "$HERE/clients/tokens.py") ;;
  esac
  # shellcheck disable=SC2086
  if why=$(missing_tool $tools); then
    report SKIP "$client" 0 "$why"
  elif $ready >"$log.$client" 2>&1; then
    drivers+=("$(printf '%s\n' "${run[@]}" "$client")")
  else
    report SKIP "$client" 0 "can't be installed here: $log.$client"
  fi
done

if [ ${#drivers[@]} -gt 0 ]; then
  start=$SECONDS
  timeout -k 5 800 deno run -q -A --lock="$HERE/../../tools/deno.lock" "$HERE/tokens/main.ts" \
    "${drivers[@]}" >"$log.out" 2>"$log" ||
    report FAIL scenario $((SECONDS - start)) "did not finish ($log)"
  while read -r verdict client detail; do
    case $verdict in
      PASS) report PASS "$client" $((SECONDS - start)) "$detail" ;;
      FAIL) report FAIL "$client" $((SECONDS - start)) "${detail:0:200} ($log)" ;;
    esac
  done <"$log.out"
fi
finish
