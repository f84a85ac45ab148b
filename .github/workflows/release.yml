# Publishes the release of a tag such as v0.5.0. Started by hand, it builds and tries the files, and publishes nothing.
# No job needs a stored secret, and each can be repeated. CONTRIBUTING.md lists the settings that the repository needs.
name: release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  night:
    uses: ./.github/workflows/night.yml

  # The files that are equal on all systems.
  common:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - &checkout
        uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag is the version
        if: github.ref_type == 'tag'
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Check the age of the time-zone data
        run: deploy/release/zone-age.sh
        env:
          TZDATA_CHECKED: ${{ vars.TZDATA_CHECKED }}
      - &rust
        run: rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      - &toolchains
        uses: ./.github/actions/toolchains
      - run: >-
          deploy/release.sh crates chart npm go java sdist
          --image "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/belfry" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - &upload
        uses: actions/upload-artifact@v6
        with:
          name: part-${{ github.job }}-${{ runner.arch }}
          path: target/publish
          overwrite: true

  # Each architecture builds on its own machine, because the profile-guided build runs the program.
  linux:
    needs: common
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - *checkout
      - *rust
      - *toolchains
      - name: Install the tools
        run: |
          rustup component add llvm-tools
          sudo apt-get update -q
          sudo apt-get install -y -q debootstrap debian-archive-keyring
      - run: deploy/release.sh packages cli-wheel sdk-wheel image --image "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/belfry"
        env:
          DEBEMAIL: ${{ vars.MAINTAINER_EMAIL }}
      - uses: actions/download-artifact@v7
        with:
          name: part-common-X64
          path: target/trial
      - name: Try the files
        run: |
          cp target/publish/* target/trial
          sudo deploy/package-test.sh target/trial/*.deb "$RUNNER_TEMP/debian"
          sudo env "PATH=$PATH" deploy/release-test.sh target/trial "$RUNNER_TEMP/debian"
          deploy/release/first_job.py target/trial/belfry_cli-*.whl target/trial/belfry_sdk-*.tar.gz
      - *upload

  macos:
    needs: common
    runs-on: macos-15
    timeout-minutes: 180
    steps:
      - *checkout
      - *rust
      - *toolchains
      - run: brew install bash coreutils
      - run: PATH=$(brew --prefix coreutils)/libexec/gnubin:$(brew --prefix)/bin:$PATH deploy/release.sh packages cli-wheel sdk-wheel
      - run: deploy/release/first_job.py target/publish/*.whl
      - *upload

  gather:
    needs: [linux, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: part-*
      - run: |
          mkdir release
          mv part-*/belfry* release
          sort -k2 part-*/SHA256SUMS >release/SHA256SUMS
          cd release && sha256sum --check SHA256SUMS
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: release
          overwrite: true

  github:
    if: github.event_name == 'push'
    needs: [gather, night]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - *checkout
      - &download
        uses: actions/download-artifact@v7
        with:
          name: release
          path: target/publish
      - name: Publish the image and the chart
        run: |
          owner=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          deploy/release/publish.sh target/publish image "$owner/belfry"
          deploy/release/publish.sh target/publish chart "oci://$owner/charts"
      - run: deploy/release/publish.sh target/publish github

  pypi:
    needs: github
    strategy:
      fail-fast: false
      matrix:
        project: [cli, sdk]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # PyPI allows only one pending publisher for each environment.
    environment: pypi-${{ matrix.project }}
    permissions: &trusted
      contents: read
      id-token: write
    steps:
      - *download
      - run: mkdir dist && cp target/publish/belfry_${{ matrix.project }}-* dist
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          skip-existing: true

  npm:
    needs: github
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions: *trusted
    steps:
      - *checkout
      - *download
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: deploy/release/publish.sh target/publish npm

  crates:
    needs: github
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions: *trusted
    steps:
      - *checkout
      - *download
      - *rust
      - id: login
        uses: rust-lang/crates-io-auth-action@v1
      - run: deploy/release/publish.sh target/publish crates
        env:
          CARGO_REGISTRY_TOKEN: ${{ steps.login.outputs.token }}

  site:
    if: ${{ !contains(github.ref_name, '-') }}
    needs: github
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: github-pages
    permissions:
      contents: read
      id-token: write
      pages: write
    steps:
      - *checkout
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: deploy/site/build.sh "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME"
      # The deployment fails if two attempts have left artifacts of one name.
      - uses: actions/upload-pages-artifact@v5
        with:
          name: site-${{ github.run_attempt }}
          path: target/site
      - uses: actions/deploy-pages@v5
        with:
          artifact_name: site-${{ github.run_attempt }}
