#!/usr/bin/env bash
# A Kafka Streams application without transactions, against a running server: streams.sh BOOTSTRAP
# It repartitions and aggregates the documents' text. One of its two instances is killed and starts again.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: streams.sh BOOTSTRAP}
need java javac mvn
dir=$CACHE/streams-$KAFKA
maven_jars "$dir" "org.apache.kafka:kafka-streams:$KAFKA" "$NO_LOG" >&2 || exit "$NOT_INSTALLED"
nice -n 10 javac -cp "$dir/libs/*" -d "$dir/classes" "$HERE/clients/Words.java" || exit 2
may_run streams || { finish; exit; }
name=streams-$(date +%s%N)
logs=$(mktemp -d)
cat "$HERE"/../../../spec/*.md >"$logs/text"

words() {
  exec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$dir/classes:$dir/libs/*" Words "$1" "$bootstrap" "$name" "$2"
}

# until_says LOG WORD: waits until a program has said it, at most two minutes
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
