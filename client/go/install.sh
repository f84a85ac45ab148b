#!/usr/bin/env bash
# Prints the folder of a Go that is new enough for go.mod: the one on the PATH, or else one from conda-forge below target/.
set -euo pipefail
cd "$(dirname "$0")"
wanted=$(sed -n 's/^go \([0-9]*\.[0-9]*\).*/\1/p' go.mod)
own=$(cd ../.. && pwd)/target/go-$wanted

# An older Go cannot read go.mod, so it is asked elsewhere.
found=$(cd / && GOTOOLCHAIN=local go env GOVERSION 2>/dev/null) || found=go0
if printf 'go%s\n%s\n' "$wanted" "$found" | sort --check=quiet --version-sort; then
    dirname "$(command -v go)"
    exit
fi
if [ ! -x "$own/bin/go" ]; then
    command -v micromamba >/dev/null || { echo "install Go $wanted or micromamba, and put it on the PATH" >&2 && exit 1; }
    micromamba create --yes --quiet --prefix "$own" --channel conda-forge "go-nocgo=$wanted" >&2
fi
echo "$own/bin"
