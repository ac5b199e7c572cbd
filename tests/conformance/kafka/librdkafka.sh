#!/usr/bin/env bash
# Runs librdkafka's integration tests against a running server:
#   librdkafka.sh BOOTSTRAP [quick|all|NUMBER[:SUBTEST]…]
# librdkafka_kafka44.tsv lists the test numbers and their results on Kafka 4.4.0. The server must auto-create topics
# with 4 partitions. Use SCENARIO=noautocreate for tests that require auto-creation to be disabled.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: librdkafka.sh BOOTSTRAP [quick|all|NUMBER[:SUBTEST]…]}
shift
VERSION=4.11.1+2.16.0
need cargo g++ make python3
table=$HERE/librdkafka_kafka44.tsv
[ $# -gt 0 ] || set -- quick

# The source comes from the crate rdkafka-sys. -O0 halves the build time.
source=$CACHE/librdkafka-$VERSION
runner=$source/tests/test-runner
if [ ! -x "$runner" ]; then
  crate=$CACHE/crate
  mkdir -p "$crate/src" && : >"$crate/src/lib.rs"
  printf '[package]\nname = "x"\nversion = "0.0.0"\nedition = "2021"\n[dependencies]\nrdkafka-sys = "=%s"\n[workspace]\n' "$VERSION" >"$crate/Cargo.toml"
  (cd "$crate" && cargo fetch -q) || exit "$NOT_INSTALLED"
  rm -rf "$source"
  cp -r "$(ls -d "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/rdkafka-sys-"$VERSION"/librdkafka | head -n 1)" "$source"
  # Use the server's default replication factor instead of 3, so that one broker suffices.
  sed -i -E 's/(create_topic\w*\(.*), 3(, 5000)?\);/\1, -1\2);/' "$source"/tests/{0103-transactions.c,0107-topic_recreate.c,0111-delay_create_topics.cpp}
  echo "building librdkafka and its tests, once: $source/build.log"
  # shellcheck disable=SC2016
  build bash -c 'cd "$0" && { ./configure --disable-optimization --disable-gssapi && make -j2 libs &&
    make -j2 -C tests test-runner; } >build.log 2>&1' "$source"
fi

numbers=
for set; do
  case $set in
    quick) numbers+=" $(awk -F'\t' '$4 == "quick" { print $1 }' "$table")" ;;
    all) numbers+=" $(awk -F'\t' '$2 == "PASS" { print $1 }' "$table")" ;;
    *) numbers+=" $set" ;;
  esac
done

# Do not use -Q: it skips half of the subtests and still reports PASSED.
logs=$(mktemp -d)
# The tests have their own timeouts, which a busy host would exceed.
printf 'bootstrap.servers=%s\ntest.timeout.multiplier=5\n' "$bootstrap" >"$logs/test.conf"
export LD_LIBRARY_PATH=$source/src:$source/src-cpp RDKAFKA_TEST_CONF=$logs/test.conf TEST_KAFKA_VERSION=4.4.0 TEST_SCENARIO=${SCENARIO:-default}
cd "$logs" || exit 2

# Some tests create their topics with bin/kafka-topics.sh.
by_hand() {
  kafka_tools "$bootstrap" && mkdir -p bin &&
    printf '#!/bin/sh\nexec %s org.apache.kafka.tools.TopicCommand "$@"\n' "$KAFKA_JAVA" >bin/kafka-topics.sh && chmod +x bin/kafka-topics.sh
}

for name in $numbers; do
  number=${name%%:*} subtest=${name#"$number"}
  log=$logs/$name.log
  usual=$(awk -F'\t' -v n="$name" '$1 == n && $2 == "PASS" { print $3 }' "$table")
  limit=$((${usual:-60} * 8 + 300))
  unset KAFKA_PATH BROKERS SUBTESTS
  [ -n "$subtest" ] && export SUBTESTS=${subtest#:}
  case $number in 0045 | 0052 | 0077) by_hand >by_hand.log 2>&1 && export KAFKA_PATH=$logs BROKERS=$bootstrap ;; esac
  start=$SECONDS
  TESTS=$number timeout -k 5 "$limit" "$runner" -p1 -L 2>&1 | sed -uE 's/\x1b\[[0-9;]*m//g' >"$log"
  code=${PIPESTATUS[0]}
  title=$(grep -oE "Running test ${number}_\w+" "$log" | head -n 1 | cut -d' ' -f3)
  title=${title:-$number}$subtest
  # The log ends with a table: "| 0019_list_groups | PASSED | 6.552s |". Most failures abort before it is printed.
  if [ "$code" = 124 ]; then
    report FAIL "$title" $((SECONDS - start)) "timed out after $limit s ($log)"
  elif [ "$code" != 0 ]; then
    report FAIL "$title" $((SECONDS - start)) "$(grep -A1 '^### Test' "$log" | sed -n 2p | cut -c1-140) ($log)"
  elif grep -qE "^\| *${number}_.* PASSED " "$log" && { [ -z "$subtest" ] || grep -q ': PASS (' "$log"; }; then
    report PASS "$title" $((SECONDS - start))
  else
    report SKIP "$title" $((SECONDS - start)) "$(grep -m1 -oE 'SKIPPING TEST: .*' "$log" | cut -c16-120)"
  fi
done
finish
