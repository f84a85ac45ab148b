#!/usr/bin/env bash
# Installs Mailpit from conda-forge for the tests of channels, below target/.
set -euo pipefail
folder=$(cd "$(dirname "$0")/../.." && pwd)/target/mailpit
[ -x "$folder/bin/mailpit" ] || micromamba create -q -y -p "$folder" -c conda-forge mailpit=1.30.1 >/dev/null
