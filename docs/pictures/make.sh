#!/usr/bin/env bash
# Makes the pictures in this folder from `belfry dev --demo`, and prints the text that the README quotes.
# On Debian it needs: apt-get install chromium chromium-driver curl fonts-inter jq pngquant
#
#   docs/pictures/make.sh [PROGRAM]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
belfry=${1:-$here/../../target/debug/belfry}
hash chromedriver curl jq pngquant
work=$(mktemp -d)

# Each job gets a process group, so the browser ends with its driver.
set -m
"$belfry" dev --demo --api 127.0.0.1:0 --data "$work" </dev/null >"$work/log" 2>&1 &
dev=$!
chromedriver --port=0 </dev/null >"$work/driver" 2>&1 &
driver=$!
set +m
trap 'kill -- $dev -$driver || true; wait; rm -rf "$work"' EXIT

# Repeats a command until it succeeds, for up to three minutes.
await() {
    for _ in {1..180}; do
        if "$@"; then return; fi
        kill -0 $dev || break
        sleep 1
    done
    echo "never true: $*" >&2
    tail "$work/log" >&2
    exit 1
}

# Sends a call of WebDriver, and prints its value.
call() { curl --silent --show-error --fail --noproxy '*' --json "$2" "$session$1" | jq .value; }
devtools() { call /goog/cdp/execute "{\"cmd\": \"$1\", \"params\": $2}"; }
evaluate() { call /execute/sync "$(jq -n --arg script "return $1" '{$script, args: []}')"; }
shows() { [ "$(evaluate "document.body.innerText.includes('$1')")" = true ]; }
is_loaded() { ! shows 'Loading…'; }

# Takes a name, a width, a height, and the texts that the page must show first.
picture() {
    local screen="{\"width\": $2, \"height\": $3, \"deviceScaleFactor\": 1.5, \"mobile\": false}"
    devtools Emulation.setDeviceMetricsOverride "$screen" >/dev/null
    for text in "${@:4}"; do await shows "$text"; done
    await is_loaded
    devtools Page.captureScreenshot '{}' | jq -r .data | base64 -d | pngquant --nofs --speed 1 --strip - >"$work/$1.png"
}

await grep -q 'Ctrl-C stops' "$work/log"
await grep -q 'successfully on port' "$work/driver"
session=http://127.0.0.1:$(sed -n 's/.*successfully on port \([0-9]*\).*/\1/p' "$work/driver")/session
browser=$(jq -n --arg profile "$work/browser" '{capabilities: {alwaysMatch: {"goog:chromeOptions": {args: [
    "headless", "no-sandbox", "disable-gpu", "disable-background-networking", "hide-scrollbars", "user-data-dir=\($profile)"
]}}}}')
session+=/$(call '' "$browser" | jq -r .sessionId)
devtools Emulation.setTimezoneOverride '{"timezoneId": "UTC"}' >/dev/null
page=$(awk '$1 == "dashboard" { print $2 }' "$work/log")

call /url "{\"url\": \"$page/#/\"}" >/dev/null
picture now 1280 776 'MAIL_RELAY' 'Pool erp' 'Unknown' 'Expected end'
call /url "{\"url\": \"$page/#/namespaces/fin/schedules/post\"}" >/dev/null
picture schedule 1280 840 'Last success' 'revalue' 'turin' 'Repair…'
evaluate "document.querySelector('.concern .primary').click()" >/dev/null
picture repair 960 630 'Repair with'

mv "$work"/*.png "$here"
"$belfry" --endpoint "$(awk '$1 == "belfry" && $2 == "on" { sub(/:$/, "", $3); print $3 }' "$work/log")" \
    repair fin/post --reason 'the database is back' --yes --wait
