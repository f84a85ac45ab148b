#!/usr/bin/env bash
# Checks the Python of this folder without running it. It uses what client/python/check.sh has installed.
set -euo pipefail
cd "$(dirname "$0")"
tools=../../../target/python-tools
environments=(../../../target/pythons/tests-*/bin/python)
"$tools/bin/ruff" format --check --quiet --no-cache .
"$tools/bin/ruff" check --quiet --no-cache .
MYPYPATH=../../../client/python/tests "$tools/bin/mypy" --no-error-summary --cache-dir "$tools/mypy-rollout" \
    --config-file ../../../client/python/pyproject.toml --python-executable "${environments[0]}" .
