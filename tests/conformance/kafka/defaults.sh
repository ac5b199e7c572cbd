#!/usr/bin/env bash
# Starts Apache Kafka, and compares its settings with those of a node: defaults.sh BOOTSTRAP [declared|copied]…
# withBackup() in servers.ts provides the environment.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: defaults.sh BOOTSTRAP [declared|copied]…}
shift
need java mvn python3
[ $# -gt 0 ] || set -- declared copied
python_ready && kafka_server_jars || exit "$NOT_INSTALLED"

read -r port controller <<<"$KAFKA_PORTS"
folder=$(mktemp -d)
cat >"$folder/server.properties" <<END
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:$controller
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:$port,CONTROLLER://127.0.0.1:$controller
log.dirs=$folder/data
END
export CLASSPATH="$KAFKA_SERVER/*"
java kafka.tools.StorageTool format -t d2FscnVzLWRlZmF1bHRzIQ -c "$folder/server.properties" >/dev/null
java -Xmx512m -XX:TieredStopAtLevel=1 kafka.Kafka "$folder/server.properties" &
kafka=$!
trap 'kill "$kafka"; wait; rm -rf "$folder"' EXIT

for test; do
  start=$SECONDS
  if said=$(timeout 300 "$CACHE/venv/bin/python" "$HERE/clients/defaults.py" "$test" "$bootstrap" "127.0.0.1:$port" 2>&1); then
    report PASS "$test" $((SECONDS - start))
  else
    report FAIL "$test" $((SECONDS - start)) "$(tail -1 <<<"$said")"
  fi
done
finish
