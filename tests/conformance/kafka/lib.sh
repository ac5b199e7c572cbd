# shellcheck shell=bash
# Shared functions of the suites: result reporting, installation, and Kafka's command-line tools.

# Cache for downloads and builds, shared by all worktrees.
CACHE=${CACHE:-$HOME/.cache/walrus-checks}
KAFKA=4.4.0
NO_LOG=org.slf4j:slf4j-nop:1.7.36
# shellcheck disable=SC2034 # used by the suites
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "$CACHE"
# Exit code for a suite that failed to download or build (EX_UNAVAILABLE). Must match main.ts.
NOT_INSTALLED=69
pass=0 fail=0 skip=0

# report PASS|FAIL|SKIP NAME SECONDS [REASON]: prints the result of one test, which results.ts parses.
report() {
  case $1 in PASS) pass=$((pass + 1)) ;; FAIL) fail=$((fail + 1)) ;; SKIP) skip=$((skip + 1)) ;; esac
  printf '%s  %-44s %4ss  %s\n' "$1" "$2" "$3" "${4:-}"
}

# finish: prints the summary, and returns the exit status.
finish() {
  echo "$pass passed, $fail failed, $skip skipped"
  [ "$fail" = 0 ] && [ "$pass" -gt 0 ]
}

# build COMMAND…: runs a setup command. Exits the script if the command fails.
build() { nice -n 10 "$@" || exit "$NOT_INSTALLED"; }

# missing_tool TOOL…: prints the first tool that is not installed. Fails if all are installed.
missing_tool() {
  local tool
  for tool; do
    command -v "$tool" >/dev/null || { echo "$tool is not installed"; return; }
  done
  return 1
}

# need TOOL…: exits the script if one of the tools is not installed.
need() {
  local why
  why=$(missing_tool "$@") || return 0
  report SKIP "$(basename "$0" .sh)" 0 "$why"
  finish
  exit
}

# The following functions install the dependencies of the suites and the documentation tests, once.

python_ready() {
  [ -e "$CACHE/venv/ok" ] && return
  python3 -m venv "$CACHE/venv" && nice -n 10 "$CACHE/venv/bin/pip" install -q --disable-pip-version-check \
    kafka-python==3.0.13 confluent-kafka==2.16.2 aiokafka==0.14.0 python-snappy==0.7.3 cramjam==2.15.0 lz4==4.4.5 zstandard==0.26.0 &&
    touch "$CACHE/venv/ok"
}

kcat_ready() {
  command -v kcat >/dev/null || { apt-get update -qq && apt-get install -y -qq --no-install-recommends kcat >/dev/null; }
}

node_ready() {
  [ -e "$CACHE/node/ok" ] && return
  mkdir -p "$CACHE/node" && (cd "$CACHE/node" && nice -n 10 npm install --silent --no-audit --no-fund \
    kafkajs@2.2.4 kafkajs-snappy@1.1.0 @platformatic/kafka@1.35.0 && touch ok) # the last version that runs on Node 20
}

# go_driver NAME: builds clients/NAME.go with the three Go clients, as $CACHE/go-NAME/NAME.
go_driver() {
  mkdir -p "$CACHE/go-$1" && (cd "$CACHE/go-$1" && cp "$HERE/clients/$1.go" main.go &&
    { [ -e go.mod ] || go mod init "$1"; } &&
    go get github.com/IBM/sarama@v1.62.0 github.com/segmentio/kafka-go@v0.4.51 github.com/twmb/franz-go/pkg/kgo@v1.22.4 &&
    nice -n 10 go build -p 1 -o "$1" .)
}

# maven_jars DIR GROUP:ARTIFACT:VERSION…: downloads libraries and their dependencies to DIR/libs.
maven_jars() {
  [ -e "$1/downloaded" ] && return
  mkdir -p "$1"
  cat >"$1/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion><groupId>x</groupId><artifactId>x</artifactId><version>1</version>
<dependencies>
$(printf '%s\n' "${@:2}" | sed -E 's|(.*):(.*):(.*)|<dependency><groupId>\1</groupId><artifactId>\2</artifactId><version>\3</version></dependency>|')
</dependencies></project>
POM
  nice -n 10 mvn -q -B -Dstyle.color=never -f "$1/pom.xml" dependency:copy-dependencies -DoutputDirectory="$1/libs" -DincludeScope=runtime &&
    touch "$1/downloaded"
}

# kafka_jars: downloads Kafka's tools and the Java client. $CACHE/kafka links to the directory of this version.
kafka_jars() {
  ln -sfn "kafka-$KAFKA" "$CACHE/kafka"
  maven_jars "$CACHE/kafka-$KAFKA" "org.apache.kafka:kafka-tools:$KAFKA" "$NO_LOG"
}

# kafka_server_jars: downloads Kafka's broker, and sets KAFKA_SERVER to the directory of its jars.
kafka_server_jars() {
  # shellcheck disable=SC2034 # used by the suites
  KAFKA_SERVER=$CACHE/kafka-server-$KAFKA/libs
  maven_jars "$CACHE/kafka-server-$KAFKA" "org.apache.kafka:kafka_2.13:$KAFKA" "$NO_LOG"
}

# kafka_tools BOOTSTRAP: sets KAFKA_JAVA to the command that runs a class of Kafka's tools. A class data sharing archive
# makes each start three times faster.
kafka_tools() {
  local dir=$CACHE/kafka-$KAFKA
  kafka_jars || return
  export CLASSPATH="$dir/libs/*"
  if [ ! -e "$dir/ok" ]; then
    nice -n 10 java -XX:ArchiveClassesAtExit="$dir/classes.jsa" org.apache.kafka.tools.TopicCommand \
      --bootstrap-server "$1" --list >"$dir/archive.log" 2>&1
    touch "$dir/ok"
  fi
  export KAFKA_JAVA="java -Xmx512m -XX:+UseSerialGC -Xlog:disable -XX:SharedArchiveFile=$dir/classes.jsa"
}
