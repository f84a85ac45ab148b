name: gate

on: [push, pull_request]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/tier.yml
    with:
      command: .ci/run
