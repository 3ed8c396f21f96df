#!/usr/bin/env bash
# Builds the project and tests it. See docs/develop/testing.md.
set -uo pipefail
cd "$(dirname "$0")" || exit

usage() {
    cat <<'EOF'
usage: ./test.sh                  the unit tests, and the main scenarios with real Envoys, replicas and zones; installs no system package
       ./test.sh --gate           what must pass before a merge: also lints, browsers, a Kubernetes API server and failing machines
       ./test.sh --all            the gate, and what takes long: real Pods, packages, fleets, simulation, fuzzing
       ./test.sh --pods NAME...   only the cases with real Pods whose names start like this, such as tutorial
       ./test.sh NAME...          only the tests whose names contain one of these words, long ones included
EOF
}
case "$*" in
    "") mode=short ;;
    --gate) mode=gate ;;
    --all) mode=all ;;
    "--pods "*) mode=pods; shift ;;
    -h | --help) usage; exit ;;
    -*) usage >&2; exit 2 ;;
    *) mode=named ;;
esac

source deploy/sandbox/prerequisites.sh
check_prerequisites || exit
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
log=$target/test.log
steps=$target/test-steps.txt
export SKIPPED_TESTS=$target/skipped-tests.txt
# Fixed seeds: a change is judged by what it changes.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
# Most long tests wait for other processes, so three of them keep one core busy.
export NEXTEST_TEST_THREADS=${NEXTEST_TEST_THREADS:-$((3 * $(nproc)))}
[ $mode != all ] || export LONG_TESTS=1
# Incremental compilation slows down a first build by a third. It is used once you build by hand or run single tests.
[ $mode = named ] || compgen -G "$target/debug/incremental/*" >/dev/null || export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
first_targets=(--all-targets)
# The short run compiles only the tests that it runs.
short_targets=(--lib --bins --test scenarios)
long_tests=(--profile long --run-ignored all)
if [ $mode = short ]; then
    first_targets=(--bins)
elif [ -n "${CI:-}" ]; then
    # Clippy compiles our crates, because `cargo clippy` would analyze them and all dependencies a second time.
    export RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/compiler
    # The step `lints` builds the tests. With the examples, dependencies already get the features that tests need.
    first_targets=(--bins --examples)
fi
mkdir -p "$target"
: >"$log"
: >"$steps"
: >"$SKIPPED_TESTS"
skipped_steps=()
nextest_version=0.9.132
conda_packages=()
[ $mode != short ] || conda_packages=("cargo-nextest=$nextest_version")

# step NAME COMMAND...: runs the command, and records its time and result.
step() {
    local started=$SECONDS result=ok
    printf '\n== %s ==\n' "$1"
    "${@:2}" || result=FAILED
    printf '%5d s  %-14s %s\n' $((SECONDS - started)) "$1" $result >>"$steps"
    [ $result = ok ]
}

# start_step NAME COMMAND...: runs a step in the background. finish_step waits for it, and prints its output.
start_step() { exec {background}< <(step "$@" 2>&1); }
finish_step() { cat <&"$background"; }

# can_run STEP PROGRAM...: whether the programs are installed. If not, the step is listed as skipped.
can_run() {
    local program
    for program in "${@:2}"; do
        command -v "$program" >/dev/null || { skipped_steps+=("$1: $program is not installed"); return 1; }
    done
}

# is_root STEP: if not, the step is listed as skipped.
is_root() { [ "$(id -u)" = 0 ] || { skipped_steps+=("$1: needs root"); return 1; }; }

has_conda() { command -v micromamba || command -v mamba || command -v conda; } >/dev/null

