# shellcheck shell=bash disable=SC2154
# Runs the steps of .ci/run, and ends it with their times and with everything that was left out.
#
# The script that reads this file sets `steps` (all names), `without` (names to leave out) and `all` (not empty: skip nothing).

# The limit ends a step that hangs. One at the lowest priority may wait for a processor until all suites have ended.
limit=80m
work=$(mktemp -d)
# Outside the checkout, so that a new clone on this machine knows what has passed.
passed=${XDG_CACHE_HOME:-$HOME/.cache}/belfry/gate
lanes=()
touch "$work/ran" "$work/left"

is_among() { [[ " ${*:2} " = *" $1 "* ]]; }
leave_out() { printf '%-14s %s\n' "$1" "$2" >>"$work/left"; }

# step NAME COMMAND...: runs a program, and notes its time, its CPU and its result. A failure fails the gate at its end.
step() {
    local name=$1 begun=$SECONDS result=ok TIMEFORMAT='%0U %0S' user system
    is_among "$name" "${steps[@]}" || { echo "$name is not in the list of steps" >&2 && exit 2; }
    if is_among "$name" "${without[@]}"; then return 0; fi
    printf '\n== %s\n' "$name"
    # In a subshell, or the CPU of a lane that ends meanwhile would count.
    (time timeout --foreground --kill-after 30 "$limit" "${@:2}" 2>&3 3>&-) 3>&2 2>"$work/$name.cpu" || result=FAILED
    # Before the times stands the shell's word on a program that a signal has ended.
    sed '$d' "$work/$name.cpu" >&2
    read -r user system < <(tail -n 1 "$work/$name.cpu")
    printf '%-14s %5d s %5d s of CPU  %s\n' "$name" $((SECONDS - begun)) $((user + system)) "$result" | tee -a "$work/ran"
}

has_passed() { grep -q "^$1 .* ok$" "$work/ran"; }

# first NAME COMMAND...: a step without which the later ones cannot run.
first() {
    step "$@"
    has_passed "$1" || is_among "$1" "${without[@]}" || exit 1
}

# slow NAME FILES COMMAND...: a step that runs unless it has passed on this machine with the same FILES, a list of git's pathspecs.
slow() {
    local name=$1 files stamp
    if is_among "$name" "${without[@]}"; then return 0; fi
    read -r -d '' -a files <<<"$2" || true
    # A file that has moved must not drop out of the list unnoticed.
    git ls-files --error-unmatch -- "${files[@]}" >/dev/null || { step "$name" false && return; }
    stamp=$passed/$name-$(fingerprint "${files[@]}")
    if [ -z "$all" ] && [ -e "$stamp" ]; then
        leave_out "$name" "its files are unchanged since it passed here, at $(cat "$stamp"); --all runs it"
        return
    fi
    rm -f "$stamp"
    step "$name" "${@:3}"
    if has_passed "$name"; then mkdir -p "$passed" && git describe --always --dirty >"$stamp"; fi
}

fingerprint() {
    { git ls-files -z --cached --others --exclude-standard -- "$@" | xargs -0 sha256sum 2>&1 || true; rustc -V; } | sha256sum | cut -c-32
}

# lane FUNCTION: runs steps in the background, in a process group of their own. `join_lanes` prints their output.
lane() {
    set -m
    "$1" </dev/null >"$work/$1.log" 2>&1 &
    set +m
    lanes+=($!)
}

join_lanes() {
    local lane log
    for lane in "${lanes[@]}"; do wait "$lane"; done
    lanes=()
    for log in "$work"/*.log; do [ ! -e "$log" ] || { cat "$log" && rm "$log"; }; done
}

finish() {
    local status=$? lane name
    for lane in "${lanes[@]}"; do kill -- "-$lane" 2>/dev/null || true; done
    lanes=()
    join_lanes
    for name in "${steps[@]}"; do
        if grep -q "^$name " "$work/ran" "$work/left"; then continue; fi
        if is_among "$name" "${without[@]}"; then leave_out "$name" "as asked"; else leave_out "$name" "not reached" && status=1; fi
    done
    if grep -q 'FAILED$' "$work/ran"; then status=1; fi
    printf '\n== times\n%s\n%-14s %5d s\n' "$(cat "$work/ran")" "in all" "$SECONDS"
    printf '\n== left out\n%s\n' "$(grep . "$work/left" || echo nothing)"
    if [ "$status" -eq 0 ]; then printf '\nthe gate has passed\n'; else printf '\nthe gate has FAILED\n'; fi
    rm -rf "$work"
    exit "$status"
}
trap finish EXIT
