#!/usr/bin/env bash
# Makes the picture in this folder from `belfry dev --demo`, and prints the text that the README quotes. Needs Chromium.
#
#   docs/pictures/make.sh [PROGRAM]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
belfry=${1:-$here/../../target/debug/belfry}
work=$(mktemp -d)
"$belfry" dev --demo --api 127.0.0.1:0 --data "$work" >"$work/log" 2>&1 &
dev=$!
trap 'kill $dev; wait; rm -rf "$work"' EXIT

# The fifth failure in a row comes after two minutes. The other troubles are there by then.
until [ "$(grep -c 'invoice-mail.*FAILED' "$work/log")" -ge 5 ]; do kill -0 $dev && sleep 1; done
page=$(awk '$1 == "page" { print $2 }' "$work/log")
# Chromium sometimes takes the picture before the page has its data. Such a file is small.
for _ in 1 2 3 4 5; do
    chromium --headless --no-sandbox --disable-background-networking --hide-scrollbars --user-data-dir="$work/browser" \
        --virtual-time-budget=2000 --timeout=20000 --window-size=1100,750 --screenshot="$work/now.png" "$page" 2>/dev/null
    [ "$(wc -c <"$work/now.png")" -lt 40000 ] || break
done
[ "$(wc -c <"$work/now.png")" -ge 40000 ] || { echo "the page stayed empty" >&2 && exit 1; }
mv "$work/now.png" "$here"
"$belfry" --endpoint "$(awk '$1 == "belfry" && $2 == "on" { sub(/:$/, "", $3); print $3 }' "$work/log")" why billing/payout
