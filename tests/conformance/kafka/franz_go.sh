#!/usr/bin/env bash
# Runs franz-go's integration tests against a running server:
#   franz_go.sh BOOTSTRAP [core|groups|txn|share|all|TEST…]
# KGO_TEST_CHAOS=1 drops each client connection after 0.5 to 1.5 s. KGO_TEST_RECORDS sets the record count (10000).
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: franz_go.sh BOOTSTRAP [core|groups|txn|share|all|TEST…]}
shift
VERSION=v1.22.4
need go python3

# The tests of pkg/kgo that require a server.
core='TestPing TestIssue1034 TestIssue325 TestConsumeRegex TestIssue337 TestDirectPartitionPurge TestIssue434 TestAddRemovePartitions
  TestPauseIssue489 TestPauseIssueOct2023 TestIssue648 TestIssue810 TestIssue865 TestIssueFetchLargerThanBrokerMaxReadBytes TestPooling TestHookPollStart
  TestConsumeMaxDecompressBatchBytes TestClient_Produce TestClient_ProduceLargeMessages TestIssue769 TestIssue831
  TestIssueProduceBrokerTooOldFailsRecords TestIssueProduceSyncManualPartitionNegativeDoesNotPanic'
groups='TestGroupSimple TestIssue523 Test848RegexBrokerResolves TestGroupETL'
txn='TestTxnEtl'
share='TestShareGroup TestShareGroupETL TestShareGroupAckOnClose TestShareGroupOffsetsAdmin TestConsumeRegexShareSkipsInternal'

tests=
for set in "${@:-all}"; do
  case $set in
    core | groups | txn | share) tests+=" ${!set}" ;;
    all) tests+=" $core $groups $txn $share" ;;
    *) tests+=" $set" ;;
  esac
done

binary=$CACHE/kgo-$VERSION.test
if [ ! -x "$binary" ]; then
  source=$(go mod download -json github.com/twmb/franz-go@$VERSION | python3 -c 'import json, sys; print(json.load(sys.stdin)["Dir"])')
  build go test -C "$source" -c -p 2 -o "$binary" ./pkg/kgo
fi

logs=$(mktemp -d)
export KGO_SEEDS=$bootstrap KGO_TEST_RF=1 KGO_TEST_RECORDS=${KGO_TEST_RECORDS:-10000} KGO_TEST_MAX_TOPIC_PARTS=3 KGO_LOG_LEVEL=${KGO_LOG_LEVEL:-none}

# One process runs all tests. A panic or a timeout aborts it, and fails each test that has no result yet.
log=$logs/all.log
# shellcheck disable=SC2086
(cd "$logs" && exec timeout -k 5 920 "$binary" -test.v -test.timeout 900s -test.run "^($(echo $tests | tr ' ' '|'))\$") >"$log" 2>&1
verdict_of() { sed -nE "s/^--- (PASS|FAIL|SKIP): $2 \(([0-9]+)\..*/\1 \2/p" "$1" | head -n 1; }

for name in $tests; do
  verdict='' seconds=''
  read -r verdict seconds < <(verdict_of "$log" "$name")
  case ${verdict:=FAIL} in PASS) why='' ;; *) why=$log ;; esac
  report "$verdict" "$name" "${seconds:-?}" "$why"
done
finish
