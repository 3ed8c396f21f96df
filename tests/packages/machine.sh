#!/usr/bin/env bash
# Installs a release on a fresh Debian that boots with systemd in namespaces, and runs a mesh from it. Needs root.
# usage: tests/packages/machine.sh RELEASE_DIRECTORY [deb|rpm|script|unpacked|tutorial|previous]...
# `previous` upgrades from the Debian package in the directory PREVIOUS_BIN, and rolls back.
release=$(realpath -e "${1:?name the directory of a release}") || exit
cd "$(dirname "$0")/../.." || exit
source tests/packages/assertions.sh
shift
[ $# != 0 ] || set -- deb rpm script unpacked tutorial ${PREVIOUS_BIN:+previous}

packages=systemd,dbus,ca-certificates,iptables,iproute2,curl,python3,rpm
base=${XDG_CACHE_HOME:-$HOME/.cache}/kuma-tests/bookworm-$(sha256sum <<<$packages | cut -c1-12).tar
if [ ! -e "$base" ]; then
    mkdir -p "$(dirname "$base")"
    mmdebstrap --quiet --variant=apt --format=tar --include=$packages bookworm "$base.partial"
    mv "$base.partial" "$base"
fi
work=$(mktemp -d) init=''
cgroup=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)/kuma-test-$$

inside() { timeout 900 nsenter --target "$init" --all --root --wd env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin "$@"; }

# The kernel's settings are read-only, so that systemd does not change those of the host.
become_systemd() {
    set -e
    mount --bind "$1" "$1" && cd "$1"
    mount --mkdir --bind -o ro "$2" release
    mount -t proc proc proc && mount --bind -o ro proc/sys proc/sys
    mount -t sysfs -o ro sysfs sys && mount -t cgroup2 cgroup2 sys/fs/cgroup
    mount -t tmpfs -o mode=755 tmpfs dev && cp -a /dev/{null,zero,full,random,urandom,tty} dev
    mount --mkdir -t devpts -o newinstance,ptmxmode=666 devpts dev/pts && ln -s pts/ptmx dev/ptmx
    hostname machine
    ip link add eth0 up type veth peer name peer && ip link set peer up
    ip address add 10.0.0.1/24 dev eth0 && ip route add default dev eth0
    pivot_root . mnt && umount --lazy /mnt && mount --make-rshared /
    exec env -i container=kuma-test /lib/systemd/systemd
}
export -f become_systemd

boot() {
    mkdir "$cgroup"
    (
        echo $BASHPID >"$cgroup/cgroup.procs"
        exec unshare --mount --pid --net --uts --ipc --cgroup --kill-child bash -c 'become_systemd "$@"' - "$work/root" "$release"
    ) &
    eventually '^[0-9]+$' pgrep --parent $! --exact systemd
    init=${BASH_REMATCH[0]}
    eventually '^active' inside systemctl is-active multi-user.target
}

power_off() {
    [ -d "$cgroup" ] || return 0
    disown -a
    echo 1 >"$cgroup/cgroup.kill"
    eventually 'populated 0' cat "$cgroup/cgroup.events"
    find "$cgroup" -depth -type d -delete
    init=''
}

clean_up() {
    [ -z "$init" ] || inside journalctl --no-pager --lines 60 --unit 'kuma-*' | cut -c1-300 || true
    power_off
    rm -rf "$work"
}
trap clean_up EXIT

for method in "$@"; do
    say "== $method =="
    rm -rf "$work/root" && mkdir "$work/root" && tar -xf "$base" -C "$work/root"
    cp -r --parents tests/packages "$work/root"
    echo '127.0.0.1 localhost machine' >"$work/root/etc/hosts"
    echo machine >"$work/root/etc/hostname"
    echo 'nameserver 10.0.0.53' >"$work/root/etc/resolv.conf"
    case $method in
        tutorial) phases=(tutorial) ;;
        previous) phases=(upgrade_from_previous) && cp "$PREVIOUS_BIN"/kuma_*.deb "$work/root/previous.deb" ;;
        *) phases=(first_boot second_boot) ;;
    esac
    for phase in "${phases[@]}"; do
        boot
        inside bash /tests/packages/scenario.sh "$method" "$phase"
        power_off
    done
done
say passed
