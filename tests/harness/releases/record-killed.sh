#!/usr/bin/env bash
# Records three nodes of a released program that are killed while runs start: tests/harness/releases/COMMIT-killed.tar.gz.
# Usage: tests/harness/releases/record-killed.sh PROGRAM COMMIT        It needs unshare, ip, jq and libfaketime.
#
#   node-N/              the folders. Each has a checkpoint, and the log from its first entry to well beyond the checkpoint
#   node-N.digest        the `INDEX DIGEST` of each folder. The nodes die one after the other, so these differ
#   snapshot             saved some seconds before the first kill
#   digests              lines of `INDEX DIGEST`, as the program reported them
#   schedules, runs      the program's last lists, as JSON
#   witness              a line for each start of a command, as tests/harness/python/witness.py reads it
#   cluster.key, token   from feature level 6 on. They were made for this recording, and are of no other use
#
# tests/cluster/restores/test_killed_releases.py relies on the schedules. A recording takes a minute.
set -euo pipefail

usage='usage: tests/harness/releases/record-killed.sh PROGRAM COMMIT'
program=$(realpath "${1:?$usage}")
archive=$(realpath "$(dirname "$0")")/${2:?$usage}-killed.tar.gz
[ ! -e "$archive" ] || { echo "$archive exists: a release is recorded only once" >&2 && exit 1; }
[ $$ = 1 ] || exec unshare --map-root-user --net --uts --pid --mount-proc --kill-child "$0" "$@"
ip link set lo up
hostname recorder
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

FAKETIME=$(($(date -d 2024-01-01T00:00:00Z +%s) - $(date +%s)))
LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1)
export FAKETIME LD_PRELOAD FAKETIME_DONT_FAKE_MONOTONIC=1 HOME=$scratch
export BELFRY_ENDPOINT=127.0.7.1:17400,127.0.7.2:17400,127.0.7.3:17400 BELFRY_TIMEOUT=60s

# The long election timeout keeps the leader on a busy machine.
cat >node.toml <<'END'
[cluster]
bootstrap = true
members = [
  { id = 1, api = "127.0.7.1:17400", peer = "127.0.7.1:17401" },
  { id = 2, api = "127.0.7.2:17400", peer = "127.0.7.2:17401" },
  { id = 3, api = "127.0.7.3:17400", peer = "127.0.7.3:17401" },
]
[raft]
election_min_ms = 2000
election_max_ms = 4000
[log]
level = "error"
END
login=()
if "$program" key new cluster.key >/dev/null 2>&1; then
    printf '[security]\nkey_file = "cluster.key"\n' >>node.toml
    export BELFRY_KEY_FILE=$scratch/cluster.key
    login=(cluster.key token)
fi

status() { "$program" cluster status -o json | jq -r "$1"; }
note_digest() { status '"\(.applied_index) \(.state_digest)"' >>digests; }
belfry() { "$program" "$@" >/dev/null && note_digest; }
in_seconds() { date -u -d "+$1 seconds" +%FT%TZ; }
pass() { local end=$((SECONDS + $1)) && while [ $SECONDS -lt $end ]; do note_digest && sleep 0.3; done; }
note_saved() { "$program" cluster snapshot save "$@" -o json | jq -r '"\(.index) \(.digest)"'; }
has_started() { grep -q "^$1 " witness; }
has_level() { [ "$("$program" cluster members -o json | jq -c '[.members[].feature_level] | unique')" = "[$(status .feature_level)]" ]; }

await() {
    local end=$((SECONDS + 120))
    until "$@"; do
        [ $SECONDS -lt $end ] || { echo "waited in vain for: $*" >&2 && exit 1; }
        sleep 0.3
    done
}

start_nodes() {
    for id in 1 2 3; do
        "$program" node --config node.toml --id $id --data node-$id --set "raft.checkpoint_interval=$1" \
            --set listen.api=127.0.7.$id:17400 --set listen.peer=127.0.7.$id:17401 --set listen.admin=127.0.7.$id:17402 &
        nodes[id]=$!
    done
    await has_level
}

# create NAME COMMAND FLAG…: a schedule that writes its line into the file `witness`, and then runs COMMAND.
create() {
    # shellcheck disable=SC2016 # the executor's shell expands them
    belfry schedule create "$1" "${@:3}" --command \
        'echo "$BELFRY_SCHEDULE $BELFRY_WINDOW_START $BELFRY_NOMINAL_TIME $BELFRY_FENCING_TOKEN" >>witness; '"$2"
}
# With these limits each instant gets a run of its own.
each=(--overlap buffer-all --overlap-limit 1000 --misfire fire-all --misfire-limit 1000)

touch witness
start_nodes 2s
level=$(status .feature_level)
"$program" executor --name host-1 --slots 16 2>/dev/null &
executor=$!
belfry namespace set shop --running-max 8 --weight 2
belfry pool set default --slots 12
belfry calendar set holidays --day '*-12-25' --tz Europe/Berlin
create tick true --every 1s "${each[@]}"
create failing false --every 5s "${each[@]}"
create paused true --every 2s
create doomed true --every 2s
create yearly true --cron '0 9 1 12 *' --tz Europe/Berlin --exclude-calendar holidays --label team=shop
create orders true -N shop --every 3s "${each[@]}"
if [ "$level" -ge 6 ]; then
    belfry account set ann --edit default
    "$program" account token ann --expires never >./token
fi
if [ "$level" -ge 7 ]; then
    create extract true --every 3s --owes each "${each[@]}"
    create load true --after extract --each a,b --owes each "${each[@]}"
fi
pass 8

# The nodes have checkpoints. All that follows is in their logs alone.
kill "${nodes[@]}"
wait "${nodes[@]}"
start_nodes 1h
belfry schedule pause paused --reason deploy
belfry schedule delete doomed --yes
belfry schedule set tick --label edited=yes
belfry schedule trigger yearly
belfry backfill create yearly --from 2021-01-01T00:00:00Z --to 2023-01-01T00:00:00Z --reason history
create added true --every 2s "${each[@]}"
# This run is under way at the kill.
create slow 'sleep 600' --at "$(in_seconds 5)" --at 2099-01-01T00:00:00Z --lease 10s
await has_started slow
pass 2
note_saved snapshot >>digests
pass 3
"$program" schedule list -N - -o json >schedules
"$program" run list -N - --limit 0 -o json >runs

# The leader dies last, with entries that no other node has.
leader=$(status .leader_id)
for id in $(seq 3 | grep -vx "$leader") "$leader"; do
    sleep 1.2
    kill -9 "${nodes[id]}"
done
kill -9 $executor
wait "${nodes[@]}" $executor || true

for id in 1 2 3; do
    cp -r node-$id copy-$id
    note_saved saved-$id --data copy-$id >node-$id.digest
done
sort -nu digests -o digests
tar --create --numeric-owner node-{1,2,3}{,.digest} snapshot digests schedules runs witness "${login[@]}" | gzip -9 >"$archive"
head node-*.digest
