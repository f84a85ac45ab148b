#!/usr/bin/env bash
# Checks the Python SDK: formatting, lints and types, and then its tests, with the wheel installed in a clean
# environment and a real node. Works below target/. The tests need a built belfry: `cargo build`, or BELFRY_BINARY.
set -euo pipefail
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
work=$root/target/python-tools
export BELFRY_BINARY=${BELFRY_BINARY:-$root/target/debug/belfry} PIP_DISABLE_PIP_VERSION_CHECK=1

fail() { printf '%s\n' "$@" >&2; exit 1; }
[ -x "$BELFRY_BINARY" ] || fail "there is no $BELFRY_BINARY: build it by cargo build, or set BELFRY_BINARY"
python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 10))' 2>/dev/null ||
    fail "needed: Python 3.10 or newer, with venv"

# Installs pinned packages once, until the list changes.
if ! cmp -s requirements.txt "$work/installed"; then
    rm -rf "$work"
    python3 -m venv "$work"
    "$work/bin/pip" install -q --no-compile -r requirements.txt
    cp requirements.txt "$work/installed"
fi
tools=$work/bin

"$tools/ruff" format --check --quiet . || fail "run ruff format in client/python"
"$tools/ruff" check --quiet .
"$tools/mypy" --cache-dir "$work/mypy" belfry

# The profile of the other tests: a release build takes minutes, and the code is the same.
rm -rf "$work/wheel" "$work/clean"
"$tools/maturin" build --quiet --locked --profile dev --out "$work/wheel"
python3 -m venv "$work/clean"
"$work/clean/bin/pip" install -q --no-compile "$work"/wheel/belfry_sdk-*-abi3-*.whl "$(grep ^pytest== requirements.txt)"

# As users see it: the types come from the installed package, not from this folder.
"$tools/mypy" --cache-dir "$work/mypy-users" --python-executable "$work/clean/bin/python" tests examples
packages=$("$work/clean/bin/python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))')
PYTHONPATH=$packages MYPYPATH=$packages "$tools/stubtest" --concise belfry._belfry
# A test that hangs would keep the gate.
# It starts elsewhere: the programs of tests would import the package from this folder.
here=$PWD
(cd "$work" && timeout --kill-after 10 600 "$work/clean/bin/pytest" -c "$here/pyproject.toml" --rootdir "$here" "$here/tests")
echo "the Python SDK: checked"
