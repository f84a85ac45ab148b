#!/bin/bash
# Runs the examples that `belfry … -h` prints (HELP-2), each in the situation that it assumes.
#
# help.rs starts it in an empty folder, with six free addresses and a web server at $RECEIVER. It ends the processes that stay.
# It prints [COMMAND] for each example that has worked. A failure goes to stderr, and the other examples still run.
set -u
data=$(dirname "$0")/data
api=$1 peer=$2 admin=$3 web=$4 api_2=$5 peer_2=$6
# No command may reach a cluster at the default address.
export BELFRY_ENDPOINT=$api BELFRY_TIMEOUT=60s
exec 3>&1 >/dev/null

text_of() {
    belfry "$@" -h | sed -n '/^Examples:/,/^$/s/^  //p' |
        sed "s/node-1.example:7400/$api/; s/node-1.example:7402/$admin/; s/node-2.example:7401/$peer_2/" |
        sed "s/20260301T080301.250Z/${repair:-}/" | grep .
}

# example COMMAND…: it ends with 0, or with $code.
example() {
    local text status output=
    for _ in 1 2 3; do
        text=$(text_of "$@") && output=$(timeout --foreground 90 bash -ec "$text" 2>&1)
        status=$?
        # A hand-over on a busy machine may end with "outcome unknown", which asks for another try.
        [ $status = 7 ] || break
    done
    if [ $status = "${code:-0}" ]; then echo "[$*]" >&3; else echo "[$*] failed: $text: $output" >&2; fi
}

# examples GROUP COMMAND…
examples() { for command in "${@:2}"; do example "$1" "$command"; done; }

# start COMMAND…: its example goes on in the background. `started` waits until it has printed a text.
start() { bash -c "exec $(text_of "$@")" >"$1.log" 2>&1 & }
started() { await grep -qs "$1" "$2.log" && echo "[${*:2}]" >&3; }

await() {
    local end=$((SECONDS + 60))
    until "$@"; do
        if [ $SECONDS -gt $end ]; then
            echo "waited in vain for: $*" >&2
            tail -n 5 ./*.log >&2
            return 1
        fi
        sleep 0.1
    done
}

prepare() { belfry "$@" 2>prepare.log || cat prepare.log >&2; }
past_run() { prepare schedule create "$@" --at 2026-03-01T03:00:00Z --allow-past; }
has_run() { belfry run list "$1" --state "$2" -o name 2>&1 | grep -q /runs/; }

# post PATH BODY: sends a request to the dashboard's port, and waits for the answer.
post() {
    {
        printf 'POST %s HTTP/1.1\r\nhost: %s\r\ncontent-length: %s\r\nconnection: close\r\n\r\n%s' "$1" "$web" ${#2} "$2" >&0
        grep -q '^HTTP/1.1 200 ' || echo "POST $1 failed" >&2
    } <>"/dev/tcp/${web%:*}/${web#*:}"
}

offline() {
    examples schedule next previous between explain
    examples key new show ca rotate
    example completion
    example version
    echo '0 3 * * * /bin/true' >crontab.txt
    printf '[Timer]\nOnCalendar=daily\nPersistent=true\n' >rotate.timer
    printf '[Service]\nType=oneshot\nExecStart=/bin/true\n' >rotate.service
    echo '{apiVersion: batch/v1, kind: CronJob, metadata: {name: a}, spec: {schedule: "0 3 * * *",
        jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}}}}' |
        cat <(echo ---) - >cronjobs.yaml
    echo '[{"name": "a", "schedule": "@daily", "executor": "shell", "tags": {"role": "web:1"},
        "executor_config": {"command": "true"}}]' >jobs.json
    examples import crontab systemd kubernetes dkron
}

schedules() {
    example
    examples schedule create get list set pause resume trigger check describe history coverage herd delete
    for command in logs why report simulate audit export diff apply; do example "$command"; done
    echo 'schedules: [{name: feed, timing: {include: [{cron: {expression: "@daily"}}]}, target: {command: {shell: date}}}]' >shop.yaml
    for version in 41 42; do prepare apply -f shop.yaml --owner shop --owner-version $version; done
    examples owner list get use delete
    examples archive export list delete
    cp "$data/calendars/holidays.ics" .
    echo "calendars: [{name: closed, days: ['*-12-31']}]" >calendars.yaml
    examples calendar set list get import apply delete
    examples pool set list get pause resume delete
    examples namespace set list get delete
}

runs() {
    start run watch
    # This command kills its executor, so the run becomes UNKNOWN.
    (belfry executor --pool bank & echo $! >bank.pid) 2>bank.log
    past_run pay --pool bank --lease 2s --command "kill -KILL $(cat bank.pid)"
    past_run load --command "test -e '$PWD/database'"
    past_run extract --command false
    past_run invoices --command true
    past_run mail --pool nobody --command true
    prepare schedule create backup --by-hand --command true
    prepare schedule create sales --cron @daily --pool nobody --command true
    examples backfill create list get pause resume cancel
    code=8 example backfill watch
    await has_run load failed
    await has_run extract failed
    await has_run invoices succeeded
    touch database
    started UNKNOWN run watch
    examples run resolve cancel
    BELFRY_YES=1 example repair
    repair=$(belfry repairs list -o name | sed -n '1s,.*/,,p') examples repairs list get follow stop
    examples run list get logs repeat
    example schedule dismiss

    prepare schedule create rotate --cron @daily --each-executor --command true
    start executor
    started connected executor
    await sh -c 'belfry schedule get rotate@host-1 2>&1'
    examples executor list drain forget
}

