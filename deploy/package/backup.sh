#!/bin/sh
# Saves a snapshot through the node of this host, with the address and the cluster key of that node's configuration.
#
#   /usr/lib/belfry/backup NODE.TOML ARGUMENT...     the arguments are those of `belfry cluster snapshot save`
set -eu
[ $# -ge 2 ] || {
    sed -n '2,4s/^# \{0,1\}//p' "$0" >&2
    exit 2
}
config=$(belfry node --config "$1" --print-config)
shift
# The text of the key $2 in the section $1.
value() { printf '%s\n' "$config" | sed -n "/^\[$1\]/,/^\[/s/^$2 = \"\([^\"]*\)\".*/\1/p"; }

address=$(value listen api) key=$(value security key_file)
case $address in
0.0.0.0:*) address=127.0.0.1:${address##*:} ;;
'[::]':*) address="[::1]:${address##*:}" ;;
esac
# Without the node's variables: BELFRY_DATA would make the command read the folder of the running node.
exec env -i PATH="$PATH" BELFRY_ENDPOINT="$address" ${key:+"BELFRY_KEY_FILE=$key"} belfry cluster snapshot save "$@"
