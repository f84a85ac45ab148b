#!/usr/bin/env bash
# Makes target/hosts: a service with these recipes, their packages, and the SDK that ../check.sh has built.
set -euo pipefail
cd "$(dirname "$0")"
target=$(cd ../../.. && pwd)/target
export npm_config_update_notifier=false

fail() { echo "$1" >&2 && exit 2; }
[ -d "$target/typescript/build" ] || fail "run client/typescript/check.sh first"
! grep -q '"resolved"' package-lock.json || fail "package-lock.json names a registry: write it anew with the .npmrc beside it"

mkdir -p "$target/hosts"
find "$target/hosts" -mindepth 1 -maxdepth 1 ! -name node_modules ! -name installed -exec rm -rf {} +
cp -r ./*.{json,cjs,mts} next ../examples/handlers.mts "$target/typescript/build/examples/express.mjs" "$target/hosts"
cd "$target/hosts"
if ! cmp -s package-lock.json installed; then
    npm ci --silent --no-audit --no-fund --ignore-scripts
    cp package-lock.json installed
fi
# The SDK changes with each commit, so the lock file pins only its dependencies.
rm -rf node_modules/belfry-sdk
mkdir node_modules/belfry-sdk
cp -r ../typescript/{package.json,dist} node_modules/belfry-sdk
