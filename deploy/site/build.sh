#!/usr/bin/env bash
# Builds the manual as a site in target/site, and checks its links and anchors without a network.
#
#   deploy/site/build.sh [SOURCES]
#
#   SOURCES   the address of the repository's files, such as https://HOST/OWNER/belfry/blob/v0.5.0. Links that leave docs/ lead
#             there. By default they lead to this checkout, and are checked, too.
set -euo pipefail
cd "$(dirname "$0")/../.."
sources=${1:-file://${PWD// /%20}}
book=target/site-sources
site=$PWD/target/site

fail() { printf 'site: %s\n' "$@" >&2; exit 1; }
[[ $# -le 1 && $sources = *://* ]] || fail "usage: deploy/site/build.sh [https://HOST/OWNER/belfry/blob/TAG]"

# mdbook-mermaid draws the diagrams, and lychee checks the links.
pinned=(mdbook==0.5.2 mdbook-mermaid==0.17.0 lychee==0.23.0)
tools=$PWD/target/site-tools
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${pinned[*]}" ]; then
    rm -rf "$tools"
    micromamba create -q -y -p "$tools" -c conda-forge "${pinned[@]}" >/dev/null || fail "micromamba is missing, or cannot install ${pinned[*]}"
    echo "${pinned[*]}" >"$tools/installed"
fi
PATH=$tools/bin:$PATH

rm -rf "$book" "$site"
mkdir -p "$book"
cp -r docs deploy/site/{book.toml,site.css} "$book"
sed -i "s|](\.\./README\.md|](index.md|g; s|](\.\./|](${sources%/}/|g" "$book"/docs/*.md
# The README is the front page. Its links that have no scheme and do not lead into docs/ lead to the sources.
sed -E "s|]\(([^:)#]+[#)])|](${sources%/}/\1|g; s|]\(${sources%/}/docs/|](|g; s|\[The manual]\(SUMMARY.md\)|The manual|" README.md >"$book/docs/index.md"

said=$(mdbook-mermaid install "$book" 2>&1) || fail "$said"
said=$(mdbook build "$book" --dest-dir "$site" 2>&1) || fail "$said"
# mdBook only warns about text that it takes for HTML, such as <NAME>, and readers would not see that text.
[[ $said != *WARN* && $said != *ERROR* ]] || fail "$said"
said=$(lychee --offline --include-fragments --no-progress --root-dir "$site" "$site/**/*.html" 2>&1) ||
    fail "$said" "fix these links in docs/, or add their pages to docs/SUMMARY.md"
for word in troubleshooting RBAC 'high availability' dependency; do
    grep -qi "$word" "$site"/searchindex*.js || fail "the search does not find \"$word\""
done
echo "$site/index.html"
