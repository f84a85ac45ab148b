#!/usr/bin/env bash
# Takes the place of docker in tests. A container is a folder beside this file, and its process
# runs on this machine.
set -u
home=$(dirname "$0") call=$1
shift
name=${!#}

refuse() {
    echo "$1" >&2
    exit "${2:-1}"
}

# Hang: give no answer.
[ ! -e "$home/hangs" ] || exec sleep 60

case $call in
ps)
    # The daemon is away once.
    if [ -e "$home/away" ]; then
        rm "$home/away"
        refuse "Cannot connect to the Docker daemon. Is the docker daemon running?"
    fi
    for option; do
        [[ $option != --filter=* ]] || grep -lsx -- "${option#--filter=}" "$home"/*/labels | xargs -rn1 dirname | xargs -rn1 basename
    done
    ;;
create)
    variables=() entrypoint=() labels=()
    while [[ $1 == --* ]]; do
        case $1 in
        --name=*) name=${1#*=} ;;
        --env-file=*) mapfile -t variables <"${1#*=}" ;;
        --label=*) labels+=("${1#--}") ;;
        --entrypoint=*) entrypoint=("${1#*=}") ;;
        esac
        shift
    done
    if [ "$1" = missing:1 ]; then
        echo "Unable to find image 'missing:1' locally" >&2
        echo "Error response from daemon: pull access denied for missing" >&2
        refuse "See 'docker create --help'."
    fi
    shift
    command=("${entrypoint[@]}" "$@")
    mkdir "$home/$name" 2>/dev/null || refuse "Error response from daemon: Conflict. The container name is in use"
    printf '%s\n' "${labels[@]}" >"$home/$name/labels"
    declare -p variables command >"$home/$name/box"
    echo "created 0 false " >"$home/$name/state"
    ;;
start | attach)
    # The daemon restarts. The process in the container appears when a client attaches again.
    if [ -e "$home/restarts" ]; then
        mv "$home/restarts" "$home/silent"
        echo "running 0 false " >"$home/$name/state"
        refuse "error waiting for container: unexpected EOF"
    fi
    # The daemon goes away before the container has started, or loses it.
    if [ -e "$home/leaves" ]; then
        mv "$home/leaves" "$home/silent"
        refuse "Cannot connect to the Docker daemon. Is the docker daemon running?"
    fi
    if [ -e "$home/loses" ]; then
        rm -r "${home:?}/$name"
        refuse "error waiting for container: unexpected EOF"
    fi
    # shellcheck disable=SC1090 # written by create
    source "$home/$name/box"
    if ! command -v "${command[0]}" >/dev/null; then
        echo "created 127 false ${command[0]}: executable file not found in \$PATH" >"$home/$name/state"
        refuse "Error response from daemon: failed to create task" 127
    fi
    # Use a new session, so that signals to the client do not reach the process. It writes its own pid, because a test may kill
    # this client as soon as the process runs.
    (
        echo $BASHPID >"$home/$name/pid"
        exec setsid env -i PATH="$PATH" "${variables[@]}" "${command[@]}"
    ) <&0 &
    child=$!
    trap 'kill -TERM $child' TERM
    wait $child
    code=$?
    while kill -0 $child 2>/dev/null; do
        wait $child
        code=$?
    done
    echo "exited $code false " >"$home/$name/state"
    exit $code
    ;;
inspect)
    if [ -e "$home/silent" ]; then
        rm "$home/silent"
        refuse "Cannot connect to the Docker daemon. Is the docker daemon running?"
    fi
    cat "$home/$name/state" 2>/dev/null || refuse "Error: No such container: $name"
    ;;
info)
    [[ $1 != *NCPU* ]] || exec echo 2
    # podman does not know the question. A proxy before docker may answer it, and refuse `events`.
    [ -e "$home/proxied" ] || refuse "Error: can't evaluate field LiveRestoreEnabled" 125
    echo false
    ;;
kill | rm)
    [ ! -e "$home/stuck" ] || refuse "Error response from daemon: cannot kill container: $name: tried to kill container, but did not receive an exit event"
    if [ "$call" = rm ]; then
        rm -r "${home:?}/$name" 2>/dev/null || refuse "Error: No such container: $name"
        exit
    fi
    kill -KILL -- "-$(cat "$home/$name/pid")" 2>/dev/null || refuse "Error response from daemon: is not running"
    ;;
*) refuse "docker: '$call' is not a docker command" ;;
esac
