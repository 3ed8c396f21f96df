# Runs the long tests every night, and checks the dependencies for new security advisories.
# actionlint checks this file, but it has not run on GitHub yet.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: rust:1.95.0-bookworm
      # Tests create namespaces, iptables rules and containers.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - uses: actions/setup-go@v6
        with: {go-version-file: tests/kubernetes/conformance/go.mod, cache: false}
      - run: apt-get update && apt-get install --yes --no-install-recommends python3-pip psmisc unzip containerd nginx
      - run: git config --global --add safe.directory "$PWD"
      - name: Build release 0.3.0 for the upgrade tests
        run: |
          git worktree add /opt/previous-source 24600d4e
          cargo build --manifest-path /opt/previous-source/Cargo.toml --workspace --bins
          install -D --target-directory /opt/previous /opt/previous-source/target/debug/{kuma-cp,kuma-dp,kumactl}
          "$(tests/tools.sh)/helm" package --destination /opt/previous /opt/previous-source/deploy/charts/kuma
          /opt/previous-source/release.sh --fast --programs /opt/previous-source/target/debug --output /opt/previous-deb deb
          cp /opt/previous-deb/*.deb /opt/previous
          echo PREVIOUS_BIN=/opt/previous >>"$GITHUB_ENV"
      - name: Check out the test cases of Kuma
        run: |
          git init --quiet /opt/kuma
          git -C /opt/kuma fetch --depth 1 https://github.com/kumahq/kuma 348b6528bc234b3c4bd7f22ad7c5bf950d6149fc
          git -C /opt/kuma checkout --quiet FETCH_HEAD
          echo KUMA_CASES=/opt/kuma >>"$GITHUB_ENV"
      - run: .ci/run --all

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - run: tests/tools.sh cargo-deny=0.19.0 >>"$GITHUB_PATH"
      - run: cargo deny check advisories
