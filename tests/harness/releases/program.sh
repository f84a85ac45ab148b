#!/usr/bin/env bash
# Prints the path of the last release's `belfry`. The file `last` names its commit. The program is built once, with its profile for tests.
set -euo pipefail
cd "$(dirname "$0")/../../.."
commit=$(<tests/harness/releases/last)
git cat-file -e "$commit^{commit}" || { echo "this clone has no commit $commit: run \`git fetch --unshallow\`" >&2 && exit 1; }
releases=$PWD/target/releases
program=$releases/$commit/belfry
if [ ! -x "$program" ]; then
    sources=$(mktemp -d)
    trap 'rm -rf "$sources"' EXIT
    # With the dates of the commit, cargo would take the crates of the release before it for up to date.
    git archive "$commit" | tar --extract --touch --directory "$sources"
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_LTO=off
    (cd "$sources" && cargo build --quiet --locked --profile test --target-dir "$releases" -p belfry-cli --bin belfry)
    install -D "$releases/debug/belfry" "$program"
fi
echo "$program"
