#!/usr/bin/env bash
# Alters and describes settings of a running server with Kafka's tools: configs.sh BOOTSTRAP [nodes|groups|topics]…
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: configs.sh BOOTSTRAP [nodes|groups|topics]…}
shift
need java mvn
[ $# -gt 0 ] || set -- nodes groups topics
kafka_tools "$bootstrap" || exit "$NOT_INSTALLED"
name=configs$(date +%s)

tool() { timeout 600 $KAFKA_JAVA -XX:TieredStopAtLevel=1 "$1" --bootstrap-server "$bootstrap" "${@:2}" 2>&1; }
configs() { tool org.apache.kafka.tools.ConfigCommand --entity-type "$@"; }
topic() { tool org.apache.kafka.tools.TopicCommand --topic "$name" "$@"; }
# shows PATTERN COMMAND…: succeeds if the command's output matches the pattern
shows() {
  said=$("${@:2}")
  grep -qPz "$1" <<<"$said"
}

nodes() {
  shows Completed configs brokers --entity-default --alter --add-config transaction.max.timeout.ms=7000000 &&
    shows Completed configs brokers --entity-name 1 --alter --add-config transaction.max.timeout.ms=8000000 &&
    shows 'DYNAMIC_BROKER_CONFIG:transaction.max.timeout.ms=8000000, DYNAMIC_DEFAULT_BROKER_CONFIG:transaction.max.timeout.ms=7000000' configs brokers --describe &&
    shows Completed configs brokers --entity-name 1 --alter --delete-config transaction.max.timeout.ms &&
    shows Completed configs brokers --entity-default --alter --delete-config transaction.max.timeout.ms &&
    shows 'unsupported setting num.io.threads' configs brokers --entity-default --alter --add-config num.io.threads=9
}

groups() {
  shows Completed configs groups --entity-name "$name" --alter --add-config consumer.session.timeout.ms=50000 &&
    shows consumer.session.timeout.ms=50000 configs groups --entity-name "$name" --describe &&
    shows "$name are:\\s+consumer.session.timeout.ms=50000" configs groups --describe
}

topics() {
  shows Created topic --create --replica-assignment 1,1 --config message.timestamp.type=LogAppendTime &&
    shows '(?s)=LogAppendTime.*Partition: 1\sLeader: 1\sReplicas: 1\s' topic --describe
}

for test; do
  start=$SECONDS
  if "$test"; then
    report PASS "$test" $((SECONDS - start))
  else
    report FAIL "$test" $((SECONDS - start)) "$(tr '\n' ' ' <<<"$said" | cut -c1-300)"
  fi
done
finish
