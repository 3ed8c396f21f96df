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
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - uses: actions/setup-go@v6
        with: {go-version-file: tests/kubernetes/conformance/go.mod, cache: false}
      - run: apt-get update && apt-get install --yes --no-install-recommends python3-pip psmisc containerd nginx
      - run: git config --global --add safe.directory "$PWD"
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
