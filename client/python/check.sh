#!/usr/bin/env bash
# Checks the Python SDK: formatting, lints and types, and then its tests, with the wheel installed and real nodes.
# The tests run on the oldest and the newest CPython of pyproject.toml. micromamba installs one that is not on the PATH.
# Works below target/. The tests need a built belfry: `cargo build`, or BELFRY_BINARY.
set -euo pipefail
cd "$(dirname "$0")"
here=$PWD
root=$(cd ../.. && pwd)
work=$root/target/python-tools
pythons=$root/target/pythons
export BELFRY_BINARY=${BELFRY_BINARY:-$root/target/debug/belfry} PIP_DISABLE_PIP_VERSION_CHECK=1

fail() { printf '%s\n' "$@" >&2; exit 1; }
[ -x "$BELFRY_BINARY" ] || fail "there is no $BELFRY_BINARY: build it by cargo build, or set BELFRY_BINARY"
python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 10))' 2>/dev/null ||
    fail "needed: Python 3.10 or newer, with venv"

# Makes the environment $2 with the Python $1 and the packages of the list $3, unless it has them.
environment() {
    local wanted
    wanted=$("$1" -VV && cat requirements.txt "$3")
    [ "$(cat "$2/installed" 2>/dev/null)" != "$wanted" ] || return 0
    "$1" -m venv --clear "$2"
    "$2/bin/pip" install -q --no-compile -r "$3"
    echo "$wanted" >"$2/installed"
}

# Prints the program of CPython $1. Outside the gate, the Python at hand stands in for one that cannot be had.
cpython() {
    local own=$pythons/$1 program
    for program in "$own/bin/python" "python$1"; do
        if "$program" -c 'import ensurepip' 2>/dev/null; then echo "$program" && return; fi
    done
    rm -rf "$own"
    if micromamba create --quiet --yes --root-prefix "$pythons/mamba" --prefix "$own" -c conda-forge "python=$1" >/dev/null; then
        echo "$own/bin/python" && return
    fi
    echo "NOT RUN: the tests on CPython $1: they need python$1 on the PATH, or micromamba" >&2
    [ "${BELFRY_TEST_NEEDS:-}" != required ] || exit 1
    echo python3
}

# Runs the tests on CPython $1. They start elsewhere: their programs would import the package from this folder.
tests() (
    bin=$pythons/tests-$1/bin status=0
    cd "$pythons"
    # The tests start many programs, and each would compile its imports again.
    unset PYTHONDONTWRITEBYTECODE
    export PYTHONPYCACHEPREFIX=$pythons/bytecode
    # A test that hangs would keep the gate. Beside the gate's other steps, two processors need over 15 minutes.
    timeout --kill-after 10 2400 "$bin/pytest" --durations=5 \
        -c "$here/pyproject.toml" --rootdir "$here" "$here/tests" "${@:2}" >"$1.log" 2>&1 || status=$?
    printf '%s\n%s\n' "$("$bin/python" -V)" "$(cat "$1.log")"
    exit "$status"
)

environment python3 "$work" requirements.txt
tools=$work/bin
"$tools/ruff" format --check --quiet . || fail "run ruff format in client/python"
"$tools/ruff" check --quiet .
"$tools/mypy" --cache-dir "$work/mypy" belfry

# The profile of the other tests: a release build takes minutes, and the code is the same.
rm -rf "$work/wheel" "$work/unpacked"
"$tools/maturin" build --quiet --locked --profile dev --out "$work/wheel"
wheel=$(echo "$work"/wheel/belfry_sdk-*-abi3-*.whl)

versions=$(sed -n 's/.*"Programming Language :: Python :: \(3\.[0-9]*\)".*/\1/p' pyproject.toml | sort -V)
oldest=$(head -1 <<<"$versions")
newest=$(tail -1 <<<"$versions")
for version in "$oldest" "$newest"; do
    python=$(cpython "$version")
    environment "$python" "$pythons/tests-$version" requirements-test.txt
    "$pythons/tests-$version/bin/pip" install -q --no-compile --force-reinstall "$wheel"
done

# As users see it: the types come from the installed package, not from this folder.
"$tools/mypy" --cache-dir "$work/mypy-users" --python-executable "$pythons/tests-$oldest/bin/python" tests examples
"$tools/pip" install -q --no-compile --target "$work/unpacked" "$wheel"
PYTHONPATH=$work/unpacked MYPYPATH=$work/unpacked "$tools/stubtest" --concise belfry._belfry

tests "$oldest" --ignore "$here/tests/test_services.py" &
beside=$!
failed=()
tests "$newest" || failed+=("$newest")
wait "$beside" || failed+=("$oldest")
[ ${#failed[@]} -eq 0 ] || fail "the tests have failed on CPython ${failed[*]}"
echo "the Python SDK: checked"
