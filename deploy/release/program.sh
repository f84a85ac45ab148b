#!/usr/bin/env bash
# Builds the program of a release with profile-guided optimisation. Each stage leaves its result in target/guided.
#
#   deploy/release/program.sh STAGE...
#
#   tools        only finds or installs the tools, as all stages do
#   instrument   builds belfry-instrumented, which counts its branches and calls
#   train        runs that under load (train.py), and merges the counts into belfry.profdata
#   dynamic      builds belfry with that profile, and compares it with belfry-instrumented (compare.py)
#   static       builds and compares belfry-static, for the image; after `dynamic` it compiles only the last crate
set -euo pipefail
cd "$(dirname "$0")/../.."
# The oldest glibc that Rust supports. release.sh checks the wheel against it.
glibc=2.17
out=$PWD/target/guided
target=$(uname -m)-unknown-linux-gnu
# release.sh sets it. Another value would make cargo compile the C code again, and all crates above that.
unset SOURCE_DATE_EPOCH

fail() {
    echo "program.sh: $*" >&2
    exit 1
}

# Sets `profdata`. The format of the counts changes with the major version of LLVM.
find_profdata() {
    local major conda
    major=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    conda=$PWD/target/llvm-tools-$major
    for profdata in "$(rustc --print target-libdir)/../bin/llvm-profdata" llvm-profdata{"-$major",} "$conda/bin/llvm-profdata"; do
        if [[ $("$profdata" merge --version 2>/dev/null) = *"LLVM version $major."* ]]; then return; fi
    done
    profdata=$conda/bin/llvm-profdata
    if command -v micromamba >/dev/null && micromamba create -q -y -p "$conda" -c conda-forge "llvm-tools=$major" >/dev/null; then return; fi
    fail "llvm-profdata of LLVM $major is missing: run \`rustup component add llvm-tools\`, or install micromamba"
}

# Zig compiles the C code and links, because it has the symbols of an old glibc.
install_zig() {
    deploy/release/tools.sh
    PATH=$PWD/target/release-tools/bin:$PATH
    export CC=$PWD/target/release-tools/bin/cc-glibc-$glibc
    printf '#!/bin/sh\nexec cargo-zigbuild zig cc -- -target %s "$@"\n' "$(uname -m)-linux-gnu.$glibc" >"$CC"
    chmod +x "$CC"
}

# Builds the program $1. The last crate gets the flag $2, and all crates get the other flags.
#
# The profile names functions by their symbols. Cargo hashes its profile, the target and the features into those, but not
# these flags, so the builds must differ in nothing else. With --target, they share their build scripts and macros.
build() {
    local name=$1 link=$2 flags
    shift 2
    # Flags in the environment replace those of .cargo/config.toml.
    read -ra flags <<<"--cfg tokio_unstable ${RUSTFLAGS:-}"
    flags+=("$@")
    CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}") \
        cargo rustc --profile dist --target "$target" --locked -p belfry-cli --bin belfry -- "$link"
    install -D "${CARGO_TARGET_DIR:-target}/$target/dist/belfry" "$out/$name"
}

# Link-time optimisation comes after the counters are placed, so here it would only take time.
# Zig refuses the flag that links the profiler, and this program never leaves the machine.
instrument() {
    build belfry-instrumented -Clinker=cc "-Cprofile-generate=$out/counts" -Clto=off -Clinker-plugin-lto=no
}

train() {
    [ -x "$out/belfry-instrumented" ] || fail "there is no program to train: run the stage \`instrument\` first"
    rm -rf "$out/counts" "$out/belfry.profdata"
    python3 -B deploy/release/train.py "$out/belfry-instrumented"
    "$profdata" merge --output "$out/belfry.profdata" "$out"/counts/*.profraw
}

build_guided() {
    [ -s "$out/belfry.profdata" ] || fail "there is no profile: run the stage \`train\` first"
    build "$1" "$2" "-Cprofile-use=$out/belfry.profdata"
    python3 -B deploy/release/compare.py "$out/$1" "$out/belfry-instrumented"
}

stages="tools instrument train dynamic static"
for stage in "${@:-}"; do
    [[ " $stages " = *" $stage "* ]] || fail "name some of these stages: $stages"
done
find_profdata
install_zig
for stage; do
    echo "== program: $stage" >&2
    case $stage in
    instrument | train) "$stage" ;;
    dynamic) build_guided belfry "-Clinker=$CC" ;;
    static) build_guided belfry-static @deploy/image/static.args ;;
    esac
done
