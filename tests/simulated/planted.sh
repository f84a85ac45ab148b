#!/usr/bin/env bash
# Builds a program from a copy of the work tree with all planted bugs, and prints its path. BELFRY_PLANTED switches one bug on.
#
#   tests/simulated/planted.sh sim|lives
set -euo pipefail
cd "$(dirname "$0")/../.."
name=${1:?usage: tests/simulated/planted.sh sim|lives}
work=$PWD/target/planted
mkdir -p "$work/tree"
exec 9>"$work/lock" && flock 9

cp -p "$(git rev-parse --git-path index)" "$work/wanted.index"
tree=$(
    export GIT_INDEX_FILE=$work/wanted.index
    # The copy inherits cargo's configuration from the folders above it.
    git add --all && git rm --quiet --cached --force -r .cargo &&
        cat tests/simulated/{sim,lives}/mutations/*.patch | git apply --cached && git write-tree
)
# Git writes only the files that differ from the last copy, so cargo compiles no more than it must.
GIT_INDEX_FILE=$work/tree.index git --work-tree "$work/tree" read-tree --reset -u "$tree"
# In the usual build folder, cargo would take the crates of the copy for those of the work tree.
CARGO_INCREMENTAL=0 CARGO_TARGET_DIR=$work "$work/tree/tests/harness/program.sh" "$name"
