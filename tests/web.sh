#!/usr/bin/env bash
# Checks the web interface, and tests it in Chromium against the built programs. Arguments go to Playwright.
# See docs/develop/web.md.
set -euo pipefail
cd "$(dirname "$0")/.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export KUMA_PROGRAMS=${KUMA_PROGRAMS:-$target/debug}
node_directory=$(tests/tools.sh nodejs=24.16.0)
PATH=$node_directory:$PATH

cd src/web
npm ci --loglevel error
npm run --silent types
npm run --silent check

# kuma-cp embeds the committed files, so that cargo needs no Node.js. They must be what the sources give.
npm run --silent build -- --logLevel warn --emptyOutDir --outDir "$target/web"
if ! diff --recursive --brief dist "$target/web"; then
    echo "src/web/dist is out of date: run \`npm run build\` in src/web, and commit the result" >&2
    exit 1
fi

../../tests/isolate.sh npm run --silent test -- --output "$target/web-tests" "$@"
