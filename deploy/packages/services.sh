#!/bin/sh
# What the Debian package, the RPM package and install.sh do besides copying files.
# usage: services.sh configure|restart|check-unused|disable PREFIX
set -eu
PATH=$PATH:/usr/sbin:/sbin
prefix=$2
# Has bin and share: /usr, or PREFIX/lib/kuma/current for install.sh.
tree=${0%/libexec/kuma/services.sh}

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}
has_systemd() { [ -d /run/systemd/system ]; }
property() { systemctl show --property="$1" --value kuma-cp; }

# The operator may have a unit of the same name for another program, such as Kuma's.
is_our_control_plane() { has_systemd && property ExecStart | grep -qF "path=$prefix/bin/kuma-cp "; }

# Prints the IDs of the running proxies of this installation. With " (deleted)", only those of an earlier release.
proxies() {
    find /proc -maxdepth 2 -name exe \( -lname "$prefix/bin/kuma-dp$1" -o -lname "$prefix/lib/kuma/*/kuma-dp$1" \) \
        2>/dev/null | cut -d/ -f3 | xargs
}

add_user() {
    getent group "$1" >/dev/null || groupadd --system "$1"
    getent passwd "$1" >/dev/null || useradd --system --gid "$1" --no-create-home --home-dir "$2" --shell /bin/false "$1"
}

configure() {
    add_user kuma-cp /var/lib/kuma-cp
    add_user kuma-dp /nonexistent
    # An import or a restore needs this directory before the first start.
    [ -e /var/lib/kuma-cp ] || install -d -m 700 -o kuma-cp -g kuma-cp /var/lib/kuma-cp
    [ -e /etc/kuma ] || install -d /etc/kuma
    for file in kuma-cp.yaml kuma-cp.env; do
        [ -e /etc/kuma/$file ] || install -m 640 -g kuma-cp "$tree/share/kuma/config/$file" /etc/kuma
    done
    # Otherwise Ubuntu restarts outdated proxies after each run of apt.
    if [ -d /etc/needrestart/conf.d ]; then
        echo "\$nrconf{override_rc}{qr(^kuma-dp)} = 0;" >/etc/needrestart/conf.d/kuma-dp.conf
    fi
    for program in kuma-cp kuma-dp kumactl; do
        [ "$prefix" != /usr ] || [ ! -e /usr/local/bin/$program ] ||
            echo "Warning: /usr/local/bin/$program comes before /usr/bin/$program in the PATH." >&2
    done
    if has_systemd; then systemctl daemon-reload; fi
}

# A proxy that cannot reload keeps serving. A restart would interrupt its calls, so that is left to the operator.
reload_proxies() {
    # The iptables rules stay in place meanwhile.
    if has_systemd; then systemctl try-restart kuma-redirect.service 2>/dev/null || true; fi
    for process in $(proxies ' (deleted)'); do
        # Only the main process takes the request.
        if [ ! -e "/proc/$process" ] || grep -qszxE -e '--successor|redirect|wait' "/proc/$process/cmdline"; then continue; fi
        "$tree/bin/kuma-dp" reload --pid "$process" ||
            echo "Warning: the proxy in process $process keeps running the previous release. Reload or restart it later." >&2
    done
}

# Checks the file of the running control plane, with its variables. The new release may refuse what the old one took.
validate_settings() {
    file=$(property ExecStart | sed -nE 's/.* (--config-file[ =]|-c )([^ ]+) .*/\2/p')
    variables=/proc/$(property MainPID)/environ
    [ -n "$file" ] && [ -r "$variables" ] || return 0
    { grep -z ^KUMA_ "$variables" || true; printf '%s\0' "$tree/bin/kuma-cp" validate --config-file "$file"; } |
        (cd "${variables%/*}/cwd" && xargs -0 env >/dev/null)
}

restart_control_plane() {
    is_our_control_plane || return 0
    case $(property ActiveState) in
        inactive | failed | deactivating) return ;;
    esac
    action=restart
    [ "$(readlink "/proc/$(property MainPID)/exe")" != "$(realpath "$tree/bin/kuma-cp")" ] || action=start
    [ $action = start ] || validate_settings ||
        fail "Error: the release is installed, but refuses the settings. The previous kuma-cp keeps running." \
            "Correct them, and repeat this command."
    echo "Waiting until kuma-cp runs this release."
    # The stop takes at most 90 s. A failure keeps automation from going on to the next replica.
    timeout 180 systemctl $action kuma-cp ||
        fail "Error: the release is installed, but kuma-cp is not ready. See: journalctl -u kuma-cp" \
            "Repair or stop it, and repeat this command."
}

# Without kuma-dp, a machine with redirected traffic has no network, and cannot even download the package again.
check_unused() {
    commands=$(grep -hsF "ExecStart=\"$tree/bin/kuma-dp\"" /etc/systemd/system/kuma-dp*.service.d/10-join.conf |
        sed 's/.* run --state-dir/  sudo kuma-dp leave --state-dir/')
    [ -z "$commands" ] || fail "Error: this machine is still in a mesh. Nothing was removed. First run:" "$commands"
    running=$(proxies '*')
    [ -z "$running" ] || fail "Error: kuma-dp still runs (process $running). Stop it, or run: kuma-dp leave [--state-dir DIRECTORY]"
    [ "$prefix" = /usr ] || [ "$prefix" = /usr/local ] || return 0
    if { iptables-nft-save || iptables-save || true; iptables-legacy-save; } 2>/dev/null | grep -q KUMA_MESH; then
        fail "Error: iptables still redirects the traffic of this machine to a proxy. Nothing was removed." \
            "First run 'kuma-dp leave', or 'kumactl uninstall transparent-proxy'."
    fi
}

disable() {
    if is_our_control_plane; then systemctl stop kuma-cp; fi
    # Unlike `systemctl disable`, this works without systemd, and skips the units of the operator.
    for link in /etc/systemd/system/multi-user.target.wants/kuma-[cd]p*.service; do
        case $(realpath -m "$link") in "$prefix"/lib/systemd/system/*) rm "$link" ;; esac
    done
    rm -f /etc/needrestart/conf.d/kuma-dp.conf
    rmdir /var/lib/kuma-cp 2>/dev/null || [ ! -e /var/lib/kuma-cp ] ||
        echo "The data of the control plane stays in /var/lib/kuma-cp."
}

case $1 in
    configure) configure ;;
    restart)
        restart_control_plane
        reload_proxies
        ;;
    check-unused) check_unused ;;
    disable) disable ;;
    *) fail "unknown command: $1" ;;
esac
