# Runs the gate for each change, and drafts a release for a tag such as v0.1.0.
# The maintainer signs the draft, so GitHub never has the key. See docs/develop/release.md#publish.
# actionlint checks this file, but it has not run on GitHub yet.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.95.0-bookworm
      # Tests create namespaces and iptables rules.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - run: apt-get update && apt-get install --yes python3-pip psmisc
      - run: git config --global --add safe.directory "$PWD"
      - name: Check out the test cases of Kuma
        run: |
          git init --quiet /opt/kuma
          git -C /opt/kuma fetch --depth 1 https://github.com/kumahq/kuma 348b6528bc234b3c4bd7f22ad7c5bf950d6149fc
          git -C /opt/kuma checkout --quiet FETCH_HEAD
          echo KUMA_CASES=/opt/kuma >>"$GITHUB_ENV"
      - run: .ci/run

  build:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    strategy:
      matrix:
        include:
          # The chart and the manual are the same for both architectures.
          - {arch: amd64, runner: ubuntu-24.04, parts: ""}
          - {arch: arm64, runner: ubuntu-24.04-arm, parts: tarball deb rpm images sbom}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      # The glibc of this image decides on which systems the release runs.
      image: rust:1.95.0-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - name: Check that the tag is the version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - run: apt-get update && apt-get install --yes python3-pip rpm unzip iptables iproute2 psmisc procps mmdebstrap
      - run: git config --global --add safe.directory "$PWD"
      - run: ./release.sh ${{ matrix.parts }}
        env:
          MAINTAINER: ${{ vars.MAINTAINER }}
      - run: tests/packages/machine.sh target/dist
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.arch }}
          path: target/dist
          compression-level: 0
          if-no-files-found: error

  draft:
    if: github.ref_type == 'tag'
    needs: [gate, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      # Only this job may attest, because the others run the code of dependencies.
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v5
      - name: Merge the architectures
        run: |
          mkdir dist
          cp amd64/* dist
          cp arm64/* dist
          sort --unique amd64/SHA256SUMS arm64/SHA256SUMS >dist/SHA256SUMS
          cd dist && sha256sum --check SHA256SUMS
      - uses: actions/attest-build-provenance@v3
        with:
          subject-path: dist/*
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
