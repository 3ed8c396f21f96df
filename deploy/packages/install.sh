#!/bin/sh
# Installs, upgrades or uninstalls a release.
#
# Each release gets a directory in PREFIX/lib/kuma. All programs are links through the link `current` there, so one rename
# upgrades them together. If this script is interrupted, the old or the new release works, and it can be repeated.
set -eu
umask 022
UNITS="kuma-cp.service kuma-dp.service kuma-dp@.service"

usage() {
    cat <<'EOF'
usage: sh install.sh [--prefix DIRECTORY] [RELEASE]     install or upgrade
       sh install.sh [--prefix DIRECTORY] --uninstall   remove the programs; settings and data stay

RELEASE    the directory or URL that has SHA256SUMS and the tarball (default: the directory of this script)
--prefix   where to install (default: /usr/local for root, with systemd units; otherwise ~/.local)
EOF
}

fail() {
    echo "Error: $*" >&2
    exit 1
}

is_system_wide() { [ "$(id -u)" = 0 ] && [ "$prefix" = /usr/local ]; }
services() { "$releases/current/libexec/kuma/services.sh" "$1" "$prefix"; }

# Copies a file of the release to the work directory.
fetch() {
    case $source in
        http://* | https://*)
            if command -v curl >/dev/null; then
                curl --fail --silent --show-error --location --retry 3 --speed-time 60 --output "$work/$1" "$source/$1"
            elif command -v wget >/dev/null; then
                wget -q -T 60 -O "$work/$1" "$source/$1"
            else
                fail "a URL needs curl or wget"
            fi
            ;;
        *) cp -- "$source/$1" "$work/$1" ;;
    esac || fail "could not get $source/$1; name the directory or URL of a release"
}

# In a directory such as /tmp, another user could have planted a release.
check_owner() {
    [ -d "$source" ] && [ -n "$(find "$source/" -maxdepth 0 -perm -0002)" ] || return 0
    case $(stat -c %u -- "$source/SHA256SUMS") in
        0 | "$(id -u)" | "${SUDO_UID:-0}") ;;
        *) fail "everyone can write to $source, and it has no SHA256SUMS of yours; put the release into your own directory" ;;
    esac
}

# Puts the verified release into $work/tree.
unpack() {
    case $(uname -sm) in
        "Linux x86_64") platform=linux-amd64 ;;
        "Linux aarch64") platform=linux-arm64 ;;
        *) fail "releases are for Linux on x86-64 and arm64, and this is $(uname -sm)" ;;
    esac
    case $source in http://*) echo "Warning: without HTTPS, others can replace the release and its checksums." >&2 ;; esac
    check_owner
    fetch SHA256SUMS
    pattern="^[0-9a-f]{64}  kuma-[0-9][^/ ]*-$platform\.tar\.gz$"
    [ "$(grep -cE "$pattern" "$work/SHA256SUMS")" = 1 ] || fail "$source/SHA256SUMS must list one tarball for $platform"
    line=$(grep -E "$pattern" "$work/SHA256SUMS")
    tarball=${line##* }
    fetch "$tarball"
    [ "$(cd "$work" && sha256sum "$tarball")" = "$line" ] ||
        fail "$tarball does not match its checksum; get the release again. Nothing was changed."
    mkdir "$work/tree"
    tar -xzf "$work/$tarball" -C "$work/tree" --strip-components=1 --no-same-owner
    (cd "$work/tree" && bin/kuma-cp version && bin/kuma-dp version && bin/kumactl --help && libexec/kuma/envoy --version) \
        >/dev/null || fail "the programs do not run here: is glibc too old, or $prefix mounted noexec? Nothing was changed."
}

# Lists the paths that become links in the prefix, and checks that they replace no other files.
plan_links() {
    (cd "$work/tree" && find bin share -name kuma -prune -print -o -type f -print) >"$work/links"
    while read -r path; do
        [ ! -e "$prefix/$path" ] || [ "$(readlink "$prefix/$path")" = "$releases/current/$path" ] ||
            fail "$prefix/$path was not installed by this script; move it away, or use --prefix. Nothing was changed."
    done <"$work/links"
}