# Installs Debian packages, which only root can. None of them may enable a system service.
install_packages() {
    [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || return 0
    dpkg --status "$@" >/dev/null 2>&1 ||
        { apt-get update -qq &&
            DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-upgrade --no-install-recommends "$@" >/dev/null; }
}

# unpack_program PACKAGE PATH [DIRECTORY]: takes one program from a Debian package whose installation would start a server. DIRECTORY has
# data that the program reads from a fixed place.
unpack_program() (
    ! command -v "${2##*/}" >/dev/null && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || return 0
    mkdir -p "$target/tools/bin" && cd "$target/tools/bin" &&
        apt-get update -qq && apt-get download -qq -o APT::Sandbox::User=root "$1" &&
        dpkg-deb --fsys-tarfile "$1"_*.deb | tar --extract --strip-components=3 ".$2" &&
        { [ $# -lt 3 ] || dpkg-deb --fsys-tarfile "$1"_*.deb | tar --extract --directory=/ ".$3"; } &&
        rm "$1"_*.deb
)

# install_conda_tools [PACKAGE...]: all tools, or only these. Without conda, only the test runner can be had.
install_conda_tools() {
    if has_conda; then
        tests/tools.sh "$@" >/dev/null
    elif ! command -v cargo-nextest >/dev/null; then
        cargo install --quiet --locked --debug --root "$target/tools" "cargo-nextest@$nextest_version"
    fi
}

install_tools() {
    deploy/sandbox/fetch-envoy.sh "$target/debug" && install_conda_tools "${conda_packages[@]}" || return
    [ $mode != short ] || return 0
    install_packages chromium curl faketime firefox-esr fonts-inter iproute2 iptables libc-ares2 libevent-2.1-7 libnss3-tools \
        nftables openssl pebble procps python3-aiohttp python3-grpcio python3-websockets strace ufw &&
        unpack_program prometheus /usr/bin/promtool && unpack_program nginx /usr/sbin/nginx &&
        unpack_program pgbouncer /usr/sbin/pgbouncer &&
        unpack_program prometheus-alertmanager /usr/bin/prometheus-alertmanager /usr/share/prometheus/alertmanager || return
    [ $mode != all ] || go -C tests/e2e/collector build -o "$target/tools/bin/otlp-receiver" .
}

# The tests are built first, because Cargo may have to download crates.
run_tests() {
    local nextest=(cargo nextest run --workspace --cargo-quiet)
    { env -u NEXTEST_TEST_THREADS "${nextest[@]}" --no-run "$@" && tests/isolate.sh "${nextest[@]}" "$@"; } 2>&1 | tee -a "$log"
}

run_browser_tests() { tests/web.sh "$@" 2>&1 | tee -a "$log"; }

# deny_warnings COMMAND...: fails if the command fails, or prints anything.
deny_warnings() {
    local output
    output=$("$@" 2>&1) && [ -z "$output" ] && return
    echo "$output"
    return 1
}

# Text in angle brackets is taken for HTML, and disappears with only a warning.
build_manual() { MDBOOK_LOG=warn deny_warnings mdbook build docs --dest-dir "$target/book"; }

lint_crates() {
    if [ -n "${CI:-}" ]; then
        # Cargo repeats the warnings of the crates that it has already built.
        deny_warnings nice -n 19 cargo build --workspace --all-targets --quiet
    else
        nice -n 19 cargo clippy --workspace --all-targets --quiet -- -D warnings
    fi
}

lint_scripts() {
    shellcheck --severity warning --external-sources ./*.sh .ci/* tests/{,packages/}*.sh deploy/sandbox/*.sh deploy/packages/{*.sh,deb/p*} \
        deploy/examples/company/{service,outage,point-dns,browse,programs/*.sh} &&
        actionlint .github/workflows/*
}

test_pods() {
    local gitea
    install_packages runc containernetworking-plugins busybox-static git mariadb-server-core mariadb-client-core &&
        unpack_program prometheus-alertmanager /usr/bin/amtool &&
        go -C tests/kubernetes/conformance mod download &&
        gitea=$(tests/tools.sh gitea=1.25.5) &&
        PATH=$PATH:$gitea tests/isolate.sh "$target/debug/kubernetes-nodes" "$@" 2>&1 | tee -a "$log"
}

# Debian would start containerd as a system service, so it is not installed here.
step_pods() { is_root "real Pods" && PATH=$PATH:/usr/sbin can_run "real Pods" containerd nginx go && step "real Pods" test_pods "$@"; }

test_packages() {
    rm -rf "$target/test-release"
    install_packages binutils mmdebstrap psmisc rpm unzip &&
        ./release.sh --fast --programs "$target/debug" --output "$target/test-release" &&
        tests/packages/machine.sh "$target/test-release"
}

run_fleets() {
    tests/isolate.sh "$target/debug/load" run --proxies 200 --services 20 --quiet-seconds 2 >"$target/fleet.md" &&
        tests/isolate.sh "$target/debug/load" growth --services 4 --permitted 2 >"$target/growth.md" &&
        tests/isolate.sh "$target/debug/load" envoys --envoys 10 >"$target/envoys.json"
}

# Adds up the summaries of nextest, Playwright and the cases with real Pods.
count() {
    grep -E '^ +Summary |^  [0-9]+ (passed|failed)|^[0-9]+ cases passed' "$log" | grep -oE "[0-9]+ (cases )?($1)" | awk '{ sum += $1 } END { print sum + 0 }'
}

finish() {
    local skipped failed failed_steps
    skipped=$(cut -f1 "$SKIPPED_TESTS" | sort -u | wc -l)
    failed=$(count 'failed|timed out')
    failed_steps=$(grep -c 'FAILED$' "$steps")
    [ -z "${CI:-}" ] || failed_steps=$((failed_steps + ${#skipped_steps[@]}))
    printf '\n== summary ==\n'
    cat "$steps"
    printf '%5d s  total\n' $SECONDS
    sort -u "$SKIPPED_TESTS" | sed 's/^/skipped: /; s/\t/: /'
    [ ${#skipped_steps[@]} = 0 ] || printf 'skipped: %s\n' "${skipped_steps[@]}"
    if [ $mode = short ]; then
        echo "This run left out the lints, the web interface, Kubernetes, PostgreSQL, Vault, failing machines, and most tests that span crates."
        echo "'./test.sh --gate' runs them. It needs conda and root, and installs some Debian packages: see docs/develop/testing.md."
    fi
    [ $mode = short ] || has_conda || echo "Most test tools come from conda-forge. To get them, put micromamba, mamba or conda on the PATH."
    # The test runner counts a test that skipped itself as passed.
    echo "$(($(count passed) - skipped)) passed, $((failed > 0 ? failed : failed_steps)) failed," \
        "$((skipped + ${#skipped_steps[@]})) skipped"
    exit $((failed_steps > 0))
}

PATH=$target/tools/bin:$PATH
start_step tools install_tools
step build cargo build --workspace "${first_targets[@]}" --quiet || { finish_step; finish; }
finish_step
has_conda && tools=$(tests/tools.sh "${conda_packages[@]}") && PATH=$tools:$PATH
isolation_error=$(CI=true tests/isolate.sh true 2>&1) || skipped_steps+=("isolation: $isolation_error")
if [ $mode = short ]; then
    step tests run_tests --profile short "${short_targets[@]}"
    finish
elif [ $mode = named ]; then
    step tests run_tests "${long_tests[@]}" "$@"
    finish
elif [ $mode = pods ]; then
    step_pods "$@"
    finish
fi

# Clippy uses the CPU time that the following steps leave.
start_step lints lint_crates
step format cargo fmt --all --check
can_run dependencies cargo-deny && step dependencies cargo-deny --log-level error check bans licenses sources
can_run manual mdbook && step manual build_manual
can_run scripts shellcheck actionlint && step scripts lint_scripts
step installer tests/isolate.sh tests/packages/installer.sh
step manifests tests/manifests.sh
browser_tests=() rust_tests=("${long_tests[@]}")
[ $mode = all ] || browser_tests=(--project gate) rust_tests=()
if ! has_conda; then
    skipped_steps+=("web interface: needs Node.js from conda-forge")
elif can_run "web interface" "${CHROMIUM:-/usr/bin/chromium}"; then
    step "web interface" run_browser_tests "${browser_tests[@]}"
fi
finish_step
step tests run_tests "${rust_tests[@]}"
[ $mode = all ] || finish

step fuzzing tests/isolate.sh "$target/debug/fuzz" --seed 1 --inputs 15000
step fleets run_fleets
step_pods
is_root packages && step packages test_packages
finish
