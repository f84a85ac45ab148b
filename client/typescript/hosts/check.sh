#!/usr/bin/env bash
# Tests the recipes that are too slow for the gate: NestJS, Next.js, pm2 and esbuild. Run ../check.sh first.
set -euo pipefail
cd "$(dirname "$0")"
./install.sh
cd ../../../target/hosts
../typescript/node_modules/.bin/tsc
# Without the second variable Next.js may ask a registry for the packages of other platforms.
NEXT_TELEMETRY_DISABLED=1 NEXT_IGNORE_INCORRECT_LOCKFILE=1 node_modules/.bin/next build next
timeout --kill-after 10 600 node --test --test-reporter=spec ../typescript/build/tests/slow-hosts.mjs
