#!/usr/bin/env bash
# Tests install.sh without root, on small releases whose programs only print their version.
cd "$(dirname "$0")/../.." || exit
source tests/packages/assertions.sh

work=$(mktemp -d)
trap 'jobs -p | xargs -r kill; rm -rf "$work"' EXIT
home="$work/a user" prefix="$work/a user/.local" as_user=()
mkdir "$home"
if [ "$(id -u)" = 0 ]; then
    chown nobody "$work" "$home"
    as_user=(setpriv --reuid nobody --regid 65534 --clear-groups)
fi

# release VERSION [EXIT_CODE]
release() {
    local tree=$work/trees/$1 program arch
    mkdir -p "$work/$1" "$tree"/{bin,libexec/kuma,share/man/man1,share/doc/kuma}
    for program in bin/{kuma-cp,kuma-dp,kumactl} libexec/kuma/envoy; do
        printf '#!/bin/sh\necho %s; exit %s\n' "$1" "${2:-0}" >"$tree/$program"
        chmod +x "$tree/$program"
    done
    touch "$tree/share/man/man1/only-in-$1.1"
    cp deploy/packages/services.sh "$tree/libexec/kuma"
    cp deploy/packages/install.sh "$work/$1"
    for arch in amd64 arm64; do tar -C "$work/trees" -czf "$work/$1/kuma-$1-linux-$arch.tar.gz" "$1"; done
    (cd "$work/$1" && sha256sum kuma-* >SHA256SUMS)
}
installer() { env -C / HOME="$home" no_proxy='*' "${as_user[@]}" sh "$work/1/install.sh" "$@"; }
versions() { for program in kuma-cp kuma-dp kumactl; do "$prefix/bin/$program"; done | xargs; }
umask 022
release 1 && release 2 && release 3 && release 4 127

say "installs from its own directory, and changes nothing the second time"
prints 'Add it to your PATH' installer
first=$(realpath "$prefix/bin/kuma-dp")
prints Installed installer
prints 1 "$first"

say "a damaged, unusable or missing release leaves the installed one"
for file in "$work"/3/*.gz; do echo >>"$file"; done
refuses 'does not match its checksum' installer "$work/3"
refuses 'do not run here' installer "$work/4"
refuses 'could not get' installer "$work/5"
: >"$work/3/SHA256SUMS"
refuses 'must list one tarball' installer "$work/3"
prints '1 1 1' versions

say "runs no release that another user could have planted"
refuses 'name the directory' env -C "$work/2" HOME="$home" "${as_user[@]}" sh -c 'sh <install.sh'
mkdir -m 1777 "$work/shared"
[ "$(id -u)" != 0 ] || install -o daemon "$work"/2/* "$work/shared"
refuses 'everyone can write' installer "$work/shared"

say "all programs have one version, at whichever step an upgrade is killed"
for step in tar mv ln sync rm; do
    mkdir "$work/kill-$step"
    printf '#!/bin/sh\n%s\n' "kill -9 \$PPID" >"$work/kill-$step/$step"
    chmod +x "$work/kill-$step/$step"
    PATH=$work/kill-$step:$PATH refuses '.*' installer "$work/2"
    prints '1 1 1|2 2 2' versions
done
prints Installed installer
prints '1 1 1' versions

say "upgrades from a URL, and leaves nothing of other releases"
python3 -u -m http.server 0 --bind 127.0.0.1 --directory "$work" >"$work/http.log" 2>&1 &
eventually 'port ([0-9]+)' cat "$work/http.log"
prints Installed installer "http://127.0.0.1:${BASH_REMATCH[1]}/2/"
prints '2 2 2' versions
prints '^only-in-2.1$' ls "$prefix/share/man/man1"
prints '^current.release.{7}$' ls "$prefix/lib/kuma"

say "uninstalls, and neither deletes nor replaces other files"
rm "$prefix/bin/kumactl" && echo other >"$prefix/bin/kumactl"
refuses 'was not installed by this script' installer
prints Uninstalled installer --uninstall --prefix "$prefix"
prints '^kumactl$' find "$prefix" ! -type d -printf %f
refuses 'nothing is installed' installer --uninstall