# configure ID API PEER ADMIN WEB
configure() {
    cat <<END
node = { id = $1, data = "node-$1" }
listen = { api = "$2", peer = "$3", admin = "$4", web = "$5" }
raft = { election_min_ms = 2000, election_max_ms = 3000 }
security.key_file = "cluster.key"
notify.hosts = ["127.0.0.1"]
END
}

cluster() {
    prepare key new cluster.key
    configure 1 "$api" "$peer" "$admin" "$web" >belfry.toml
    start node
    local node=$!
    started leading node || exit
    export BELFRY_KEY_FILE=cluster.key
    BELFRY_SCHEDULES=10 BELFRY_FOR=1s example bench idle
    cat >restart.sh <<END
#!/bin/sh
kill $node
until grep -q leading again.log; do sleep 0.1; done
END
    chmod +x restart.sh
    BELFRY_SCHEDULES=10 example bench cold-start &
    local bench=$!
    wait -n $node $bench
    belfry node --config belfry.toml 2>again.log &
    wait $bench

    echo "$RECEIVER" >slack-url.txt
    examples channel set list get test delete
    access
    for command in save verify restore; do example cluster snapshot "$command"; done
    {
        configure 2 "$api_2" "$peer_2" 127.0.0.1:0 ''
        echo "cluster.members = [{ id = 1, api = '$api', peer = '$peer' }, { id = 2, api = '$api_2', peer = '$peer_2' }]"
    } >second.toml
    belfry node --config second.toml 2>second.log &
    await grep -qs 'node runs' second.log
    examples cluster status add members transfer-leader raise-level resume
    BELFRY_YES=1 example bench failover
    example cluster remove
}

access() {
    examples account set list get token
    prepare account token anna >anna.token
    (
        unset BELFRY_KEY_FILE
        for command in login whoami logout; do example "$command"; done
    )
    post /login "{\"token\": \"$(cat anna.token)\"}"
    session_id=$(belfry session list -o name) examples session list end
    token_id=$(belfry account get anna -o json | grep -o '"id":"[^"]*' | sed -n '1s/.*"//p') example account revoke
    example account delete
}

load() {
    BELFRY_YES=1 BELFRY_FOR=1s examples bench crud remove reschedule storm steady
}

# The parts run side by side, each with a folder and a namespace of its own.
part() { (mkdir "$1" && cd "$1" && HOME=$PWD BELFRY_NAMESPACE=$1 "$1") & parts+=($!); }

part cluster
part offline
HOME=$PWD BELFRY_API=127.0.0.1:0 BELFRY_NODES=1 BELFRY_NO_DEMO=1 start dev
started 'Runs as they end' dev || exit
BELFRY_ENDPOINT=$(grep -om1 'http://[0-9.]*:[0-9]*' dev.log)
part schedules
part runs
part load
wait "${parts[@]}"
