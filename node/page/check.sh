#!/usr/bin/env bash
# Checks the dashboard without a browser: its lints and its types. Works on a copy below target/, because the build of
# the node looks for changes in this folder. With --install it only installs the tools: the tests in a browser use axe-core.
set -euo pipefail
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
copy=$root/target/page-tools
mkdir -p "$copy"
find "$copy" -maxdepth 1 -type f ! -name installed -delete
cp ./* ../../tests/hosts/provider/provider.mjs "$copy"
# The body of a function: only CommonJS may return at its top level.
cp ../../tests/hosts/page/breaches.js "$copy/breaches.cjs"
cd "$copy"
if ! cmp -s package-lock.json installed; then
    npm ci --silent --no-audit --no-fund
    cp package-lock.json installed
fi
[ "$*" != --install ] || exit 0
node generate.mjs "$root/proto/proto" >contract.d.ts
npm run --silent check
echo "the dashboard: checked"
