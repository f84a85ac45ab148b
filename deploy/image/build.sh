#!/usr/bin/env bash
# Builds the container image, which holds one static binary and certificate authorities.
#   deploy/image/build.sh registry.example/belfry:0.5.0           compiles the binary first
#   deploy/image/build.sh registry.example/belfry:0.5.0 FILE      takes a static binary that is there
# Its own build is not profile-guided. That of `deploy/release.sh image` is.
# CARGO_BUILD_TARGET=aarch64-unknown-linux-gnu compiles for another machine, where a linker for it is installed.
# SSL_CERT_FILE names the certificate authorities, in PEM. The default is those of this machine.
# DOCKER=podman builds with podman.
set -euo pipefail

fail() { printf '%s\n' "$*" >&2; exit 1; }
case $# in 1 | 2) ;; *) fail "usage: deploy/image/build.sh IMAGE:TAG [FILE]" ;; esac
image=$1
binary=${2:+$(realpath -e "$2")}
authorities=${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}
[ -n "${SSL_CERT_FILE:-}" ] || [ -e "$authorities" ] || authorities=/etc/pki/tls/certs/ca-bundle.crt
grep -qs 'BEGIN CERTIFICATE' "$authorities" || fail "$authorities has no certificates: install ca-certificates, or set SSL_CERT_FILE"
authorities=$(realpath "$authorities")
cd "$(dirname "$0")/../.."

if [ -z "$binary" ]; then
    export CARGO_BUILD_TARGET=${CARGO_BUILD_TARGET:-$(rustc -vV | sed -n 's/^host: //p')}
    # static.args links glibc statically, and with lookups.c. A program for musl is static, and loads no modules.
    case $CARGO_BUILD_TARGET in *-musl) static=() ;; *) static=(@deploy/image/static.args) ;; esac
    cargo rustc --profile dist --locked -p belfry-cli --bin belfry -- "${static[@]}"
    binary=${CARGO_TARGET_DIR:-target}/$CARGO_BUILD_TARGET/dist/belfry
fi
if readelf --program-headers "$binary" | grep -q INTERP; then
    fail "$binary needs shared libraries, and the image has none: build it with \`cargo rustc -p belfry-cli --bin belfry -- @deploy/image/static.args\`"
fi
if grep -qF /etc/nsswitch.conf "$binary" && ! grep -qF belfry_restrict_lookups "$binary"; then
    echo "warning: $binary has a static glibc without deploy/image/lookups.c, or is stripped: without it, it can crash in other images" >&2
fi
case $(readelf --file-header "$binary" | sed -n 's/^ *Machine: *//p') in
    *X86-64) platform=linux/amd64 ;;
    AArch64) platform=linux/arm64 ;;
    *) fail "$binary is for a machine that no image is built for: x86-64 and AArch64 are" ;;
esac

context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
mkdir "$context/data"
install -D -m 644 "$authorities" "$context/etc/ssl/certs/ca-certificates.crt"
# 25 MB instead of 135. A cross compiler has its own strip.
"${STRIP:-strip}" -o "$context/belfry" "$binary"
"${DOCKER:-docker}" build --platform "$platform" --tag "$image" --file deploy/image/Dockerfile \
    --build-arg VERSION="$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)" \
    --build-arg REVISION="$(git rev-parse HEAD 2>/dev/null)" "$context"
