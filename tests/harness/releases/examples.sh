#!/usr/bin/env bash
# Takes examples of the last release from Git, for the tests that run them with today's SDKs.
#
#   tests/harness/releases/examples.sh TO FOLDER [FILE]...    writes the files below FOLDER of that release, or only these, into TO
set -euo pipefail
release=$(<"$(dirname "$0")/last")
root=$(dirname "$0")/../../..
to=${1:?usage: tests/harness/releases/examples.sh TO FOLDER [FILE]...}
git -C "$root" cat-file -e "$release^{commit}" || { echo "this clone has no commit $release: run \`git fetch --unshallow\`" >&2 && exit 1; }
mkdir -p "$to"
git -C "$root" archive "$release:$2" "${@:3}" | tar --extract --no-same-owner --directory "$to"
