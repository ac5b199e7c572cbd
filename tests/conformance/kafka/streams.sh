#!/usr/bin/env bash
# Runs a non-transactional Kafka Streams application against a running server: streams.sh BOOTSTRAP
# It repartitions and aggregates the text of the documentation. One of its two instances is killed and restarted.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: streams.sh BOOTSTRAP}
need java javac mvn
dir=$CACHE/streams-$KAFKA
maven_jars "$dir" "org.apache.kafka:kafka-streams:$KAFKA" "$NO_LOG" >&2 || exit "$NOT_INSTALLED"
nice -n 10 javac -cp "$dir/libs/*" -d "$dir/classes" "$HERE/clients/Words.java" || exit 2
name=streams-$(date +%s%N)
logs=$(mktemp -d)
find "$HERE/../../../docs" -name '*.md' -exec cat {} + >"$logs/text"

words() {
  exec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$dir/classes:$dir/libs/*" Words "$1" "$bootstrap" "$name" "$2"
}

# until_says LOG WORD: waits up to ten minutes until the log contains the word as a line
until_says() {
  timeout 600 sh -c "until grep -qx '$2' '$1'; do sleep 0.2; done"
}

start=$SECONDS
words write "$logs/text" >"$logs/write" 2>&1 & writer=$!
until_says "$logs/write" READY
words run "$logs/state1" >"$logs/run1" 2>&1 & first=$!
words run "$logs/state2" >"$logs/run2" 2>&1 & second=$!
until_says "$logs/run1" RUNNING && until_says "$logs/run2" RUNNING
kill -9 $second
wait $second 2>/dev/null
words run "$logs/state2" >"$logs/run3" 2>&1 & second=$!
wait $writer
if result=$(words check "$logs/text" 2>"$logs/check"); then
  report PASS streams $((SECONDS - start)) "$result"
else
  report FAIL streams $((SECONDS - start)) "$result ($logs)"
fi
kill $first $second
wait
finish
