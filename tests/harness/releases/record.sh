#!/usr/bin/env bash
# Records the data of a released program, which all later releases must read: tests/harness/releases/COMMIT.tar.gz.
# Usage: tests/harness/releases/record.sh PROGRAM COMMIT        It needs unshare, ip, jq, python3, go, cron, strace and libfaketime.
#
#   data/                the folder of a killed node: a checkpoint, and the log from its first entry to beyond the checkpoint
#   snapshot             saved just before the kill
#   digests              lines of `INDEX DIGEST`, as the program reported them
#   interrupted/         a copy of `data` whose node was killed in a checkpoint, when only the journal had it
#   interrupted.digest   the `INDEX DIGEST` of that folder
#   history/             an archive whose export is behind
#   whole/               an archive that began at the same place, and was exported just before the snapshot
#   cluster.key, token   made for this recording, and of no other use
#
# Add the features of a new release to a namespace of their own, and to `FEATURES` in node/replica/src/raft/tests/releases.rs.
# tests/cluster/restores/releases.rs relies on the namespaces `default`, `night`, `dawn` and `noon`. A recording takes three minutes.
set -euo pipefail

program=$(realpath "${1:?usage: tests/harness/releases/record.sh PROGRAM COMMIT}")
archive=$(realpath "$(dirname "$0")")/${2:?usage: tests/harness/releases/record.sh PROGRAM COMMIT}.tar.gz
[ ! -e "$archive" ] || { echo "$archive exists: a release is recorded only once" >&2 && exit 1; }
# Only an SDK's executor declares a set without a version.
service=$(realpath -m "$(dirname "$0")/../../../target/released-billing")
if [ $$ != 1 ]; then
    go -C "$(dirname "$0")/../../../client/go/dev" build -o "$service" ./billing
    exec unshare --map-root-user --net --uts --pid --mount-proc --kill-child "$0" "$@"
fi
# A take-over edits a crontab and keeps a copy. These mounts hide the folders of the host.
mount -t tmpfs -o mode=755 none /etc/cron.d
mount -t tmpfs none /var/lib
ip link set lo up
hostname recorder
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

# The data is years old from the start, so retention treats it alike whenever a test runs.
FAKETIME=$(($(date -d 2024-01-01T00:00:00Z +%s) - $(date +%s)))
LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1)
host=127.0.7.1
export FAKETIME LD_PRELOAD FAKETIME_DONT_FAKE_MONOTONIC=1 BELFRY_ENDPOINT=$host:17400 BELFRY_KEY_FILE=$scratch/cluster.key

note_digest() { "$program" cluster status -o json | jq -r '"\(.applied_index) \(.state_digest)"' >>digests; }
belfry() { "$program" "$@" >/dev/null && note_digest; }
in_seconds() { date -u -d "+$1 seconds" +%FT%TZ; }
pass_until() { while [[ $(in_seconds 0) < $1 ]]; do note_digest && sleep 0.1; done; }
pass() { pass_until "$(in_seconds "$1")"; }
newest() { "$program" run list "$1" --state "$2" --limit 1 -o name; }
stop() { kill "$@" && wait "$@"; }
has() { [ -n "$(newest "$1" "$2")" ]; }
note_saved() { "$program" cluster snapshot save "$@" -o json | jq -r '"\(.index) \(.digest)"'; }

await() {
    local end=$((SECONDS + 60))
    until "$@"; do
        [ $SECONDS -lt $end ] || { echo "waited in vain for: $*" >&2 && exit 1; }
        note_digest && sleep 0.1
    done
}

# Small batches make chains leave chores.
node_command=("$program" node --id 1 --set security.key_file=cluster.key --set log.level=error
    --set "listen.api=$host:17400" --set "listen.peer=$host:17401" --set "listen.admin=$host:17402" --set "listen.web=$host:17403"
    --set "notify.hosts=$host:17402" --set retention.rows_per_schedule_max=20 --set dispatch.fire_batch_max=3
    --set dispatch.roll_back_after=3s)

