# shellcheck shell=bash
# Shared by the suites beside it: results, the time limit, and Kafka's own tools.

# What is downloaded and built stays here. Worktrees share it.
CACHE=${CACHE:-$HOME/.cache/walrus-checks}
KAFKA=4.4.0
NO_LOG=org.slf4j:slf4j-nop:1.7.36
# Seconds since the start of the script after which no test is started.
SECONDS_MAX=${SECONDS_MAX:-86400}
# Tests that are not run, separated by spaces.
LEFT_OUT=${LEFT_OUT:-}
# shellcheck disable=SC2034 # the scripts use it
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "$CACHE"
# Exit code of a script that could not download or build its suite (EX_UNAVAILABLE). main.ts knows it.
NOT_INSTALLED=69
pass=0 fail=0 skip=0

# report PASS|FAIL|SKIP NAME SECONDS [WHY]: one line for one test. results.ts reads it.
report() {
  case $1 in PASS) pass=$((pass + 1)) ;; FAIL) fail=$((fail + 1)) ;; SKIP) skip=$((skip + 1)) ;; esac
  printf '%s  %-44s %4ss  %s\n' "$1" "$2" "$3" "${4:-}"
}

# finish: the last line and the exit code
finish() {
  echo "$pass passed, $fail failed, $skip skipped"
  [ "$fail" = 0 ] && [ "$pass" -gt 0 ]
}

# may_run NAME: whether the test is wanted, and there is time for it. Otherwise reports it as skipped.
may_run() {
  if [[ " $LEFT_OUT " = *" $1 "* ]]; then
    report SKIP "$1" 0 'left out'
    return 1
  fi
  [ "$SECONDS" -lt "$SECONDS_MAX" ] && return
  report SKIP "$1" 0 "not reached within $SECONDS_MAX s"
  return 1
}

# build NAME COMMAND…: runs a command that prepares the tests, at most until SECONDS_MAX. Ends the script if it fails.
build() {
  local name=$1 limit=$((SECONDS_MAX > SECONDS ? SECONDS_MAX - SECONDS : 1))
  shift
  nice -n 10 timeout -k 5 "$limit" "$@" && return
  may_run "$name" && exit "$NOT_INSTALLED"
  finish
  exit
}

# missing_tool TOOL…: names the first tool that this machine lacks. Fails if it has all.
missing_tool() {
  local tool
  for tool; do
    command -v "$tool" >/dev/null || { echo "$tool is not installed"; return; }
  done
  return 1
}

# need TOOL…: ends the script if this machine lacks one of the tools.
need() {
  local why
  why=$(missing_tool "$@") || return 0
  report SKIP "$(basename "$0" .sh)" 0 "$why"
  finish
  exit
}

# What the suites and the documents need is installed once, by these functions.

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
    kafkajs@2.2.4 kafkajs-snappy@1.1.0 @platformatic/kafka@1.35.0 && touch ok) # the last that runs on Node 20
}

# maven_jars FOLDER GROUP:ARTIFACT:VERSION…: libraries with all that they need, in FOLDER/libs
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

# kafka_jars: Kafka's tools and the Java client. $CACHE/kafka is the folder of this version.
kafka_jars() {
  ln -sfn "kafka-$KAFKA" "$CACHE/kafka"
  maven_jars "$CACHE/kafka-$KAFKA" "org.apache.kafka:kafka-tools:$KAFKA" "$NO_LOG"
}

# kafka_tools BOOTSTRAP: sets KAFKA_JAVA to the command that runs a class of Kafka's tools. An archive of loaded classes
# makes each start three times as cheap.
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
