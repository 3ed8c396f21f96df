# shellcheck shell=bash
# Assertions for the tests of packages.
set -Eeuo pipefail
trap 'echo "FAILED: ${BASH_SOURCE[0]}:$LINENO: $BASH_COMMAND" >&2' ERR

say() { printf '%4d s  %s\n' $SECONDS "$*"; }

fail() {
    echo "FAILED at line ${BASH_LINENO[1]}: $*" >&2
    exit 1
}

# prints PATTERN COMMAND...: the command succeeds, and its output matches.
prints() {
    local output
    if ! output=$("${@:2}" 2>&1) || [[ ! $output =~ $1 ]]; then fail "${*:2}: expected success and '$1', got: $output"; fi
}

# refuses PATTERN COMMAND...: the command fails, and its output matches.
refuses() {
    local output
    if output=$("${@:2}" 2>&1) || [[ ! $output =~ $1 ]]; then fail "${*:2}: expected a failure and '$1', got: $output"; fi
}

# eventually PATTERN COMMAND...: the output matches within two minutes.
eventually() {
    local output deadline=$((SECONDS + 120))
    until output=$("${@:2}" 2>&1 || true) && [[ $output =~ $1 ]]; do
        [ $SECONDS -lt $deadline ] || fail "${*:2}: waited for '$1', got: $output"
        sleep 0.3
    done
}
