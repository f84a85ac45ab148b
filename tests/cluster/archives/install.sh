#!/usr/bin/env bash
# Installs DuckDB below target/. It needs micromamba.
set -euo pipefail
tools=$(cd "$(dirname "$0")/../../.." && pwd)/target/archive-tools
pinned=duckdb-cli==1.5.1

[ "$(cat "$tools/installed" 2>/dev/null)" != "$pinned" ] || exit 0
rm -rf "$tools"
micromamba create -q -y -p "$tools" -c conda-forge "$pinned" >/dev/null
echo "$pinned" >"$tools/installed"
