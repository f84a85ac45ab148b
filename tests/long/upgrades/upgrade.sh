#!/usr/bin/env bash
# A rolling upgrade under load: three nodes of a former release become nodes of this one while schedules fire and clients
# write. The feature level rises on the way. Executors and clients are of this release from the beginning. The script ends
# with an error at the first run that is lost or doubled, and at the first call that fails.
# The load has chains and items: from the start if the former release knows them, and otherwise after the first round.
# Then a cluster stays mixed of both releases, through hand-overs, elections, conflicting logs and snapshots (tests/harness/rust/mixed.rs).
# Usage: tests/long/upgrades/upgrade.sh COMMIT [options of the program `rolling`]
set -euo pipefail

commit=${1:?which release is it from? tests/long/upgrades/upgrade.sh COMMIT}
shift
harness=$(dirname "$0")/../../harness
former=$("$harness/releases/program.sh" "$commit")
rolling=$("$harness/program.sh" rolling)
"$rolling" --from "$former" "$@"
"$rolling" mixed "$former"
# The first release has no keys.
[[ $former = */c3687587/belfry ]] || "$rolling" mixed --key "$former"
