#!/usr/bin/env bash
# Checks the Python SDK: formatting, lints and types, and then its tests, with the wheel installed and real nodes.
# The tests run on the oldest and the newest CPython of pyproject.toml. micromamba installs one that is not on the PATH.
# Works below target/. BELFRY_BINARY may name another belfry.
#
#   client/python/check.sh                    everything
#   client/python/check.sh tools              ruff, mypy and pytest, which other suites use too
#   client/python/check.sh build              lints, types, and the wheel in an environment for each CPython
#   client/python/check.sh oldest | newest    the tests on one CPython, with the wheel of the last `build`
#   client/python/check.sh conformance        only the conformance suite, with that wheel
set -euo pipefail
cd "$(dirname "$0")"
here=$PWD
root=$(cd ../.. && pwd)
work=$root/target/python-tools
pythons=$root/target/pythons
export PIP_DISABLE_PIP_VERSION_CHECK=1

fail() { printf '%s\n' "$@" >&2; exit 1; }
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

# Prints the program of CPython $1.
cpython() {
    local own=$pythons/$1 program
    for program in "$own/bin/python" "python$1"; do
        if "$program" -c 'import ensurepip' 2>/dev/null; then echo "$program" && return; fi
    done
    rm -rf "$own"
    micromamba create --quiet --yes --root-prefix "$pythons/mamba" --prefix "$own" -c conda-forge "python=$1" >/dev/null ||
        fail "the tests on CPython $1 need python$1 on the PATH, or micromamba"
    echo "$own/bin/python"
}

# Runs pytest on CPython $1, with the other arguments. The tests start elsewhere: their programs would import the package from this folder.
tests() (
    BELFRY_BINARY=$("$root/tests/harness/belfry.sh")
    cd "$pythons"
    # The tests start many programs, and each would compile its imports again.
    unset PYTHONDONTWRITEBYTECODE
    export BELFRY_BINARY PYTHONPYCACHEPREFIX=$pythons/bytecode UWSGI=$pythons/uwsgi/bin/uwsgi
    "tests-$1/bin/python" -V
    timeout --kill-after 10 2400 "tests-$1/bin/pytest" --durations=5 -c "$here/pyproject.toml" --rootdir "$here" "${@:2}"
)

build() {
    local tools=$work/bin wheel version python
    python3 -c 'import os, sys, sysconfig; sys.exit(not os.path.exists(sysconfig.get_path("include") + "/Python.h"))' ||
        fail "needed to build uWSGI: the headers of python3, which Debian has in python3-dev"
    # After a build that fails, no test may run with the former wheel.
    rm -rf "$work/wheel" "$work/unpacked" "$pythons"/tests-*/lib/*/site-packages/belfry
    environment python3 "$work" requirements.txt
    "$tools/ruff" format --check --quiet . || fail "run ruff format in client/python"
    "$tools/ruff" check --quiet .
    "$tools/mypy" --cache-dir "$work/mypy" belfry

    # Not optimised: a release build takes minutes, and the code is the same. The SDK alone has other features
    # than the workspace, so it has a folder of its own, which tests/sdks/guest shares.
    "$tools/maturin" build --quiet --locked --profile dev --target-dir "$root/target/sdk" --out "$work/wheel"
    wheel=$(echo "$work"/wheel/belfry_sdk-*-abi3-*.whl)
    for version in "$oldest" "$newest"; do
        python=$(cpython "$version")
        environment "$python" "$pythons/tests-$version" requirements-test.txt
        "$pythons/tests-$version/bin/pip" install -q --no-compile --force-reinstall "$wheel"
    done
    environment python3 "$pythons/uwsgi" requirements-uwsgi.txt

    # As users see it: the types come from the installed package, not from this folder.
    "$tools/mypy" --cache-dir "$work/mypy-users" --python-executable "$pythons/tests-$oldest/bin/python" tests examples
    "$tools/pip" install -q --no-compile --target "$work/unpacked" "$wheel"
    PYTHONPATH=$work/unpacked MYPYPATH=$work/unpacked "$tools/stubtest" --concise belfry._belfry
}

versions=$(sed -n 's/.*"Programming Language :: Python :: \(3\.[0-9]*\)".*/\1/p' pyproject.toml | sort -V)
oldest=$(head -1 <<<"$versions")
newest=$(tail -1 <<<"$versions")
[ $# -gt 0 ] || set -- build newest oldest
for part in "$@"; do
    case $part in
        tools) environment python3 "$work" requirements.txt ;;
        build) build ;;
        newest) tests "$newest" "$here/tests" ;;
        oldest) tests "$oldest" "$here/tests" --ignore="$here"/tests/test_{services,late_annotations,uwsgi}.py ;;
        conformance) tests "$newest" "$here/tests/test_conformance.py" ;;
        *) fail "usage: client/python/check.sh [tools | build | oldest | newest | conformance]" ;;
    esac
done
echo "the Python SDK: checked $*"
