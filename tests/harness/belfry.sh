#!/usr/bin/env bash
# Builds the programs of this checkout and prints the path of `belfry`, so that no script tests the program from before an edit.
# If BELFRY_BINARY names a program, it prints that and builds nothing.
set -euo pipefail
if [ -n "${BELFRY_BINARY:-}" ]; then
    realpath -e "$BELFRY_BINARY"
    exit
fi
# The SDKs' tests look for the other two beside `belfry`.
exec "$(dirname "$0")/program.sh" belfry belfry-conformance ask
