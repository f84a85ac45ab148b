#!/usr/bin/env bash
# A rolling upgrade under load: three nodes of a former release become nodes of this one while schedules fire and clients
# write. The feature level rises on the way. Executors and clients are of this release from the beginning. The script ends
# with an error at the first run that is lost or doubled, and at the first call that fails.
# The load has chains and items: from the start if the former release knows them, and otherwise after the first round.
# Then a cluster stays mixed of both releases, through hand-overs, elections, conflicting logs and snapshots (src/mixed.rs).
# Usage: tests/upgrade.sh COMMIT [options of the program `rolling`]
set -euo pipefail

commit=${1:?which release is it from? tests/upgrade.sh COMMIT}
shift
root=$(cd "$(dirname "$0")/.." && pwd)
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
# A commit does not change, so its program is built once.
former=$target/upgrade/$(git -C "$root" rev-parse --short=8 "$commit^{commit}")/belfry
if [ ! -x "$former" ]; then
    scratch=$(mktemp -d)
    trap 'git -C "$root" worktree remove --force "$scratch/tree"; rm -rf "$scratch"' EXIT
    git -C "$root" worktree add --quiet --detach "$scratch/tree" "$commit"
    (cd "$scratch/tree" && CARGO_TARGET_DIR=$target/upgrade cargo build --release --locked -p belfry-cli --bin belfry)
    install -D "$target/upgrade/release/belfry" "$former"
fi

(cd "$root" && cargo build --release --locked -p belfry-cli --bin belfry -p belfry-tests --bin rolling)
export BELFRY_BINARY=${BELFRY_BINARY:-$target/release/belfry}
"$target/release/rolling" --from "$former" "$@"
"$target/release/rolling" mixed "$former"
