#!/usr/bin/env bash
# Runs share consumers that crash, throw, stop or are slow against a running server: workers.sh BOOTSTRAP [SCENARIO]…
# A scenario passes if every non-poison job is finished. bench/peers/workers.ts also runs them against Apache Kafka.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: workers.sh BOOTSTRAP [crashes|crashes-in-batch|throws|stops|slow]…}
shift
need java javac mvn
[ $# -gt 0 ] || set -- crashes crashes-in-batch throws stops slow
kafka_jars >&2 || exit "$NOT_INSTALLED"
libs="$CACHE/kafka-$KAFKA/libs/*"
classes=$(mktemp -d)
trap 'rm -r "$classes"' EXIT
nice -n 10 javac -proc:none -cp "$libs" -d "$classes" "$HERE/clients/Workers.java" || exit 2

for scenario; do
  start=$SECONDS verdict=PASS
  result=$(timeout 900 java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "-DidleMs=${IDLE_MS:-120000}" \
    -cp "$classes:$libs" Workers "$bootstrap" "$scenario") || verdict=FAIL
  report "$verdict" "$scenario" $((SECONDS - start)) "$result"
done
finish
