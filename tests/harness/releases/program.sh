#!/usr/bin/env bash
# Prints the path of a release's `belfry`. A commit does not change, so its program is built once, with its profile for tests.
#
#   tests/harness/releases/program.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/../../.."
commit=$(git rev-parse --quiet --verify "${1:?usage: tests/harness/releases/program.sh COMMIT}^{commit}") ||
    { echo "this clone has no commit $1: run \`git fetch --unshallow\`" >&2 && exit 1; }
releases=$PWD/target/releases
program=$releases/${commit:0:8}/belfry
if [ ! -x "$program" ]; then
    sources=$(mktemp -d)
    trap 'rm -rf "$sources"' EXIT
    # The releases share a build folder. With the dates of the commit, cargo would take another release's crates for up to date.
    git archive "$commit" | tar --extract --touch --directory "$sources"
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_LTO=off
    (cd "$sources" && cargo build --quiet --locked --profile test --target-dir "$releases" -p belfry-cli --bin belfry)
    install -D "$releases/debug/belfry" "$program"
fi
echo "$program"
