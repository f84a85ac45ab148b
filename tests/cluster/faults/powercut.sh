#!/usr/bin/env bash
# Cuts the power under the stores of a node, many times, and checks that nothing acknowledged is lost.
#
# The stores lie on a loop device whose file system writes back only when asked (commit=300). The script copies the
# backing file while the writer is stopped. The copy has the synced data and little else, like a disk after a power cut.
# Needs root, loop devices and ext4. Usage: tests/cluster/faults/powercut.sh [ROUNDS]
# BELFRY_TEST_SEED draws other delays before the cuts.
set -euo pipefail

rounds=${1:-20}
RANDOM=${BELFRY_TEST_SEED:-1}
root=$(cd "$(dirname "$0")/../../.." && pwd)
program=${POWERCUT_PROGRAM:-}
if [ -z "$program" ]; then
    (cd "$root" && cargo build --locked --workspace --profile test --example powercut)
    program=${CARGO_TARGET_DIR:-$root/target}/debug/examples/powercut
fi

scratch=$(mktemp -d)
writer=
cleanup() {
    if [ -n "$writer" ]; then kill -KILL "$writer" 2>/dev/null || true; fi
    umount "$scratch/live" 2>/dev/null || true
    umount "$scratch/after" 2>/dev/null || true
    rm -rf "$scratch"
}
trap cleanup EXIT
mkdir "$scratch/live" "$scratch/after"

failed=0
for round in $(seq "$rounds"); do
    # Make new files each time: the kernel may still hold a loop device, which would go on with those of the last round.
    rm -f "$scratch/disk" "$scratch/copy"
    truncate -s 512M "$scratch/disk"
    mkfs.ext4 -q -F "$scratch/disk"
    mount -o loop,commit=300 "$scratch/disk" "$scratch/live"
    what=both
    if [ $((round % 2)) -eq 0 ]; then what=state; fi
    "$program" write "$scratch/live/node" "$what" >"$scratch/acknowledged" &
    writer=$!
    # A cut before anything was acknowledged would show nothing.
    until grep -q '^state ' "$scratch/acknowledged" && { [ "$what" = state ] || grep -q '^log ' "$scratch/acknowledged"; }; do
        kill -0 "$writer"
        sleep 0.05
    done
    sleep "$((RANDOM % 3 + 1)).$((RANDOM % 10))"
    kill -STOP "$writer"
    # A thread in the middle of a sync goes on until it has ended.
    while grep -qv '^State:.*T' <(cat "/proc/$writer/task/"*/status | grep '^State:'); do sleep 0.01; done
    # Read the acknowledgements before the copy, which may lack the data of later ones.
    index=$(awk '$1 == "log" { last = $2 } END { print last + 0 }' "$scratch/acknowledged")
    number=$(awk '$1 == "state" { last = $2 } END { print last + 0 }' "$scratch/acknowledged")
    cp "$scratch/disk" "$scratch/copy"
    kill -KILL "$writer"
    wait "$writer" 2>/dev/null || true
    writer=
    umount "$scratch/live"
    mount -o loop "$scratch/copy" "$scratch/after"
    if ! "$program" check "$scratch/after/node" "$index" "$number"; then
        echo "round $round: LOST" >&2
        failed=$((failed + 1))
    fi
    umount "$scratch/after"
done
echo "$((rounds - failed)) of $rounds rounds kept everything that was acknowledged"
[ "$failed" -eq 0 ]
