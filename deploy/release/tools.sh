#!/usr/bin/env bash
# Installs the tools of requirements.txt in target/release-tools, unless they are there.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=target/release-tools
pinned=$(cat deploy/release/requirements.txt client/python/requirements.txt)
[ "$(cat "$tools/installed" 2>/dev/null)" != "$pinned" ] || exit 0
python3 -m venv --clear "$tools"
"$tools/bin/pip" install -q --no-compile --disable-pip-version-check -r deploy/release/requirements.txt
echo "$pinned" >"$tools/installed"
