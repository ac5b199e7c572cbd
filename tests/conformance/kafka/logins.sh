#!/usr/bin/env bash
# Tests SASL authentication of Kafka clients against a running server: logins.sh BOOTSTRAP [CLIENT…]
# The server must have the user orders-app with the password sesame. Its only ACLs are create, write and read on topics
# with the prefix "orders", and read on groups with the prefix "billing". If the server uses TLS, set CA_FILE to the CA
# certificate.
#
# Each program (clients/login.*) prints one line per case: the name, a tab, and either "ok" or the client's error.
set -u
. "$(dirname "$0")/lib.sh"
bootstrap=${1:?usage: logins.sh BOOTSTRAP [CLIENT…]}
shift
need python3
[ $# -gt 0 ] || set -- kcat confluent-kafka kafka-python aiokafka kafkajs platformatic franz-go console

go_ready() {
  local dir=$CACHE/go-login module=github.com/twmb/franz-go
  mkdir -p "$dir" && (cd "$dir" && cp "$HERE/clients/login.go" main.go && { [ -e go.mod ] || go mod init login; } &&
    go get "$module/pkg/kgo@v1.22.4" && nice -n 10 go build -p 1 -o login .)
}

# judge: reads a program's output, and prints the failed cases.
judge() {
  awk -F '\t' '
    { cases++ }
    /^(write|read) / && $2 != "ok" { print; next }
    # The error message must identify the cause.
    /^wrong password/ && tolower($2) !~ /invalid (username or )?password|authentication failed/ { print; next }
    /^missing ACL/ && tolower($2) !~ /authoriz/ { print }
    END { if (cases != 9) print cases + 0 " cases, not 9" }'
}

logs=$(mktemp -d)
for client; do
  case $client in
    kafkajs | platformatic) tools='node npm' ready=node_ready dir=$CACHE/node run=(node "$HERE/clients/login.mjs" "$client" "$bootstrap") ;;
    franz-go) tools=go ready=go_ready dir=$CACHE/go-login run=(./login "$bootstrap") ;;
    *) tools=python3 ready=python_ready dir=$CACHE run=("$CACHE/venv/bin/python" "$HERE/clients/login.py" "$client" "$bootstrap") ;;
  esac
  [ "$client" = console ] && tools+=' java mvn'
  # shellcheck disable=SC2086
  if why=$(missing_tool $tools); then
    report SKIP "$client" 0 "$why"
    continue
  fi
  log=$logs/$client
  { $ready && case $client in kcat) kcat_ready ;; console) kafka_tools "$bootstrap" ;; esac; } >"$log.setup" 2>&1 ||
    { report SKIP "$client" 0 "can't be installed here: $log.setup"; continue; }
  start=$SECONDS
  (cd "$dir" && exec timeout -k 5 900 "${run[@]}" ${CA_FILE:+"$CA_FILE"}) >"$log.out" 2>"$log.err"
  wrong=$(judge <"$log.out")
  if [ -z "$wrong" ]; then
    report PASS "$client" $((SECONDS - start))
  else
    report FAIL "$client" $((SECONDS - start)) "$(head -n 1 <<<"$wrong" | cut -c 1-200 | tr '\t' ' ') ($log.out)"
  fi
done
finish
