#!/usr/bin/env bash
# Runs Kafka's performance tools against a running server: perf.sh BOOTSTRAP [SECONDS]
# One producer and one consumer, 726-byte records, acks=all. A run has at most 2,000,000 records or about SECONDS (40).
# PARTITIONS defaults to 1. TOPIC_CONFIG=flush.messages=1, for example, makes Kafka fsync before it acknowledges.
# Set SERVER_PID to report the server's CPU time per MB and its peak memory.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: perf.sh BOOTSTRAP [SECONDS]}
limit=${2:-40}
need java mvn
kafka_tools "$bootstrap" || exit "$NOT_INSTALLED"
log=$(mktemp -d)

# tool CLASS ARGUMENT…: runs one of Kafka's tools.
tool() {
  local class=$1
  shift
  # shellcheck disable=SC2086
  timeout -k 5 $((limit * 3 + 300)) $KAFKA_JAVA "org.apache.kafka.tools.$class" "$@"
}

# server_cpu: prints the server's CPU time in milliseconds
server_cpu() {
  local stat=
  [ -n "${SERVER_PID:-}" ] && stat=$(cat "/proc/$SERVER_PID/stat")
  awk -v hz="$(getconf CLK_TCK)" '{ printf "%d", ($12 + $13) * 1000 / hz }' <<<"${stat##*) }"
}

# server_cost CPU MB: prints the server's resource usage since its CPU time was CPU
server_cost() {
  [ -n "${SERVER_PID:-}" ] || return
  awk -v cpu=$(($(server_cpu) - $1)) -v mb="$2" '/^VmHWM/ { printf "  cpu %.2f ms/MB  memory %d MB", cpu / mb, $2 / 1024 }' \
    "/proc/$SERVER_PID/status"
}

create() {
  topic=perf-$(date +%s%N)
  tool TopicCommand --bootstrap-server "$bootstrap" --create --topic "$topic" --partitions "${PARTITIONS:-1}" \
    ${TOPIC_CONFIG:+--config "$TOPIC_CONFIG"} >>"$log/topics" 2>&1
}

send() {
  local records=$1
  shift
  tool ProducerPerformance --bootstrap-server "$bootstrap" --topic "$topic" --num-records "$records" --record-size 726 \
    --throughput -1 --command-property acks=all "$@" 2>&1 | tail -n 1
}

# produce NAME TRIAL PROPERTY...: the tool has no time limit, so a trial of TRIAL records determines the record count.
produce() {
  local name=$1 trial=$2 start line rate cpu
  shift 2
  create
  rate=$(send "$trial" "$@" | sed -nE 's/.* sent, ([0-9]+).*/\1/p')
  create
  start=$SECONDS
  records=$(( ${rate:-0} * limit < 2000000 ? ${rate:-0} * limit : 2000000 ))
  cpu=$(server_cpu)
  line=$(send "$records" "$@")
  # "N records sent, R records/sec (M MB/sec), … ms 95th, P ms 99th, …"
  if [[ $line =~ ^([0-9]+)\ records\ sent,\ ([0-9.]+)\ records/sec\ \(([0-9.]+)\ MB/sec\).*\ ([0-9]+)\ ms\ 99th, ]]; then
    report PASS "$name" $((SECONDS - start)) "${BASH_REMATCH[2]%.*} records/s  ${BASH_REMATCH[3]} MB/s  p99 ${BASH_REMATCH[4]} ms  (${BASH_REMATCH[1]} records)$(server_cost "$cpu" "$((BASH_REMATCH[1] * 726 / 1048576 + 1))")"
  else
    report FAIL "$name" $((SECONDS - start)) "${line:-no output}"
  fi
}

uptime | sed 's/.*load/load/'
# The small buffers keep the producer's queueing delay out of the p99. They hold about 10 records and 16 batches.
produce 'produce, one record per batch' 2000 batch.size=0 linger.ms=0 buffer.memory=8192
produce 'produce, batch.size 64k, linger 5' 100000 batch.size=65536 linger.ms=5 buffer.memory=1048576

cpu=$(server_cpu)
start=$SECONDS # reads what the run above wrote
line=$(tool ConsumerPerformance --bootstrap-server "$bootstrap" --topic "$topic" --num-records "$records" --hide-header 2>&1 | tail -n 1)
IFS=', ' read -r _ _ _ _ _ mb count rate _ <<< "$line"
if [ "${count:-0}" -ge "$records" ] 2>/dev/null && [ "$records" -gt 0 ]; then
  report PASS 'consume' $((SECONDS - start)) "${rate%.*} records/s  ${mb%??} MB/s  ($count records)$(server_cost "$cpu" "$((count * 726 / 1048576 + 1))")"
else
  report FAIL 'consume' $((SECONDS - start)) "${line:-no output}"
fi
finish