start_node() {
    "${node_command[@]}" --data data --set raft.checkpoint_interval=1h &
    node=$!
    sleep 5
}

# Creates a schedule that writes a line into the file `witness`, and fails while a file has its name.
create() {
    local name=$1
    shift
    belfry schedule create "$name" "$@" --command \
        "echo $name \$BELFRY_ITEM \$BELFRY_PARAM_REGION \$BELFRY_NOMINAL_TIME | tee -a witness; test ! -e ${name#*/}\$BELFRY_ITEM.fails"
}
busy() { create "busy/$1" --pool busy "${@:2}"; }
night() { create "night/$1" --pool night "${@:2}"; }
dawn() { create "dawn/$1" --pool dawn "${@:2}"; }

# declare_set VERSION NAME:ITEMS…: the set of the owner `shop`. Flags for `apply` follow after `--`.
declare_set() {
    local version=$1
    shift
    echo 'schedules:' >shop.yaml
    while [ $# -gt 0 ] && [ "$1" != -- ]; do
        local name=${1%:*} items=${1#*:}
        echo "- {name: namespaces/night/schedules/$name, timing: {include: [{cron: {expression: '0 9 1 1 *'}}]},
            target: {handler: {handler: ${name:0:3}}}, pool: shop${items:+, each: {items: [$items]\}}}" >>shop.yaml
        shift
    done
    belfry apply -N night -f shop.yaml --owner shop --owner-version "$version" "${@:2}"
}

"$program" key new cluster.key
start_node
"$program" executor --name host-1 2>/dev/null &
host_1=$!
"$program" executor --name host-2 2>/dev/null &
host_2=$!
"$program" executor --name busy-1 --pool busy 2>/dev/null &
busy_1=$!
belfry account set ann --edit default
"$program" account token ann --expires never >./token
# The node's own admin port refuses each message, so the channel keeps incidents and an outbox.
belfry channel set team --webhook "http://bot:password@$host:17402/hook" --signing-secret secret --every-run failed

# The instant at 00:01 passes while this import is paused.
echo '1 0 1 1 * false' >by-hand
belfry import crontab by-hand -N dawn --pool dawn --tz UTC --cron debian --accept-changes --apply
imported=$("$program" schedule list -N dawn -o name)

first=2024-01-01T00:00:30Z second=2024-01-01T00:01:10Z
twice=(--at "$first" --at "$second" --at 2099-01-01T00:00:00Z --owes each)
create extract "${twice[@]}" --param region=eu
create rates "${twice[@]}"
create load --after extract --each a,b --each-max 1 --owes each
create publish --after load --after rates --owes each
create undo --after extract:failed
create vacuum "${twice[@]}" --each a,b,c
create analyze --after vacuum --owes each
create rotate "${twice[@]}" --each-executor
create pack --at 2099-01-01T00:00:00Z --param region=eu --param-choices region=eu,us
create ship --after pack --param region=eu

end=(--end 2024-01-01T00:01:20Z)
belfry namespace set busy --running-max 8 --weight 2
belfry pool set busy --slots 4
belfry calendar set busy/freeze --period 2024-01-01T00:00:54/2024-01-01T00:01:00
busy root --every 2s "${end[@]}" --param region=eu --freeze-calendar freeze
busy left --after root --owes each --param region=eu
busy right --after root:ended --retries 1 --retry-backoff 1s
busy join --after left --after right --done-within 5s
busy rescue --after left:failed
busy summary --every 6s "${end[@]}" --after join --owes each --window since-success
busy hasty --quartz '0/5 * * ? * *' "${end[@]}" --after left --start-deadline 3s
busy source --every 3s "${end[@]}"
busy shards --after source --each a,b,c --each-max 2 --owes each
busy merge --after shards
busy hosts --every 4s "${end[@]}" --each-executor
busy payday --calendar-rule 'years=2099 workdays=-1 times=18:00' --tz Europe/Berlin
pass 5
belfry schedule trigger busy/root --param region=us --downstream
belfry backfill create busy/root --from 2023-12-31T00:00:00Z --to 2023-12-31T00:00:05Z --reason history --downstream
touch left.fails right.fails shardsb.fails
pass 7
rm ./*.fails
belfry run repeat "$(newest busy/left failed)" --reason repaired
belfry schedule dismiss busy/shards@b --reason 'not needed'
belfry pool pause busy --reason maintenance
pass_until "$first"
pass 7
belfry run cancel "$(newest busy/source due)" --reason 'too late'

# A node that stops writes a checkpoint. All that follows is in the log alone.
stop $host_2
stop $node
start_node
touch extract.fails vacuumb.fails
belfry pool resume busy
belfry schedule set busy/shards --each none,a,c,d
belfry schedule pause busy/source --reason deploy
pass 5
belfry schedule resume busy/source
belfry schedule set busy/join --after none --after left
belfry schedule delete busy/right
belfry schedule trigger busy/shards
belfry schedule create busy/lost --pool busy --at "$(in_seconds 2)" --lease 2s --command 'sleep 20'
pass 6
kill -9 $busy_1
pass_until "$second"
pass 13
belfry executor forget busy-1
stop $host_1
belfry schedule trigger pack --param region=us --downstream

# The namespace `night` has the features of level 8.
mkdir -p keys/night
(umask 077 && echo "whsec_$(head -c 32 /dev/urandom | base64)" >keys/night/jobs)
python3 - $host <<'END' &
import http.server, sys
class Receiver(http.server.BaseHTTPRequestHandler):
    answers = {"/paid": [200], "/refused": [502, 404], "/wire": [504]}
    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(self.answers[self.path].pop(0))
        self.end_headers()
http.server.HTTPServer((sys.argv[1], 17404), Receiver).serve_forever()
END
"$program" executor --name night-1 --pool night --allow-namespace night --signing-keys keys 2>/dev/null &
night_1=$!
belfry channel set night/teams --teams "http://$host:17402/teams" --after-failures 2
belfry calendar set night/holidays --day '*-01-01' --working-day 2099-02-21
night standup --calendar-rule 'years=2099 times=09:00' --exclude-calendar holidays --on-holiday skip

declare_set 1 pay: mail:a,b sweep:
belfry schedule set night/mail --attempt-timeout 3h
declare_set 2 payments: mail:a,c -- --formerly payments=pay
belfry owner use night/shop 1
declare_set 3 payments: mail:c -- --formerly payments=pay

third=$(in_seconds 15) fourth=$(in_seconds 19)
twice=(--at "$third" --at "$fourth" --at 2099-01-01T00:00:00Z --owes each)
touch postlyon.fails postrome.fails countoslo.fails fees.fails
night post "${twice[@]}" --each berlin,lyon,rome
night close --after post --owes each
night count "${twice[@]}" --each berlin,oslo
night fees "${twice[@]}" --pause-after-failures 1
night prices "${twice[@]}"
night offers --after prices --owes each
belfry schedule create night/slow --pool night --at "$third" --at 2099-01-01T00:00:00Z --done-within 1s --command 'sleep 2'
for name in paid refused; do
    belfry schedule create night/$name --pool night --at "$third" --at 2099-01-01T00:00:00Z \
        --url "http://$host:17404/$name" --sign jobs --on-unknown retry --retries 1 --retry-backoff 1s
done
pass_until "$fourth"
pass 5
await has night/refused unknown
rm ./*.fails
belfry repair night/post@rome --done --reason 'posted by hand' --yes
belfry repair night/fees --reason 'the bank is back' --yes --wait
belfry backfill create night/prices --from "$third" --to "$fourth" --reprocess --reason 'wrong prices' --yes
pass 3
# This repair stays under way, and the removed item keeps its debts.
stop $night_1
belfry repair night/post --reason 'the database is back' --yes
belfry schedule set night/count --each none,berlin --yes

# The namespace `dawn` has the features of level 9.
belfry archive export history --name history
belfry archive export whole --name whole
"$program" executor --name dawn-1 --pool dawn --label cron-host=recorder --allow-namespace dawn --allow-user root 2>/dev/null &
dawn_1=$!
fifth=$(in_seconds 8) sixth=$(in_seconds 10)
touch booka.fails bookb.fails
dawn book --at "$fifth" --at "$sixth" --at 2099-01-01T00:00:00Z --owes each --each a,b
belfry schedule create dawn/wire --pool dawn --at "$fifth" --at 2099-01-01T00:00:00Z --owes each --url "http://$host:17404/wire"
pass_until "$sixth"
pass 3
await has dawn/wire failed
rm ./*.fails
belfry archive export history --name history

# One hand-over is done by hand, after a trial, and one by the command.
belfry schedule trigger "$imported"
await has "$imported" failed
belfry schedule resume "$imported" --missed-since 2024-01-01T00:01:30Z
echo '0 9 1 1 * root true' >/etc/cron.d/shop
# A take-over needs a process of this name. The real daemon would run this machine's jobs.
cp /bin/sleep cron && { ./cron 600 & }
belfry import crontab /etc/cron.d/shop -N dawn --pool dawn --cron debian --accept-changes --take-over --yes

stop $dawn_1
belfry repair dawn/book --reason 'the books are open' --yes
belfry repairs stop "$("$program" repairs list -N dawn -o name)" --reason 'wrong day'

# The second release of a service ends, so the set of the first comes back.
belfry account set billing --edit dawn --execute default
"$program" account token billing --expires never >billing.token
serve() {
    exec env -u LD_PRELOAD -u BELFRY_KEY_FILE BELFRY_TOKEN_FILE=billing.token BELFRY_NAMESPACE=dawn TZ=UTC \
        REPORT_SPEC="$1" PAY_SPEC='0 9 1 1 *' "$service"
}
is_in_force() { [ "$("$program" owner get dawn/billing -o json 2>/dev/null | jq -r .version)" = "$1" ]; }
serve '0 7 1 1 *' &
release_1=$!
await is_in_force 1
serve '0 8 1 1 *' &
release_2=$!
await is_in_force 2
stop $release_2
await is_in_force 1
stop $release_1

# The namespace `noon` has the features of level 10.
"$program" executor --name noon-1 --pool noon --allow-namespace noon 2>/dev/null &
noon_1=$!
belfry schedule create noon/settle --pool noon --at "$(in_seconds 3)" --at 2099-01-01T00:00:00Z --owes each \
    --attempt-timeout 1s --command 'sleep 20'
await has noon/settle timed-out
stop $noon_1
echo '0 9 1 1 * true' >waits
belfry import crontab waits -N noon --pool noon --tz UTC --cron debian --accept-changes --apply
belfry archive export whole --name whole

note_saved snapshot >>digests
kill -9 $node
wait $node || true
cp -r data copy
note_saved last --data copy >>digests

# The first time that the node opens its journal by that name is after it has written it.
cp -r data interrupted
timeout 60 strace -f -o /dev/null -P "$scratch/interrupted/state/journal" -e trace=openat -e inject=openat:signal=KILL \
    "${node_command[@]}" --data "$scratch/interrupted" --set raft.checkpoint_interval=3s || test -e interrupted/state/journal
cp -r interrupted finished
note_saved finished.snapshot --data finished >interrupted.digest

sort -nu digests -o digests
tar --create --gzip --numeric-owner --file "$archive" data snapshot digests interrupted interrupted.digest history whole cluster.key token
grep -v ^busy/ witness
