#!/usr/bin/env bash
# Checks that a program that is linked like the image's loads no module of another image's nsswitch.conf (lookups.c),
# and that build.sh gives docker the files that the Dockerfile copies.
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

fail() { echo "image/check.sh: $*" >&2; exit 1; }
# The network of its own has no name server, and reaches nothing.
inside() { env -u HOME unshare --map-root-user --net --root "$root" "$@"; }
unshare --map-root-user --net true || fail "it needs namespaces"

# An image whose module crashes every process that loads it.
mkdir -p "$root/etc" "$root/usr/lib"
cc -shared -nostdlib -fPIC -x c -o "$root/usr/lib/libnss_crash.so.2" - <<<'__attribute__((constructor)) void crash(void) { __builtin_trap(); }'
printf '%s: crash files\n' passwd group hosts >"$root/etc/nsswitch.conf"
echo 'ann:x:0:0::/home/ann:/bin/sh' >"$root/etc/passwd"
echo '127.0.0.7 node-1' >"$root/etc/hosts"

cat >"$root/probe.rs" <<'RUST'
fn main() {
    match std::env::args().nth(1) {
        Some(host) => println!("{}", std::net::ToSocketAddrs::to_socket_addrs(&host).unwrap().next().unwrap()),
        None => println!("{}", std::env::home_dir().unwrap().display()),
    }
}
RUST
rustc -o "$root/restricted" "$root/probe.rs" @deploy/image/static.args
rustc -o "$root/plain" "$root/probe.rs" -Ctarget-feature=+crt-static

check() {
    local expected=$1
    shift
    if (ulimit -c 0 && inside /plain "$@"; exit) &>/dev/null; then fail "the module is not loaded without lookups.c, so this checks nothing"; fi
    [ "$(inside /restricted "$@")" = "$expected" ] || fail "the static program does not find $expected"
}
check /home/ann
check 127.0.0.7:7400 node-1:7400

mkdir "$root/bin"
cat >"$root/bin/docker" <<'SH'
#!/usr/bin/env bash
set -e
awk '$1 == "COPY" { print $(NF - 1) }' deploy/image/Dockerfile | (cd "${!#}" && xargs ls >/dev/null)
cmp "$SSL_CERT_FILE" "${!#}/etc/ssl/certs/ca-certificates.crt"
SH
chmod +x "$root/bin/docker"
build() { SSL_CERT_FILE=$1 PATH=$root/bin:$PATH deploy/image/build.sh belfry:check "$root/restricted"; }
echo '-----BEGIN CERTIFICATE-----' >"$root/authorities"
build "$root/authorities" 2>"$root/said" || fail "build.sh leaves a file out: $(cat "$root/said")"
if build /dev/null 2>/dev/null; then fail "build.sh makes an image without certificate authorities"; fi
