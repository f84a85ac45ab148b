#!/usr/bin/env bash
# Checks the Rust SDK as a service gets it: packages its crates, builds service.rs from the packages outside the workspace, and
# runs it against a node with a key. It needs `ss`.
#
# crates.txt lists every crate that the SDK brings, with the features that it switches on. Cargo gives these features to all
# other users of the crate in a service, so a new one must only add items and change no behaviour. BLESS=1 writes the list anew.
set -euo pipefail
export LC_ALL=C
here=$(cd "$(dirname "$0")" && pwd)
root=${here%/tests/sdks/guest}
belfry=$("$root/tests/harness/belfry.sh")
work=$(mktemp -d)
node=
trap '[ -z "$node" ] || kill -KILL "$node"; rm -rf "$work"' EXIT

fail() { printf '%s\n' "$@" >&2; exit 1; }

# Packages, as a release has them.
cd "$root"
cargo fetch --quiet --locked
export CARGO_NET_OFFLINE=true
crates=(belfry-{proto,schedule,sdk,text,timing,trust})
deploy/release.sh --to "$work/package" crates >/dev/null
published=("$work"/package/*.crate)
[ "${#published[@]}" = "${#crates[@]}" ] || fail "${#published[@]} crates can be published, and only these should: ${crates[*]}"
cp "$here"/{Cargo.toml,service.rs} Cargo.lock "$work"
cd "$work"
printf '\n[patch.crates-io]\n' >>Cargo.toml
for crate in "${crates[@]}"; do
    mkdir "$crate"
    tar --extract --touch --strip-components 1 --directory "$crate" --file "package/$crate"-*.crate
    for file in README.md LICENSE; do [ -s "$crate/$file" ] || fail "the package of $crate has no $file"; done
    echo "$crate.path = \"$crate\"" >>Cargo.toml
done
if grep -rl '^package belfry\.internal' "${crates[@]}"; then fail "these files of the packages are the contract between nodes"; fi

# The tree, for one platform so that the list is equal on all machines.
cargo tree --quiet --package belfry-sdk --target x86_64-unknown-linux-gnu --edges normal,build --prefix none --format '{p} {f}' |
    sed -E 's/ v[0-9][^ ]*//; s/ \([^)]*\)//g; s/ $//' | sort -u >crates.txt
if grep -E '^(axum|matchit)\b|^(hyper|hyper-util|tonic) .*\b(server|router)\b|^tokio .*\b(fs|process|rt-multi-thread)\b' crates.txt; then
    fail "the SDK brings the lines above, which a client does not need"
fi
if [ -n "${BLESS:-}" ]; then cp crates.txt "$here"; fi
diff "$here/crates.txt" crates.txt || fail "the SDK brings other crates or features than before: read the header of $0"

# With the build folder of the Python SDK and the workspace's profile and flags, cargo reuses the crates that have the same features.
awk '/^\[/ { is_wanted = /^\[profile\.dev/ } is_wanted' "$root/Cargo.toml" >>Cargo.toml
(cd "$root" && cargo build --quiet --manifest-path "$work/Cargo.toml" --target-dir target/sdk)

umask 077
"$belfry" key new key 2>/dev/null
"$belfry" node --data data --set security.key_file=key --set cluster.bootstrap=true --set listen.web= \
    --set listen.api=127.0.0.1:0 --set listen.peer=127.0.0.2:0 --set listen.admin=127.0.0.2:0 2>node.log &
node=$!
disown
deadline=$((SECONDS + 120))
until grep -qs 'node runs' node.log; do
    kill -0 "$node" || { node= && fail "$(cat node.log)"; }
    [ "$SECONDS" -lt "$deadline" ] || fail "the node does not start:" "$(cat node.log)"
    sleep 0.1
done
BELFRY_ENDPOINT=$(ss --no-header --listening --tcp --numeric --processes src 127.0.0.1 | awk "/pid=$node,/ { print \$4 }")
export BELFRY_ENDPOINT=${BELFRY_ENDPOINT:?the node does not listen}
"$belfry" --timeout 2m --key-file key account set service --edit default --execute default >/dev/null
"$belfry" --timeout 2m --key-file key account token service >service.token
BELFRY_TOKEN_FILE=service.token timeout 300 "$root/target/sdk/debug/service"
echo "the Rust SDK: packaged, built and run as a guest"
