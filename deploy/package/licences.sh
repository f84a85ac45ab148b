#!/usr/bin/env bash
# Prints the licences of all crates that are linked into `belfry`, or into the crate $1: most ask that their text goes with the program.
# Crates with the same text share it.
set -euo pipefail
export LC_ALL=C
cd "$(dirname "$0")/../.."

declare -A folder_of crates_with file_with
while read -r manifest; do
    folder=${manifest%/Cargo.toml}
    folder_of[${folder##*/}]=$folder
done < <(cargo metadata --locked --format-version 1 | grep -o '"manifest_path":"[^"]*"' | cut -d'"' -f4)

echo "Third-party crates in ${1:-the program belfry}:"
echo
while IFS='|' read -r name version licence; do
    crate="$name ${version#v}"
    echo "$crate: $licence"
    for file in "${folder_of[$name-${version#v}]:-/nowhere}"/{LICEN[CS]E,COPYING,COPYRIGHT,NOTICE,UNLICENSE}*; do
        [ -f "$file" ] || continue
        text=$(md5sum <"$file" | cut -c-32)
        crates_with[$text]+="${crates_with[$text]:+, }$crate"
        file_with[$text]=$file
    done
done < <(cargo tree --locked -p "${1:-belfry-cli}" --edges normal --prefix none --format '{p}|{l}' |
    grep -v '(/' | sed -E 's/ \(.*\)//; s/^([^ ]+) (v[^ |]+)[^|]*\|/\1|\2|/' | sort -u)

for text in $(printf '%s\n' "${!crates_with[@]}" | sort); do
    printf '\n%s\n%s\n\n' "$(printf '=%.0s' {1..80})" "${crates_with[$text]}"
    cat "${file_with[$text]}"
done
