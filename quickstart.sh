#!/usr/bin/env bash
# Builds what a mesh needs and shows one with real Envoys on this machine. Options go to the quickstart.
set -euo pipefail
cd "$(dirname "$0")"
# With --workspace, dependencies get the same features as in ./test.sh, which then reuses this build.
cargo build --workspace --bin kuma-cp --bin kuma-dp --bin kumactl --bin quickstart
exec target/debug/quickstart "$@"
