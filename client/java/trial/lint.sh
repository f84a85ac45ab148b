#!/usr/bin/env bash
# Checks the Python of this folder without running it. It uses the tools that client/python/check.sh has installed.
set -euo pipefail
cd "$(dirname "$0")"
tools=../../../target/python-tools
"$tools/bin/ruff" format --check --quiet --no-cache .
"$tools/bin/ruff" check --quiet --no-cache .
"$tools/bin/mypy" --strict --no-error-summary --cache-dir "$tools/mypy-trial" .