switch_release() {
    if diff -r "$work/tree" "$releases/current/" >/dev/null 2>&1; then return; fi
    name=release.${work##*.}
    mv "$work/tree" "$releases/$name"
    ln -s "$name" "$work/current"
    # After a power failure, the link must not point to empty files, or to a release that was deleted.
    find "$releases/$name" ! -type l -exec sync "$releases" {} +
    mv -T "$work/current" "$releases/current"
    sync "$releases"
}

# Deletes our links in the prefix. Arguments are more conditions for `find`.
delete_links() {
    for directory in bin share share/man; do
        [ ! -d "$prefix/$directory" ] ||
            find "$prefix/$directory/" -maxdepth 3 -type d ! -readable -prune -o \
                -lname "$releases/current/*" "$@" -exec rm {} +
    done
}

install_units() {
    mkdir -p "$prefix/lib/systemd/system"
    for unit in $UNITS; do
        sed "s|=/usr/bin/|=$prefix/bin/|" "$releases/current/lib/systemd/system/$unit" >"$work/$unit"
        sync "$work/$unit"
        mv -Z "$work/$unit" "$prefix/lib/systemd/system"
    done
}

install_release() {
    if is_system_wide && [ -e /usr/libexec/kuma ]; then
        fail "the package kuma is installed; upgrade it with apt or dnf"
    fi
    work=$(mktemp -d "$releases/work.XXXXXX")
    unpack
    plan_links
    switch_release
    while read -r path; do
        mkdir -p "$prefix/${path%/*}"
        [ -e "$prefix/$path" ] || ln -sf "$releases/current/$path" "$prefix/$path"
    done <"$work/links"
    delete_links -xtype l
    for directory in "$releases"/release.*; do
        [ "${directory##*/}" = "$(readlink "$releases/current")" ] || rm -rf "$directory"
    done
    if is_system_wide; then
        if command -v restorecon >/dev/null; then restorecon -R "$releases"; fi
        install_units
        services configure
    fi
    services restart
    echo "Installed ${tarball%.tar.gz} in $prefix. Start with $prefix/share/doc/kuma/README.md."
    case :$PATH: in
        *":$prefix/bin:"*) ;;
        *) echo "Add it to your PATH: export PATH=\"$prefix/bin:\$PATH\"" ;;
    esac
}

uninstall() {
    if [ -e "$releases/current" ]; then
        services check-unused
        if is_system_wide; then
            services disable
            for unit in $UNITS; do rm -f "$prefix/lib/systemd/system/$unit"; done
            [ ! -d /run/systemd/system ] || systemctl daemon-reload
        fi
    fi
    delete_links
    rm -rf "$releases/current" "$releases"/release.*
    echo "Uninstalled from $prefix."
}

main() {
    action=install_release source='' prefix=/usr/local
    [ "$(id -u)" = 0 ] || prefix=$HOME/.local
    while [ $# != 0 ]; do
        case $1 in
            --prefix) prefix=${2:?--prefix needs a directory} && shift ;;
            --prefix=?*) prefix=${1#*=} ;;
            --uninstall) action=uninstall ;;
            -h | --help) usage && exit ;;
            -*) usage >&2 && exit 2 ;;
            *) if [ -z "$source" ]; then source=${1%/}; else fail "name only one release"; fi ;;
        esac
        shift
    done
    [ $action != uninstall ] || [ -z "$source" ] || fail "--uninstall takes no release; did you mean --prefix $source?"
    [ $action = uninstall ] || [ -n "$source" ] || [ "${0%.sh}" != "$0" ] || fail "name the directory or URL of a release"
    source=${source:-$(dirname "$0")}
    [ "$prefix" = /usr/local ] || prefix=$(realpath -m "$prefix")
    releases=$prefix/lib/kuma
    [ $action != uninstall ] || [ -d "$releases" ] || fail "nothing is installed in $prefix; use sudo or --prefix"
    { mkdir -p "$releases" && [ -w "$releases" ]; } || fail "cannot write to $prefix; use sudo or --prefix"
    releases=$(realpath "$releases")
    exec 9<"$releases"
    flock -n 9 || fail "another install.sh is running in $prefix"
    trap 'rm -rf "$releases"/work.*; rmdir "$releases" 2>/dev/null || true' EXIT
    trap 'exit 1' HUP INT TERM
    if [ $action = uninstall ]; then uninstall; else install_release; fi
}

# Last, so that an incomplete download of this script does nothing.
main "$@"
