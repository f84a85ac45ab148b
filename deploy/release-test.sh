#!/usr/bin/env bash
# Tries a release as a newcomer does, on a fresh Debian with Python and Node.js but no Rust. Each SDK must run its first job
# against `belfry dev` within two minutes of the first command. Needs root, debootstrap, iproute2, micromamba, Debian's packages and npm's.
#
#   deploy/release-test.sh RELEASE FOLDER
#
#   RELEASE   the files of release.sh, with both wheels and the npm package
#   FOLDER    gets the Debian, 700 MB, which the next time starts from
set -euo pipefail
[ $# -eq 2 ] || {
    sed -n '2,8s/^# \{0,1\}//p' "$0" >&2
    exit 2
}
client=$(dirname "$0")/../client
# shellcheck source-path=SCRIPTDIR source=package/fresh-debian.sh
. "$(dirname "$0")/package/fresh-debian.sh"

(cd "$1" && sha256sum --check --quiet SHA256SUMS)
fresh_debian "$2" trixie ca-certificates
# Debian's Python and Node.js are older than the SDKs need.
micromamba create --quiet --yes --prefix "$root/languages" --relocate-prefix /languages -c conda-forge python=3.15 nodejs=26 >/dev/null
cp -r "$1" "$root/release"
# npm in there trusts the certificate authorities of this machine.
cp "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" "$root/authorities.pem"
inside sh -c '! command -v rustc' || fail "this Debian has Rust"

# Installs the program and, by the command $2, an SDK. Then starts the service $3, and runs the job that it has created.
first_job() {
    local home=/$1 begun=$SECONDS
    local shell=(env -C "$home" "HOME=$home" "PATH=$home/venv/bin:/languages/bin:/usr/bin" NODE_EXTRA_CA_CERTS=/authorities.pem sh -ec)
    say "$1"
    with_packages "${shell[@]}" "python3 -m venv venv; pip install --no-index --find-links /release belfry-cli; $2"
    service_inside "${shell[@]}" 'exec belfry dev --data data >dev.log 2>&1'
    service_inside "${shell[@]}" "exec $3 >service.log 2>&1"
    until inside "${shell[@]}" 'belfry schedule get invoice' >/dev/null 2>&1; do
        if ! kill -0 "${services[@]}" || ((SECONDS - begun > 120)); then fail "there is no schedule: see the logs in $root$home"; fi
        sleep 0.2
    done
    inside "${shell[@]}" 'belfry schedule trigger invoice --wait --wait-timeout 1m' | tee "$root$home/run"
    grep -q 'an invoice for customer 7' "$root$home/run" || fail "the run has other output: see the logs in $root$home"
    echo "$1: the first job has run after $((SECONDS - begun)) s"
    ((SECONDS - begun <= 120)) || fail "that is more than two minutes"
    end_services
}

install -D -t "$root/python" "$client/python/examples/shop.py"
first_job python 'pip install --no-index --find-links /release belfry-sdk' 'python shop.py'
install -D -t "$root/typescript" "$client/typescript/examples/shop.mts"
first_job typescript 'npm install --no-audit --no-fund /release/belfry-sdk-*.tgz zod' 'node shop.mts'
rm -rf "$root"
