#!/usr/bin/env bash
# Checks the packages for hosts without installing them: seconds, no root. It needs systemd-analyze, lintian and openssl.
# deploy/package-test.sh installs one.
#
#   deploy/package-check.sh [BINARY]     the program to pack; by default it is built
set -euo pipefail
binary=$(realpath "${1:-$("$(dirname "$0")/../tests/harness/belfry.sh")}")
cd "$(dirname "$0")"
work=$(mktemp -d)
node=''
stop_node() {
    [ -z "$node" ] || { kill -KILL "$node" && wait "$node"; } 2>/dev/null || true
    node=''
}
trap 'stop_node; rm -rf "$work"' EXIT

fail() {
    echo "package-check.sh: $*" >&2
    exit 1
}

./package.sh --binary "$binary" --fast --to "$work" >/dev/null
dpkg-deb --extract "$work"/*.deb "$work/tree"
dpkg-deb --control "$work"/*.deb "$work/control"
mkdir "$work/tarball"
tar -C "$work/tarball" --strip-components=1 -xzf "$work"/*.tar.gz
installed=$work/tree/usr/bin/belfry

# Both packages have the same files, but for the folder of zsh and lintian's exceptions.
files() { (cd "$1" && find . -type f ! -path '*/lintian/*' | sed 's/site-functions/vendor-completions/' | sort); }
diff <(files "$work/tree") <(files "$work/tarball") || fail "the .deb and the tarball differ"
(cd "$work/tree" && md5sum --quiet --check "$work/control/md5sums")
for file in share/bash-completion/completions/belfry share/zsh/vendor-completions/_belfry share/fish/vendor_completions.d/belfry.fish \
    share/man/man1/belfry.1.gz share/man/man1/belfry-schedule-create.1.gz share/doc/belfry/{copyright,glossary.md,CHANGELOG.md} \
    lib/sysusers.d/belfry.conf lib/systemd/system/belfry-{archive,backup}.timer share/man/man1/belfry-{archive-export,cluster-snapshot-save}.1.gz; do
    [ -s "$work/tree/usr/$file" ] || fail "the .deb lacks /usr/$file"
done
printf '%s\n' /etc/belfry/{archive.env,executor.env,node.toml} /etc/needrestart/conf.d/belfry.conf | cmp -s - "$work/control/conffiles" ||
    fail "the conffiles differ"

# The host does not stop the services by itself, nor start them too early.
has() { grep -Eq "^$2=(.* )?$3( |$)" "$work/tree/usr/lib/systemd/system/belfry-$1.service" || fail "belfry-$1.service lacks $2=$3"; }
for unit in executor cron; do
    has "$unit" OOMPolicy continue
    has "$unit" After remote-fs.target
    has "$unit" After nss-user-lookup.target
    has "$unit" EnvironmentFile -/etc/belfry/executor.env
    grep -q "disable --now .*belfry-$unit" "$work/control/prerm" || fail "a removal leaves belfry-$unit running"
done
has node After time-sync.target
has archive Type oneshot
has archive ProtectSystem strict
has archive EnvironmentFile -/etc/belfry/archive.env
# The export may write only to its state directory.
has archive StateDirectory belfry-archive
has archive ExecStart /var/lib/belfry-archive
has backup Type oneshot
has backup ProtectSystem strict
has backup ReadWritePaths /var/backups/belfry
grep -Eq '^d /var/backups/belfry +0700 belfry ' "$work/tree/usr/lib/tmpfiles.d/belfry.conf" || fail "the package makes no folder for snapshots"
grep -qx Persistent=true "$work/tree/usr/lib/systemd/system/belfry-backup.timer" || fail "a host that was off skips its backup"
# The backup reads the configuration as the node does.
for unit in node backup; do
    has "$unit" User belfry
    has "$unit" WorkingDirectory /var/lib/belfry
    has "$unit" EnvironmentFile -/etc/belfry/node.env
    has "$unit" ExecStart /etc/belfry/node.toml
done
[ -z "$(find "$work/tree" -name '*.wants')" ] || fail "the package enables a unit"
sed -n 's/^User=//p' "$work"/tree/usr/lib/systemd/system/*.service | while read -r user; do
    grep -q "^u $user " "$work/tree/usr/lib/sysusers.d/belfry.conf" || fail "the package does not make the user $user"
done
# needrestart evaluates its configuration as Perl, and restarts a unit unless a pattern that matches it says 0.
restarted=$(perl -e 'our %nrconf; defined do shift or die "$@$!"; my $rules = $nrconf{override_rc};
    print join " ", grep { my $unit = $_; !grep { $unit =~ /$_/ && !$rules->{$_} } keys %$rules } @ARGV' \
    "$work/tree/etc/needrestart/conf.d/belfry.conf" belfry-node.service belfry-executor.service belfry-cron.service other.service)
[ "$restarted" = other.service ] || fail "needrestart would restart: $restarted"

# The executor's user gets subordinate ids behind those of other users, and only once.
grep -q '^/usr/lib/belfry/subordinate-ids' "$work/control/postinst" || fail "postinst gives no subordinate ids"
host=$work/host
mkdir -p "$host/etc"
echo 'belfry-executor:x:999:999::/var/lib/belfry-executor:/usr/sbin/nologin' >"$host/etc/passwd"
printf 'ann:165536:65536\nbob:100000:65536\n' >"$host/etc/subuid"
: >"$host/etc/subgid"
for _ in first again; do "$work/tree/usr/lib/belfry/subordinate-ids" "$host"; done
given=$(grep -h belfry-executor "$host"/etc/sub{u,g}id || true)
[ "$given" = $'belfry-executor:231072:65536\nbelfry-executor:100000:65536' ] || fail "the subordinate ids are: $given"

# The root executor does not start without its users. systemd turns a ${NAME} that is not set into one empty word.
has cron AssertFileNotEmpty /etc/belfry/cron.env
unit=$work/tree/usr/lib/systemd/system/belfry-cron.service
# shellcheck disable=SC2016 # systemd expands them
grep -qF -- '--allow-namespace ${BELFRY_CRON_NAMESPACE} --allow-user ${BELFRY_CRON_USERS}' "$unit" || fail "belfry-cron.service allows too much"
status=0
env -i timeout 60 "$installed" executor --allow-namespace cron --allow-user '' 2>"$work/said" || status=$?
grep -q -- --allow-user "$work/said" || fail "an executor without users does not say so: $(cat "$work/said")"
has cron RestartPreventExitStatus "$status"

# The node takes its configuration as it comes, and with the # taken from the settings.
config=$work/tree/etc/belfry/node.toml
accepted() { env -i "$installed" node --config "$1" --print-config >"$work/printed" || fail "the node refuses $2"; }
accepted "$config" "node.toml as it comes"
sed -E 's/^#([a-z])/\1/' "$config" >"$work/three.toml"
accepted "$work/three.toml" "node.toml with all settings"
grep -q '^bootstrap = true' "$work/printed" || fail "node.toml has no setting behind its #"

# Reserve three ports until the end of this script closes perl's input: see tests/harness/rust/port.rs.
coproc perl -MIO::Socket::INET -le '
    my @all = map { IO::Socket::INET->new(Proto => "tcp", ReuseAddr => 1, LocalAddr => "127.0.0.1") } 1 .. 3;
    $| = 1; print join " ", map { $_->sockport } @all; <STDIN>'
read -ra ports <&"${COPROC[0]}"

# Runs the command of the backup's unit against a new node. $1 names the case, and standard input is added to node.toml.
backs_up() {
    local home=$work/$1 command as_node
    mkdir -p "$home/snapshots"
    cat "$config" - >"$home/node.toml"
    as_node=(env -i -C "$home" "PATH=${installed%/*}:/usr/bin:/bin" BELFRY_DATA=data BELFRY_LISTEN__WEB=
        "BELFRY_LISTEN__API=127.0.0.1:${ports[0]}" "BELFRY_LISTEN__PEER=127.0.0.1:${ports[1]}" "BELFRY_LISTEN__ADMIN=127.0.0.1:${ports[2]}")
    "${as_node[@]}" belfry node --config node.toml 2>"$home/log" &
    node=$!
    read -ra command < <(sed -n "s|/etc/belfry/||; s|/var/backups/belfry|snapshots|; s|^ExecStart=|$work/tree|p" \
        "$work/tree/usr/lib/systemd/system/belfry-backup.service")
    "${as_node[@]}" "${command[@]}" >"$home/said" 2>&1 || fail "the backup of a node $1 fails: $(cat "$home/said" "$home/log")"
    stop_node
    env -i "$installed" cluster snapshot verify "$home/snapshots" >/dev/null || fail "the backup of a node $1 has left no snapshot"
}
backs_up "as it comes" </dev/null
env -i "$installed" key new "$work/cluster key" >/dev/null 2>&1
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=belfry.example -addext subjectAltName=DNS:belfry.example \
    -keyout "$work/tls.key" -out "$work/tls.crt" 2>/dev/null
backs_up "with a key and a certificate" <<TOML
[security]
key_file = "$work/cluster key"
tls_dir = "$work"
TOML

sed -i "s|^ExecStart=belfry |ExecStart=$installed |; /^Exec/s|\([=+]\)/usr/lib/|\1$work/tree/usr/lib/|" "$work"/tree/usr/lib/systemd/system/*.service
systemd-analyze verify --man=no "$work"/tree/usr/lib/systemd/system/*
lintian --allow-root --fail-on error,warning "$work"/*.deb || fail "fix these findings, or explain them in package/lintian-overrides"
echo "packages: $(files "$work/tree" | wc -l) files, units and configuration are sound"
