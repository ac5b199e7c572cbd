#!/usr/bin/env bash
# Nine Kafka clients meet latency, constant rollovers and leader kills: hostile.sh - [CLIENT…]
# hostile/main.ts starts three nodes for each client, so this suite takes no server address.
set -u
. "$(dirname "$0")/lib.sh"
[ "${1:-}" = - ] || { echo "usage: hostile.sh - [CLIENT…]" >&2 && exit 2; }
shift
[ $# -gt 0 ] || set -- confluent-kafka aiokafka kafka-python platformatic kafkajs java franz-go kafka-go sarama

logs=$(mktemp -d)
for client; do
  flags=()
  case $client in
    java) tools='java mvn' ready=kafka_jars run=(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$CACHE/kafka/libs/*" "$HERE/clients/Hostile.java") ;;
    kafkajs | platformatic) tools='node npm' ready=node_ready run=(env -C "$CACHE/node" node "$HERE/clients/hostile.mjs" "$client") ;;
    sarama | *-go) tools=go ready='go_driver hostile' run=("$CACHE/go-hostile/hostile" "$client") ;;
    *) tools=python3 ready=python_ready run=("$CACHE/venv/bin/python" "$HERE/clients/hostile.py" "$client") ;;
  esac
  # This consumer retries a fetch at the old leader for 3 s, and delivers that response too. On Kafka 4.4 it also repeats
  # messages if the old leader is reachable again in time. A Kafka broker takes longer than that to restart.
  [ "$client" = platformatic ] && flags=(--repeats-after-kill)
  # shellcheck disable=SC2086
  if why=$(missing_tool $tools); then
    report SKIP "$client" 0 "$why"
    continue
  fi
  log=$logs/$client
  $ready >"$log.setup" 2>&1 || { report SKIP "$client" 0 "can't be installed here: $log.setup"; continue; }
  start=$SECONDS
  if timeout -k 5 900 deno run -q -A "$HERE/hostile/main.ts" "${flags[@]}" -- "${run[@]}" >"$log" 2>&1; then
    report PASS "$client" $((SECONDS - start)) "$(tail -n 1 "$log")"
  else
    report FAIL "$client" $((SECONDS - start)) "$(tail -n 1 "$log" | cut -c1-200) ($log)"
  fi
done
finish
