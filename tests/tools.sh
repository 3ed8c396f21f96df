#!/usr/bin/env bash
# Installs the programs that tests need from conda-forge into a cache, once, and prints their directory.
set -euo pipefail

packages=(
    kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0
    etcd=3.4.16 coredns=1.8.4 cargo-nextest=0.9.132 cargo-deny=0.19.0
    postgresql=17.10 redis-server=8.6.2 prometheus=2.34.0 mdbook=0.5.2 actionlint=1.7.12 shellcheck=0.11.0 vault=2.0.1
)
# Arguments name other packages, for release.sh.
[ $# = 0 ] || packages=("$@")
cache=${XDG_CACHE_HOME:-$HOME/.cache}/kuma-tests
# PostgreSQL refuses to run as root, and other users cannot read the home directory of root.
[ "$(id -u)" != 0 ] || cache=/var/cache/kuma-tests
umask 022
prefix=$cache/tools-$(echo "${packages[*]}" | sha256sum | cut -c1-12)

mkdir -p "$cache"
# Tests run in parallel: one installs, the others wait.
exec 9>"$cache/lock"
flock 9
if [ ! -e "$prefix/.installed" ]; then
    if ! conda=$(command -v micromamba || command -v mamba || command -v conda); then
        echo "the tools come from conda-forge: put micromamba, mamba or conda on the PATH" >&2
        exit 1
    fi
    rm -rf "$prefix"
    "$conda" create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "${packages[@]}" >&2
    touch "$prefix/.installed"
fi
echo "$prefix/bin"
