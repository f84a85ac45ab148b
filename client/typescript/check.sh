#!/usr/bin/env bash
# Checks the TypeScript SDK: types and lints, and its tests with real nodes and the conformance suite. Works on a copy
# below target/. BELFRY_BINARY may name another belfry, with belfry-conformance beside it.
#
#   check.sh               everything
#   check.sh build         compiles the package, its tests, and the examples of the last release
#   check.sh test          lints and tests that build
#   check.sh conformance   runs only the conformance suite with that build
set -euo pipefail
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)

fail() { printf '%s\n' "$@" >&2; exit 1; }
! grep -q '"resolved"' package-lock.json || fail "package-lock.json names a registry: write it anew with the .npmrc beside it"

# The copy lies as deep as this folder, so its paths to the .proto files are the same.
copy=$root/target/typescript
if [ "$*" != test ] && [ "$*" != conformance ]; then
    mkdir -p "$copy"
    find "$copy" -mindepth 1 -maxdepth 1 ! -name node_modules ! -name installed -exec rm -rf {} +
    cp -r ./*.{json,mjs,md} LICENSE examples src tests "$copy"
    cp -r hosts "$copy/recipes"
    cp "$root/tests/long/deploys/billing.mts" "$copy/recipes"
    "$root/tests/harness/releases/examples.sh" "$copy/tests/released" client/typescript/examples
    # The changelog's step.
    sed -i '/^const acceptLateSuccess/d; s/, acceptLateSuccess//' "$copy/tests/released/conformance.mts"
    cd "$copy"
    if ! cmp -s package-lock.json installed; then
        npm ci --silent --no-audit --no-fund --ignore-scripts
        cp package-lock.json installed
    fi
    npm run --silent build
    npx tsc -p tests
fi
[ "$*" != build ] || exit 0
cd "$copy"

BELFRY_BINARY=$("$root/tests/harness/belfry.sh")
export BELFRY_BINARY
# A test that hangs would keep the gate.
tests=(timeout --kill-after 10 600 node --test --test-concurrency=3 --test-reporter=spec)
[ "$*" != conformance ] || exec "${tests[@]}" build/tests/conformance.test.mjs

# A release builds from a copy of a few folders, which must have all files that generate.mjs reads. This npm runs only that step.
rm -rf stand-in && mkdir stand-in
cat >stand-in/npm <<'SH'
#!/usr/bin/env bash
if [ "$1" = ci ]; then ln -s "${0%/*}/../node_modules" .; else node generate.mjs && touch "${!#}/package.tgz"; fi
SH
chmod +x stand-in/npm
PATH=$PWD/stand-in:$PATH "$root/deploy/release.sh" --to stand-in/release npm >/dev/null

npx eslint . &
lints=$!
status=0
"${tests[@]}" build/tests/*.test.mjs || status=$?
wait "$lints"
[ "$status" -eq 0 ] || fail "the tests of the TypeScript SDK have failed"
echo "the TypeScript SDK: checked"
