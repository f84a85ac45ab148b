#!/usr/bin/env bash
# A rolling upgrade under load: three nodes of the last release become nodes of this one while schedules fire and clients
# write. The feature level rises on the way. Executors and clients are of this release from the beginning. The script ends
# with an error at the first run that is lost or doubled, and at the first call that fails.
# Then a cluster stays mixed of both releases, through hand-overs, elections, conflicting logs and snapshots (tests/harness/rust/mixed.rs).
# Usage: tests/long/upgrades/upgrade.sh [options of the program `rolling`]
set -euo pipefail

harness=$(dirname "$0")/../../harness
former=$("$harness/releases/program.sh")
rolling=$("$harness/program.sh" rolling)
"$rolling" --from "$former" "$@"
"$rolling" mixed "$former"
"$rolling" mixed --key "$former"
