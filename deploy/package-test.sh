#!/usr/bin/env bash
# Installs a .deb on a fresh Debian, starts a node, an executor, an export and a backup as their units do, upgrades, removes and purges. systemd
# does not run in there: `systemd-analyze verify` judges the units. Needs root, debootstrap, iproute2 and Debian's packages.
#
#   deploy/package-test.sh FILE.deb FOLDER [SUITE]
#
#   FOLDER    gets the Debian, 400 MB, which the next time starts from
#   SUITE     bookworm
set -euo pipefail
[ $# -ge 2 ] || {
    sed -n '2,8s/^# \{0,1\}//p' "$0" >&2
    exit 2
}
deb=$1 suite=${3:-bookworm}
# shellcheck source-path=SCRIPTDIR source=package/fresh-debian.sh
. "$(dirname "$0")/package/fresh-debian.sh"

fresh_debian "$2" "$suite" systemd man-db
cp "$deb" "$root/belfry.deb"

say "install"
with_packages apt-get install -y --no-install-recommends /belfry.deb 2>&1 | grep -A99 '^Setting up belfry'
inside systemd-analyze verify belfry-{node,executor,cron,archive,backup}.service belfry-{archive,backup}.timer
inside man belfry-schedule-create | grep -q '^SYNOPSIS' || fail "there is no manual page"

# Starts a unit: its command, user, folder and environment.
start() {
    local unit=$root/usr/lib/systemd/system/$1.service user folder command
    value() { sed -n "s/^$1=//p" "$unit" | tail -1; }
    user=$(value User) folder=$(value WorkingDirectory) command=$(value ExecStart)
    # shellcheck disable=SC2016 # the shell inside expands it
    service_inside setpriv --reuid "$user" --regid "$user" --init-groups --no-new-privs \
        sh -c 'cd "$1" && exec $2' sh "$folder" "$command" >"$root.$1.log" 2>&1
}
belfry() { inside belfry "$@"; }

say "a node and an executor under the users of the package"
echo '# edited' >>"$root/etc/belfry/node.toml"
start belfry-node
for _ in {1..100}; do
    belfry cluster status >/dev/null 2>&1 && break
    sleep 0.1
done
start belfry-executor
# shellcheck disable=SC2016 # the executor's shell expands it
belfry schedule create hello --every 1h --command 'echo "hello from $(id -un) in $(pwd)"'
belfry schedule trigger hello --wait --wait-timeout 1m | tee "$root.run"
grep -q 'hello from belfry-executor in /var/lib/belfry-executor' "$root.run" ||
    fail "the run says something else: see $root.belfry-node.log and $root.belfry-executor.log"

say "an export under the user of the package"
start belfry-archive
wait "${services[-1]}" || fail "the export has failed: see $root.belfry-archive.log"
unset 'services[-1]'
grep -q 'schedules/hello/runs/' "$root"/var/lib/belfry-archive/runs/*.jsonl || fail "the archive lacks the run"

say "a backup under the user of the node"
start belfry-backup
wait "${services[-1]}" || fail "the backup has failed: see $root.belfry-backup.log"
unset 'services[-1]'
belfry cluster snapshot verify /var/backups/belfry

enabled_timers() { find "$root/etc/systemd/system" -name 'belfry-*.timer'; }
[ -z "$(enabled_timers)" ] || fail "the installation has enabled a timer"
inside systemctl enable belfry-{archive,backup}.timer

say "an upgrade restarts nothing and keeps the configuration"
with_packages dpkg --install /belfry.deb
kill -0 "${services[@]}" || fail "a service has ended"
belfry cluster status
grep -q '^# edited' "$root/etc/belfry/node.toml" || fail "node.toml is not as it was"

say "remove, then purge: the data stays"
end_services
with_packages apt-get remove -y belfry 2>&1 | tail -2
[ ! -e "$root/usr/bin/belfry" ] || fail "the program is still there"
[ -z "$(enabled_timers)" ] || fail "a timer is still enabled"
[ -e "$root/etc/belfry/node.toml" ] || fail "a removal took node.toml"
with_packages apt-get purge -y belfry 2>&1 | tee "$root.purge"
[ ! -e "$root/etc/belfry/node.toml" ] || fail "a purge left node.toml"
[ -n "$(ls "$root/var/lib/belfry")" ] || fail "the data is gone"
grep -q '/var/lib/belfry is left' "$root.purge" || fail "the purge does not say where the data is"
grep -q '/var/lib/belfry-archive is left' "$root.purge" || fail "the purge does not say where the archive is"
grep -q '/var/backups/belfry is left' "$root.purge" || fail "the purge does not say where the snapshots are"

say "the package holds on $suite"
rm -rf "$root"*
