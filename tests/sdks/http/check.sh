#!/usr/bin/env bash
# The part of this folder that the gate runs: formatting, lints and types, and the guide to schedules for customers.
# It needs Go, and uses the tools and the wheel that client/python/check.sh has installed. Arguments go to pytest.
set -euo pipefail
cd "$(dirname "$0")"
target=$(realpath -m ../../../target)
tools=$target/python-tools/bin
sdk=$target/python-tools/unpacked

fail() { echo "tests/sdks/http/check.sh: $*" >&2 && exit 1; }

[ -d "$sdk/belfry" ] || fail "$sdk is missing: run client/python/check.sh build"
"$tools/ruff" format --check --quiet --no-cache . || fail "run $tools/ruff format in tests/sdks/http"
"$tools/ruff" check --quiet --no-cache .
MYPYPATH=$sdk "$tools/mypy" --no-error-summary --cache-dir "$target/python-tools/mypy-http" .
unformatted=$(gofmt -l apps ../../../docs/receivers)
[ -z "$unformatted" ] || fail "run gofmt -w on $unformatted"
GO111MODULE=off go vet ../../../docs/receivers/jobs.go

BELFRY_BINARY=$(../../harness/belfry.sh)
export BELFRY_BINARY
PYTHONPATH=$sdk "$tools/python" -B -m pytest -q -p no:cacheprovider --tb=short test_customers.py "$@"
