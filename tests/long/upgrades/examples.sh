#!/usr/bin/env bash
# Builds the Rust examples of the last release with today's SDK, as a crate outside the workspace. Prints the folder of the programs.
set -euo pipefail
cd "$(dirname "$0")/../../.."
crate=target/released-examples
rm -rf "$crate"
tests/harness/releases/examples.sh "$crate/src/bin" client/sdk/examples
# The guest's program in the same build folder is named `service`, too.
for file in "$crate"/src/bin/*.rs; do mv "$file" "${file%/*}/released_${file##*/}"; done
# The changelog's step.
sed -i 's/\.own_namespace()//; s/\.accept_late_success()//' "$crate"/src/bin/*.rs
cp Cargo.lock "$crate"
cat >"$crate/Cargo.toml" <<'TOML'
[package]
name = "released-examples"
edition = "2024"

[workspace]

[dependencies]
anyhow = "1"
belfry-sdk.path = "../../client/sdk"
serde = { version = "1", features = ["derive"] }
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
tracing-subscriber = { version = "0.3", features = ["env-filter"] }

TOML
# With the build folder of the Python SDK and the workspace's profile, cargo reuses the crates that have the same features.
awk '/^\[/ { is_wanted = /^\[profile\.dev/ } is_wanted' Cargo.toml >>"$crate/Cargo.toml"
# Cargo sets these for a test. Build scripts watch them, so their crates would be compiled again.
unset "${!CARGO_PKG_@}" "${!CARGO_MANIFEST_@}"
cargo build --quiet --manifest-path "$crate/Cargo.toml" --target-dir target/sdk
realpath target/sdk/debug
