#!/usr/bin/env bash
# Installs tools for the tests of channels, below target/: Mailpit, Postfix's smtp-sink, and Microsoft's parser of Adaptive Cards.
set -euo pipefail
target=$(cd "$(dirname "$0")/../../.." && pwd)/target
[ -x "$target/mailpit/bin/mailpit" ] || micromamba create -q -y -p "$target/mailpit" -c conda-forge mailpit=1.30.1 >/dev/null

mkdir -p "$target/receivers"
cd "$target/receivers"
# The package is only unpacked: installing it would start a mail service.
if [ ! -x postfix/usr/sbin/smtp-sink ]; then
    apt-get download -qq postfix || { apt-get update -qq && apt-get download -qq postfix; }
    dpkg-deb -x postfix_*.deb postfix
    rm postfix_*.deb
fi
[ -e adaptivecards.js ] || tar -xzf "$(npm pack --silent adaptivecards@3.0.6)" --strip-components=2 package/dist/adaptivecards.js
