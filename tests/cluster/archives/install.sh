#!/usr/bin/env bash
# Installs DuckDB below target/.
set -euo pipefail
tools=$(cd "$(dirname "$0")/../../.." && pwd)/target/archive-tools
pinned=duckdb-cli==2.0.1

[ "$(cat "$tools/installed" 2>/dev/null)" != "$pinned" ] || exit 0
python3 -m venv --clear "$tools"
"$tools/bin/pip" install -q --no-compile --disable-pip-version-check "$pinned"
echo "$pinned" >"$tools/installed"
