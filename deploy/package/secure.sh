#!/bin/sh
# Gives a node that is alone a cluster key, its host's services their tokens, and root a login. Without them, the node serves only its
# own user and root. belfry-node.service does this for a new node.
#
#   /usr/lib/belfry/secure        secures a node that has run without a key, and restarts it and the host's executors
set -eu
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
key=/etc/belfry/cluster.key local=/etc/belfry/local
umask 077

fail() { echo "secure: $*" >&2 && exit 1; }
has() { printf '%s\n' "$config" | grep -q "^$1 "; }
value() { printf '%s\n' "$config" | sed -n "s/^$1 = \"\([^\"]*\)\".*/\1/p"; }
write() { cat >"$local/$1.new" && sync "$local/$1.new" && mv "$local/$1.new" "$local/$1"; }

# Fails unless the node is alone, and only its host needs it.
read_config() {
    config=$(belfry node --config /etc/belfry/node.toml --print-config)
    has 'join = \[\]' && has 'members = \[\]' && has 'insecure = false'
}

# The two steps run with the variables and in the folder of the node.
before_start() {
    read_config || return 0
    # The tokens of an emptied node are void. A node with data gets a key only if that folder asks for it.
    [ -n "$(ls -A "$(value data)" 2>/dev/null)" ] || { mkdir -p "$local" && rm -f "$local/executor.env"; }
    [ -d "$local" ] || return 0
    [ -z "$(value key_file)" ] || return 0
    [ -e "$key" ] || belfry key new "$key"
    chown belfry "$key"
    echo "BELFRY_SECURITY__KEY_FILE=$key" | write node.env
}

after_start() {
    [ -e "$local/node.env" ] && [ ! -e "$local/executor.env" ] && read_config || return 0
    address=$(value api | sed 's/^0\.0\.0\.0:/127.0.0.1:/; s/^\[::\]:/[::1]:/')
    call() { env -i PATH="$PATH" HOME=/root BELFRY_ENDPOINT="$address" belfry --timeout 60s "$@"; }
    token() { call --key-file "$key" account set "$@" >&2 && call --key-file "$key" account token "$1" --expires never; }
    # A login to another cluster stays.
    login=/root/.config/belfry/login.yaml
    if [ ! -e "$login" ] || grep -qF -- "$address" "$login"; then
        admin=$(token local-root --admin)
        echo "$admin" | call login
    fi
    archive=$(token local-archive --view '*')
    executor=$(token local-executors --execute default)
    echo "BELFRY_TOKEN=$archive" | write archive.env
    echo "BELFRY_TOKEN=$executor" | write executor.env
}

by_a_person() {
    [ "$(id -u)" -eq 0 ] || fail "run this as root"
    systemctl --quiet is-active belfry-node || fail "belfry-node does not run on this host"
    [ ! -e "$local/executor.env" ] || fail "this node has its key already. For new tokens, remove $local/executor.env and restart belfry-node"
    if grep -Eqs '^BELFRY_SECURITY__INSECURE=.?true' /etc/belfry/node.env; then
        fail "remove BELFRY_SECURITY__INSECURE from /etc/belfry/node.env, and run this again"
    fi
    if ! read_config || [ -n "$(value key_file)" ]; then
        fail 'this node has a key, other members or security.insecure: follow "Secure a running cluster" in the manual'
    fi
    # The executors end first, because the node would refuse their last results.
    running=$(for one in belfry-executor belfry-cron; do ! systemctl --quiet is-active $one || echo $one; done)
    trap 'for unit in $running; do systemctl start "$unit"; done' EXIT
    for unit in $running; do systemctl stop "$unit"; done
    mkdir -p "$local"
    systemctl restart belfry-node
    [ -e "$local/executor.env" ] || fail "the node has made no tokens: see journalctl -u belfry-node"
    echo "The node has the key $key, and root is logged in. For other users: belfry account set --help"
}

case ${1:-} in
'') by_a_person ;;
--before-start) before_start ;;
--after-start) after_start ;;
*) sed -n '2,5s/^# \{0,1\}//p' "$0" >&2 && exit 2 ;;
esac
