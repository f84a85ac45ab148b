# Runs the gate and each group of the night tier, side by side: every night, and before a release.
name: night

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          commands=$(.ci/night --list | jq -Rnc '[".ci/run", ".ci/night " + (inputs | split(" ")[0])]')
          echo "commands=$commands" >>"$GITHUB_OUTPUT"

  group:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    uses: ./.github/workflows/tier.yml
    with:
      command: ${{ matrix.command }}
