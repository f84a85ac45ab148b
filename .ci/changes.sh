# shellcheck shell=bash disable=SC2154 # .ci/steps.sh has the tables
# Chooses the parts of the gate from the difference between the work tree and a base commit. In doubt, a part runs.

# Prints the base: the merge base with main. On main itself, as in a fresh clone, it is the last commit from half a day before HEAD.
# Prints nothing if the history does not reach that far.
base_commit() {
    local main base
    [ "$(git rev-parse --is-shallow-repository)" = false ] || return 0
    main=$(git rev-parse --quiet --verify refs/remotes/origin/main || git rev-parse --quiet --verify refs/heads/main) || main=HEAD
    if base=$(git merge-base HEAD "$main") && [ "$base" != "$(git rev-parse HEAD)" ]; then
        echo "$base"
    else
        # The clock has no say, so a commit has the same plan on any day. A merged commit counts from the time of its merge.
        git rev-list --first-parent --max-count=1 --min-age=$(($(git log -1 --no-show-signature --format=%ct) - 12 * 3600)) HEAD
    fi
}

# Prints the declaration of a step and of its preparations, on one line.
declaration() {
    local need
    printf '%s %q %q ' "$1" "${command_of[$1]}" "${files_of[$1]}"
    for need in ${needs_of[$1]:-}; do declaration "$need"; done
}

# Prints the declaration of each step that a commit has.
declarations_at() {
    local suites
    suites=$(git show "$1:.ci/suites.sh") || return
    bash -euo pipefail -c ". .ci/steps.sh; . .ci/changes.sh; $suites"$'\n''for name in "${steps[@]}"; do declaration "$name"; echo; done'
}

# Leaves out each planned part whose declaration and files are those of the base.
leave_out_unchanged() {
    local base former='' name files
    base=$(base_commit)
    if [ -n "$base" ]; then former=$(declarations_at "$base") || former=''; fi
    for name in "${planned[@]}"; do
        [ "${kind_of[$name]}" = part ] || continue
        read -r -d '' -a files <<<"${files_of[$name]}" || true
        # A file that has moved must not drop out of the list unnoticed.
        if ! git ls-files --cached --others --exclude-standard --error-unmatch -- "${files[@]}" >/dev/null; then
            echo "correct the files of the part $name in .ci/suites.sh" >&2 && exit 1
        fi
        if grep -qxF -- "$(declaration "$name")" <<<"$former" && git diff --quiet "$base" -- "${files[@]}" &&
            [ -z "$(git ls-files --others --exclude-standard -- "${files[@]}")" ]; then
            leave_out "$name" "unchanged since ${base:0:8}"
        fi
    done
}
