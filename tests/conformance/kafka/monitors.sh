#!/usr/bin/env bash
# Tests consumer lag monitors against a running server: monitors.sh BOOTSTRAP
# A group consumes 30 of 100 messages, and each tool must report a lag of 70. After 20 more, it must report 50.
# kminion, burrow and kafka_exporter must be built from source and on PATH. They listen on PORT to PORT + 3.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: monitors.sh BOOTSTRAP}
need kcat curl kminion burrow kafka_exporter
port=${PORT:-19300}
name=lag-$(date +%s%N)
logs=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT

cat >"$logs/burrow.toml" <<TOML
[general]
pidfile = "$logs/burrow.pid"
[httpserver.default]
address = "127.0.0.1:$port"
[cluster.walrus]
class-name = "kafka"
servers = ["$bootstrap"]
offset-refresh = 2
topic-refresh = 2
[consumer.walrus]
class-name = "kafka"
cluster = "walrus"
servers = ["$bootstrap"]
TOML

kminion_with() {
  KAFKA_BROKERS=$bootstrap MINION_CONSUMERGROUPS_SCRAPEMODE=$1 EXPORTER_HOST=127.0.0.1 EXPORTER_PORT=$2 exec kminion
}

consume() {
  timeout 60 kcat -q -b "$bootstrap" -G "$name" -X auto.offset.reset=earliest -c "$1" "$name" >/dev/null
}

# shows NAME PORT PATH PATTERN: waits up to a minute until a line of the response matches the pattern
shows() {
  local start=$SECONDS
  until curl -s "127.0.0.1:$2$3" | tee "$logs/answer" | grep -qE "$4"; do
    [ $((SECONDS - start)) -lt 60 ] || { report FAIL "$1" 60 "see $logs"; return; }
    sleep 1
  done
  report PASS "$1" $((SECONDS - start))
}

all_show() {
  shows "Burrow:$1" "$port" "/v3/kafka/walrus/consumer/$name/lag" "\"totallag\":$1[,}]"
  shows "kminion-adminApi:$1" $((port + 1)) /metrics "^kminion_kafka_consumer_group_topic_lag\{.*$name.* $1$"
  shows "kminion-offsetsTopic:$1" $((port + 2)) /metrics "^kminion_kafka_consumer_group_topic_lag\{.*$name.* $1$"
  shows "kafka_exporter:$1" $((port + 3)) /metrics "^kafka_consumergroup_lag_sum\{.*$name.* $1$"
}

seq 100 | kcat -b "$bootstrap" -P -t "$name" -p 0
burrow --config-dir "$logs" >"$logs/burrow" 2>&1 &
kminion_with adminApi $((port + 1)) >"$logs/kminion-api" 2>&1 &
kminion_with offsetsTopic $((port + 2)) >"$logs/kminion-topic" 2>&1 &
kafka_exporter --kafka.server="$bootstrap" --web.listen-address="127.0.0.1:$((port + 3))" >"$logs/exporter" 2>&1 &
consume 30
all_show 70
consume 20
all_show 50
finish
