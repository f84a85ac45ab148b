#!/usr/bin/env bash
# Checks this folder without compiling. It uses the tools that client/python/check.sh has installed.
set -euo pipefail
cd "$(dirname "$0")"
tools=$(realpath ../../target/python-tools)
"$tools/bin/ruff" format --check --quiet --no-cache .
"$tools/bin/ruff" check --quiet --no-cache .
"$tools/bin/mypy" --strict --no-error-summary --cache-dir "$tools/mypy-release" .
"$tools/bin/python" -B -m pytest -q -p no:cacheprovider test_*.py

# With an llvm-profdata of another version and none to install, a release ends before it begins its first part.
bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
fake() { printf '#!/bin/sh\n%s\n' "$2" >"$bin/$1" && chmod +x "$bin/$1"; }
fake rustc 'echo "LLVM version: 2.1.0"'
fake llvm-profdata 'echo "LLVM version 22.1.0"'
fake micromamba false
fake cargo false
if said=$(PATH=$bin:$PATH ../release.sh crates packages 2>&1) || [[ $said != "program.sh: llvm-profdata of LLVM 2 is missing"* ]]; then
    echo "release.sh does not ask for llvm-profdata first: $said" >&2
    exit 1
fi
