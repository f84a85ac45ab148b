#!/usr/bin/env bash
# Checks the Go SDK: formatting, lints, and its tests with real nodes and the conformance suite, under the race detector.
# BELFRY_BINARY may name another belfry, with belfry-conformance beside it.
#
#   check.sh               the step of the gate
#   check.sh conformance   only the conformance suite
#   check.sh trial         three replicas of a service through a rollout and faults: dev/move/trial_test.go. Then tests/long/deploys/roles.py
set -euo pipefail
cd "$(dirname "$0")"
BELFRY_BINARY=$(../../tests/harness/belfry.sh)
# The race detector needs a C compiler.
export BELFRY_BINARY GOWORK=off CGO_ENABLED=1 CC=${CC:-cc}

if [ "$*" = trial ]; then
    go -C dev test -count=1 -v -tags trial -run BadDay ./move
    store=$PWD/../../target/go-store
    go -C dev build -o "$store" ./store
    exec ../../tests/run dev/store/trial.py "$store"
fi
[ "$*" != conformance ] || exec go test -count=1 -race -parallel=4 ./internal/conformance
[ $# -eq 0 ] || { echo "usage: check.sh [conformance | trial]" >&2 && exit 2; }

GO111MODULE=off go vet ../../docs/receivers/jobs.go
unformatted=$(gofmt -l . ../../docs/receivers ../../tests/sdks/http/apps)
[ -z "$unformatted" ] || { echo "run gofmt -w on: $unformatted" >&2 && exit 1; }
staticcheck=$(go -C dev tool -n staticcheck)
for module in . dev; do
    (cd "$module" && go mod tidy -diff && go vet -tags trial ./... && "$staticcheck" -tags trial ./...)
done
# The archive of a release leaves files out, and must still build. Go's cache needs the same folder each time.
release=../../target/go-release
rm -rf "$release"
../../deploy/release.sh --to "$release" go >/dev/null
tar -C "$release" --strip-components=1 -xzf "$release"/*.tar.gz
go -C "$release" build ./...
# Go's cache of results does not see a change of the node. Most tests wait, so several run at once.
go test -count=1 -race -parallel=4 ./...
go -C dev test -count=1 ./...
echo "the Go SDK: checked"
