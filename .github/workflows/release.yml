# Publishes the release of a tag such as v0.2.0. CONTRIBUTING.md lists the settings that the repository needs.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag is the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Install the tools
        run: |
          rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
          rustup component add llvm-tools
          sudo apt-get update -q
          sudo apt-get install -y -q debootstrap debian-archive-keyring
      - run: deploy/release.sh --image "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/belfry"
        env:
          DEBEMAIL: ${{ vars.MAINTAINER_EMAIL }}
      - run: sudo deploy/package-test.sh target/publish/*.deb "$RUNNER_TEMP/debian"
      - run: sudo deploy/release-test.sh target/publish "$RUNNER_TEMP/debian"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/publish

  # One job for each destination, so that a failed one can be repeated alone.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
      packages: write
    strategy:
      fail-fast: false
      matrix:
        to: [github, ghcr, pypi, npm, crates]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: target/publish
      - run: cd target/publish && sha256sum --check SHA256SUMS

      - if: matrix.to == 'github'
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes --prerelease="$PRERELEASE" target/publish/*
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}

      - if: matrix.to == 'ghcr'
        run: |
          owner=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker load --input target/publish/belfry-image-*.tar
          docker push "$owner/belfry:${GITHUB_REF_NAME#v}"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push target/publish/belfry-chart-*.tgz "oci://$owner/charts"
        env:
          TOKEN: ${{ github.token }}

      - if: matrix.to == 'pypi'
        run: mkdir dist && cp target/publish/*.whl dist
      - if: matrix.to == 'pypi'
        uses: pypa/gh-action-pypi-publish@release/v1
        # A token, because a trusted publisher can create only one new project at a time.
        with:
          password: ${{ secrets.PYPI_TOKEN }}
          attestations: false
          skip-existing: true

      - if: matrix.to == 'npm'
        uses: actions/setup-node@v4
        with:
          node-version: 22
          registry-url: https://registry.npmjs.org
      - if: matrix.to == 'npm'
        run: npm publish ./target/publish/belfry-sdk-*.tgz --tag "$TAG"
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
          TAG: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}

      # Cargo cannot upload a .crate file. It packs the same crates again from the tag, and refuses those that are published.
      - if: matrix.to == 'crates'
        run: |
          rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
          version=${GITHUB_REF_NAME#v} missing=()
          for file in target/publish/*.crate; do
            crate=$(basename "$file" "-$version.crate")
            cargo info --quiet --registry crates-io "$crate@$version" || missing+=("--package=$crate")
          done
          [ ${#missing[@]} -eq 0 ] || cargo publish --locked --no-verify "${missing[@]}"
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
