# shellcheck shell=bash
# A fresh Debian for package-test.sh and release-test.sh, which source this file. Needs root, debootstrap and iproute2.

say() { printf '\n== %s\n' "$*"; }
fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}
# What a command needs of the machine is mounted for that command only.
# shellcheck disable=SC2016 # the inner shell expands it
in_root='mount -t proc proc "$0/proc" && exec chroot "$0" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin TERM=dumb DEBIAN_FRONTEND=noninteractive "$@"'
with_packages() { unshare --mount sh -c "$in_root" "$root" "$@"; }
# A network of its own has every port free and reaches nobody.
inside() { ip netns exec "$network" sh -c "$in_root" "$root" "$@"; }

services=()
# Not by `inside`: $! would be a shell around it.
service_inside() {
    ip netns exec "$network" sh -c "$in_root" "$root" "$@" &
    services+=($!)
}
end_services() {
    [ ${#services[@]} -eq 0 ] || { kill "${services[@]}" && wait "${services[@]}"; } || true
    services=()
}

# Sets `root` to a new copy of Debian $2 with the packages that follow. The original stays in the folder $1 for the next time.
fresh_debian() {
    local fresh
    fresh=$(realpath -m "$1")/$2-$3
    if [ ! -e "$fresh.ready" ]; then
        say "a fresh Debian $2"
        root=$fresh
        rm -rf "$fresh" && mkdir -p "$fresh"
        { debootstrap --variant=minbase "$2" "$fresh" && with_packages apt-get install -y --no-install-recommends "${@:3}"; } >"$fresh.log" 2>&1 ||
            fail "Debian could not be installed: see $fresh.log"
        touch "$fresh.ready"
    fi
    root=$fresh.installed network=belfry-package-$$
    rm -rf "$root" && cp -a "$fresh" "$root"
    trap 'end_services; ip netns del "$network"' EXIT
    ip netns add "$network"
    ip -n "$network" link set lo up
}
