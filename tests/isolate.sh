#!/usr/bin/env bash
# usage: tests/isolate.sh COMMAND...
# Runs the command in a new network namespace, from which no packet and no name lookup can leave the machine.
# If the system allows no such namespace, warns and runs the command without one; with CI set, fails instead.
set -euo pipefail

create_network() {
    ip link set lo up
    # Control planes and browsers behave differently on a machine that has only loopback addresses, and kube-apiserver does not
    # start without a default route. Both ends of this link are in the namespace.
    ip link add eth0 type veth peer name dead-end
    if [ "$(cat /proc/sys/net/ipv6/conf/eth0/disable_ipv6 2>/dev/null)" = 0 ]; then
        # Link-local addresses appear after a delay, and Chromium aborts its requests when an address appears.
        ip link set eth0 addrgenmode none
        ip link set dead-end addrgenmode none
        ip address add fd00:7e57::1/128 dev eth0 nodad
    fi
    ip link set dead-end up
    ip link set eth0 up
    ip address add 198.51.100.1/32 dev eth0
    ip route add default dev eth0
    # Connections and lookups fail at once instead of timing out. Only the rule for local addresses comes before this one.
    ip rule add priority 1 unreachable
}

# Unix sockets cross network namespaces, and the daemons behind these ones resolve names for the C library.
hide_resolvers() {
    local socket
    for socket in /run/{nscd/socket,systemd/resolve/io.systemd.Resolve,dbus/system_bus_socket,avahi-daemon/socket}; do
        [ ! -S "$socket" ] || mount --bind /dev/null "$socket"
    done
}

if [ "${1:-}" = --inside ]; then
    PATH=$PATH:/usr/sbin:/sbin create_network
    hide_resolvers
    # A user other than root had capabilities only for the setup.
    exec setpriv --inh-caps=-all --ambient-caps=-all -- "${@:2}"
fi

isolate=(unshare --net --mount)
[ "$(id -u)" = 0 ] || isolate+=(--map-current-user --keep-caps)
isolate+=("$0" --inside)
if error=$("${isolate[@]}" true 2>&1); then
    exec "${isolate[@]}" "$@"
fi
echo "the tests are not isolated from the network: $error" >&2
[ -z "${CI:-}" ] || exit 1
exec "$@"
