#!/usr/bin/env bash
# Builds what a mesh needs and shows one with real Envoys on this machine. Options go to the quickstart.
set -euo pipefail
cd "$(dirname "$0")"
target=${CARGO_TARGET_DIR:-target}
source deploy/sandbox/prerequisites.sh
check_prerequisites
deploy/sandbox/fetch-envoy.sh "$target/debug"
[ -x "$target/debug/quickstart" ] || echo "Building the programs. The first build takes about 8 minutes on two cores."
# The same options as in ./test.sh, which explains them and reuses this build.
compgen -G "$target/debug/incremental/*" >/dev/null || export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
cargo build --workspace --bin kuma-cp --bin kuma-dp --bin kumactl --bin quickstart
exec "$target/debug/quickstart" "$@"
