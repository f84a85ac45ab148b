# shellcheck shell=bash
# Declares steps, runs them, and ends with the last output of those that failed, the times, and everything that was left out.
#
#   always NAME COMMAND         a step of each gate
#   part NAME COMMAND FILES     a step of the gate if its declaration or its FILES, a list of git's pathspecs, have changed
#   nightly NAME COMMAND        a step of the night tier alone
#   preparation NAME COMMAND    a build or an installation. It runs once, before the first step that needs it
#   with PREPARATION... STEP    the needs of one of the above
#   group NAME STEP...          a group of the night tier

export CARGO_TERM_COLOR=never
# The steps test the program of this checkout, and write no expected results. Nodes and clients would read the caller's settings.
unset BLESS
for name in "${!BELFRY_@}"; do [[ $name =~ ^BELFRY_(TEST_.*|KUBERNETES_TOOLS)$ ]] || unset "$name"; done
# Nothing is built a second time on a machine for CI.
if [ -n "${CI:-}" ]; then export CARGO_INCREMENTAL=0; fi

# The limit ends a step that hangs. One at the lowest priority may wait for a processor until all suites have ended.
limit=80m
preparation_limit=80m
failure_lines=60
steps=() groups=() planned=()
declare -A kind_of command_of files_of needs_of steps_of reason_of

is_among() { [[ " ${*:2} " = *" $1 "* ]]; }

# shellcheck disable=SC2034 # .ci/changes.sh reads the files
declare_step() { steps+=("$2") && kind_of[$2]=$1 command_of[$2]=$3 files_of[$2]=${4:-}; }
always() { declare_step always "$@"; }
part() { declare_step part "$@"; }
nightly() { declare_step nightly "$@"; }
preparation() { declare_step preparation "$@"; }
# shellcheck disable=SC2034 # .ci/night reads the groups
group() { groups+=("$1") && steps_of[$1]=${*:2}; }
with() {
    local needs=''
    until is_among "$1" always part nightly preparation; do needs+=" $1" && shift; done
    needs_of[$2]=$needs
    "$@"
}

# plan STEP...: these steps must run, or be left out for a reason.
plan() { planned=("$@"); }
leave_out() { reason_of[$1]=$2; }

# begin TITLE: the script ends with a summary from here on.
begin() {
    title=$1
    work=$(mktemp -d)
    touch "$work/ran"
    trap finish EXIT
    trap 'exit 130' INT
}

has_run() { grep -q "^$1 " "$work/ran"; }
has_passed() { grep -q "^$1 .* ok$" "$work/ran"; }

# run STEP...: runs steps in turn, each after its preparations. A failure fails the script at its end.
run() {
    local name
    for name in "$@"; do
        if [ -z "${reason_of[$name]:-}" ] && prepare "$name"; then execute "$name"; fi
    done
}

# prepare STEP: runs the preparations of a step, or waits for the lane that does. Fails if one of them has failed.
prepare() {
    local need
    for need in ${needs_of[$1]:-}; do
        (
            flock 9
            has_run "$need" || run "$need" 9>&-
        ) 9>"$work/$need.lock"
        has_passed "$need" || return 1
    done
}

execute() {
    local name=$1 begun=$SECONDS result=ok TIMEFORMAT='%0U %0S' user system
    if [ "${kind_of[$name]}" = preparation ]; then local limit=$preparation_limit; fi
    printf '\n== %s: %s\n' "$name" "${command_of[$name]}"
    # In a subshell, or the CPU of a lane that ends meanwhile would count.
    # No pipeline, which would wait for each process that a step has left behind.
    (time limited "${command_of[$name]}" 2>&1) > >(tee --ignore-interrupts "$work/$name.out") 2>"$work/$name.cpu" || result=FAILED
    read -r user system <"$work/$name.cpu"
    printf '%-20s %5d s %5d s of CPU  %s\n' "$name" $((SECONDS - begun)) $((user + system)) "$result" | tee -a "$work/ran"
}

# Runs a command in a process group of its own, so that the limit and Ctrl-C end its nodes, too.
limited() {
    set -m
    timeout --kill-after 60 "$limit" bash -euo pipefail -c "$1" </dev/null &
    set +m
    trap 'kill $!; wait' INT TERM HUP
    wait $!
}

# lane NICENESS STEP...: runs steps in the background, in a process group of their own. `join_lanes` prints their output.
lane() {
    set -m
    {
        if [ "$1" -gt 0 ]; then renice "$1" -p "$BASHPID" >/dev/null; fi
        run "${@:2}"
    } </dev/null >"$work/$2.log" 2>&1 &
    set +m
}

join_lanes() {
    local log
    # Not by pid: a long gate uses the pid of an ended lane again, and the shell then forgets the lane.
    wait
    for log in "$work"/*.log; do [ ! -e "$log" ] || { cat "$log" && rm "$log"; }; done
}

finish() {
    local status=$? lane name
    for lane in $(jobs -pr); do kill -- "-$lane" 2>/dev/null || true; done
    join_lanes
    # A log that is cut to its end must still show the cause.
    awk '$NF == "FAILED" { print $1 }' "$work/ran" | while read -r name; do
        printf '\n== the end of %s\n%s\n' "$name" "$(tail --lines "$failure_lines" "$work/$name.out")"
    done
    printf '\n== times\n%s\n' "$(cat "$work/ran")"
    awk -v seconds="$SECONDS" '{ cpu += $4 } END { printf "%-20s %5d s %5d s of CPU\n", "in all", seconds, cpu }' "$work/ran"
    printf '\n== left out\n'
    for name in "${planned[@]}"; do
        if has_run "$name"; then continue; fi
        if [ -z "${reason_of[$name]:-}" ]; then status=1; fi
        printf '%-20s %s\n' "$name" "${reason_of[$name]:-not reached}"
    done
    printf '%s\n\n' "${last_words:-}"
    if grep -q 'FAILED$' "$work/ran"; then status=1; fi
    if [ "$status" -eq 0 ]; then echo "$title has passed"; else echo "$title has FAILED"; fi
    rm -rf "$work"
    exit "$status"
}
