#!/usr/bin/env bash
# Builds programs of this checkout and prints the path of the first. They share all compiled crates with `cargo test --workspace`.
#
#   tests/harness/program.sh NAME...
set -euo pipefail
cd "$(dirname "$0")/../.."
first=${1:?usage: tests/harness/program.sh NAME...}
cargo build --quiet --locked --workspace --profile test "${@/#/--bin=}"
realpath -e "${CARGO_TARGET_DIR:-target}/debug/$first"
