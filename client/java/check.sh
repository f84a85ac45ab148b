#!/usr/bin/env bash
# Checks the Java libraries: formatting, Error Prone, Javadoc, and their tests with real nodes and the conformance suite.
# BELFRY_BINARY may name another belfry, with belfry-conformance beside it. Arguments go to Maven.
#
#   check.sh               the step of the gate
#   check.sh -pl sdk       one module
#   check.sh conformance   only the conformance suite
set -euo pipefail
cd "$(dirname "$0")"
BELFRY_BINARY=$(../../tests/harness/belfry.sh)
# The build is short, and the optimising compiler would take a processor from it.
export BELFRY_BINARY MAVEN_OPTS=${MAVEN_OPTS:--XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms1g}

[ "$*" != conformance ] || exec mvn --batch-mode --no-transfer-progress -pl sdk -Dtest=ConformanceTest test

# Without `clean`, classes that an everyday build has compiled would pass without Error Prone.
mvn --batch-mode --no-transfer-progress -Pcheck,release "$@" clean verify
echo "the Java libraries: checked"
