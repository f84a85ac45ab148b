# Runs the gate or a group of the night tier on a new machine.
name: tier

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tiers install Debian's packages. Their tests need root, network namespaces and mounts.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
      # The tests start containers, whose overlay file system cannot lie on another one.
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The gate chooses its parts from the history, and tests take the program and the examples of the last release from it.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      - run: rustup component add clippy rustfmt
      - name: Let root use the runner's checkout
        run: chown -R root .
      - run: ${{ inputs.command }}
