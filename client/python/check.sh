#!/usr/bin/env bash
# Checks the Python SDK: formatting, lints and types, and then its tests, with the wheel installed and real nodes.
# Works below target/. BELFRY_BINARY may name another belfry.
#
#   client/python/check.sh                    everything
#   client/python/check.sh tools              ruff, mypy and pytest, which other suites use too
#   client/python/check.sh build              lints, types, and the wheel in an environment for the tests
#   client/python/check.sh test               the tests, with the wheel of the last `build`
#   client/python/check.sh conformance        only the conformance suite, with that wheel
set -euo pipefail
cd "$(dirname "$0")"
here=$PWD
root=$(cd ../.. && pwd)
work=$root/target/python-tools
pythons=$root/target/pythons
export PIP_DISABLE_PIP_VERSION_CHECK=1

fail() { printf '%s\n' "$@" >&2; exit 1; }
python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null ||
    fail "needed: Python 3.15 or newer, with venv"

# Makes the environment $1 with the packages of the list $2, unless it has them.
environment() {
    local wanted
    wanted=$(python3 -VV && cat requirements.txt "$2")
    [ "$(cat "$1/installed" 2>/dev/null)" != "$wanted" ] || return 0
    python3 -m venv --clear "$1"
    "$1/bin/pip" install -q --no-compile -r "$2"
    echo "$wanted" >"$1/installed"
}

# Runs pytest with these arguments. The tests start elsewhere: their programs would import the package from this folder.
tests() (
    BELFRY_BINARY=$("$root/tests/harness/belfry.sh")
    cd "$pythons"
    # The tests start many programs, and each would compile its imports again.
    unset PYTHONDONTWRITEBYTECODE
    export BELFRY_BINARY PYTHONPYCACHEPREFIX=$pythons/bytecode UWSGI=$pythons/tests/bin/uwsgi
    tests/bin/python -V
    timeout --kill-after 10 2400 tests/bin/pytest --durations=5 -c "$here/pyproject.toml" --rootdir "$here" "$@"
)

build() {
    local tools=$work/bin wheel
    # After a build that fails, no test may run with the former wheel.
    rm -rf "$work/wheel" "$work/unpacked" "$pythons"/tests/lib/*/site-packages/belfry
    environment "$work" requirements.txt
    "$tools/ruff" format --check --quiet . || fail "run ruff format in client/python"
    "$tools/ruff" check --quiet .
    "$tools/mypy" --cache-dir "$work/mypy" belfry

    # Not optimised: a release build takes minutes, and the code is the same. The SDK alone has other features
    # than the workspace, so it has a folder of its own, which tests/sdks/guest shares.
    "$tools/maturin" build --quiet --locked --profile dev --target-dir "$root/target/sdk" --out "$work/wheel"
    wheel=$(echo "$work"/wheel/belfry_sdk-*-abi3-*.whl)
    environment "$pythons/tests" requirements-test.txt
    "$pythons/tests/bin/pip" install -q --no-compile --force-reinstall "$wheel"

    # As users see it: the types come from the installed package, not from this folder.
    "$tools/mypy" --cache-dir "$work/mypy-users" --python-executable "$pythons/tests/bin/python" tests examples
    "$tools/pip" install -q --no-compile --target "$work/unpacked" "$wheel"
    PYTHONPATH=$work/unpacked MYPYPATH=$work/unpacked "$tools/stubtest" --concise belfry._belfry
}

[ $# -gt 0 ] || set -- build test
for part in "$@"; do
    case $part in
        tools) environment "$work" requirements.txt ;;
        build) build ;;
        test) tests "$here/tests" ;;
        conformance) tests "$here/tests/test_conformance.py" ;;
        *) fail "usage: client/python/check.sh [tools | build | test | conformance]" ;;
    esac
done
echo "the Python SDK: checked $*"
