#!/bin/sh
# Gives the user belfry-executor subordinate user and group ids, unless it has some. Without them podman cannot unpack an
# image whose files have several owners. systemd-sysusers gives none.
#
#   subordinate-ids [ROOT]     ROOT is the folder with the host's etc/: /
set -eu
user=belfry-executor root=${1:-}

for kind in uid gid; do
    file=$root/etc/sub$kind
    # A host without this file does not use subordinate ids.
    if [ ! -e "$file" ] || grep -q "^$user:" "$file"; then continue; fi
    # The least id and the size of a range are the defaults of useradd.
    range=$(awk -F: -v first=100000 '$2 + $3 > first { first = $2 + $3 } END { printf "%.0f-%.0f", first, first + 65535 }' "$file")
    usermod ${root:+--prefix "$root"} "--add-sub${kind}s" "$range" "$user"
done
