#!/usr/bin/env bash
# Unpacks Keycloak into the given directory.
set -eu
. "$(dirname "$0")/../conformance/kafka/lib.sh"
version=26.4.0
archive=$CACHE/keycloak-quarkus-dist-$version.tar.gz
[ -e "$archive" ] || mvn -q -B dependency:copy -Dartifact="org.keycloak:keycloak-quarkus-dist:$version:tar.gz" -DoutputDirectory="$CACHE"
tar -xzf "$archive" -C "$1" --strip-components 1
