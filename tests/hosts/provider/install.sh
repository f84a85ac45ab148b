#!/usr/bin/env bash
# Installs the OpenID provider for the tests of single sign-on, below target/.
set -euo pipefail
cd "$(dirname "$0")"
copy=$(cd ../../.. && pwd)/target/provider
mkdir -p "$copy"
cp package.json package-lock.json "$copy"
cd "$copy"
if ! cmp -s package-lock.json installed; then
    npm ci --silent --no-audit --no-fund --ignore-scripts
    cp package-lock.json installed
fi
