#!/usr/bin/env bash
# What an operator does on the machine of machine.sh, which loses power between the two phases.
# usage: scenario.sh METHOD PHASE
cd / && grep -qsx kuma-test /run/systemd/container || exit
source tests/packages/assertions.sh
method=$1
PATH=$PATH:/opt/kuma/bin

# Also upgrades: a second installation replaces the files and runs the same scripts.
install_release() {
    case $method in
        deb | previous) apt-get install --yes --reinstall /release/*.deb ;;
        # Debian's libraries are not in the database of rpm.
        rpm) rpm --reinstall --nodeps /release/*.rpm ;;
        script) rm -f /usr/local/share/doc/kuma/README.md && sh /release/install.sh ;;
        unpacked)
            mkdir /opt/kuma && tar -xf /release/kuma-*-linux-*.tar.gz -C /opt/kuma --strip-components=1
            sed s,/usr/bin,/opt/kuma/bin, /opt/kuma/lib/systemd/system/kuma-cp.service >/etc/systemd/system/kuma-cp.service
            /opt/kuma/libexec/kuma/services.sh configure /opt/kuma && userdel kuma-dp
            ;;
    esac
}

uninstall() {
    case $method in
        deb) apt-get purge --yes kuma ;;
        rpm) rpm --erase kuma ;;
        script) sh /release/install.sh --uninstall ;;
    esac
}

show() { systemctl show --value --property "$1" "$2"; }
call() { curl --silent --show-error --max-time 5 http://backend.svc.mesh.local:8080; }
join() { $(kumactl generate join-token --workload "$1" --address 10.0.0.1) --name "$1" "${@:2}"; }
apply() { prints '.*' kumactl apply -f - <<<"{type: $1, mesh: default, name: test, spec: $2}"; }

start_application() {
    echo hello >/srv/index.html
    systemd-run --quiet python3 -m http.server 7001 --bind 127.0.0.1 --directory /srv
}

apply_identity() {
    apply MeshIdentity '{selector: {dataplane: {matchLabels: {}}},
        provider: {type: Bundled, bundled: {autogenerate: {enabled: true}, insecureAllowSelfSigned: true}}}'
}

join_proxies() {
    say "two proxies join, and calls need mTLS and a permission"
    start_application
    prints 'kuma-dp@.*spiffe://' join backend --state-dir /var/lib/backend --service-port 7001 --protocol http
    prints kuma-dp.service join client --transparent-proxy --exclude-outbound-ports 5678 --exclude-inbound-ports 5678,8080
    prints '^active' show ActiveState kuma-dp
    eventually 'access denied' call
    apply MeshTrafficPermission '{rules: [{default: {allow: [
        {spiffeID: {type: Exact, value: "spiffe://default.default.mesh.local/workload/client"}}]}}]}'
    eventually hello call
    refuses 'Empty reply|reset' curl -sS --max-time 5 http://10.0.0.1:8080
}

restart_proxies() {
    systemctl restart 'kuma-dp*'
    eventually hello call
}

start_calls() { until [ -e /run/stop ]; do call || true; sleep 0.1; done >/run/calls 2>&1 & }

check_calls() {
    touch /run/stop && wait && rm /run/stop
    prints '^hello$' sort -u /run/calls
}

first_boot() {
    say "installs beside another Envoy, and starts nothing"
    ln -s false /usr/bin/envoy
    prints '.*' install_release
    prints inactive show ActiveState kuma-cp
    [ "$method" = unpacked ] || prints '^$' systemd-analyze verify --man=no kuma-{cp,dp,dp@a}.service

    say "a typo fails the start, and a replica that waits for its peers is not active"
    echo KUMA_MODE=zon >/etc/kuma/kuma-cp.env
    refuses failed systemctl start kuma-cp
    systemctl stop kuma-cp
    echo 0123456789abcdef | install -m 640 -g kuma-cp /dev/stdin /etc/kuma/secret
    printf 'KUMA_STORE_RAFT_%s\n' LISTEN=10.0.0.1:5684 PEERS=10.0.0.1:5684,10.0.0.2:5684 SECRET_FILE=/etc/kuma/secret \
        >/etc/kuma/kuma-cp.env
    refuses '^$' timeout 3 systemctl start kuma-cp
    eventually 'Opening the store' show StatusText kuma-cp
    systemctl stop kuma-cp && rm -r /etc/kuma/{secret,kuma-cp.env} /var/lib/kuma-cp

    say "the control plane serves as soon as it is active"
    systemctl enable --quiet --now kuma-cp
    apply_identity

    say "only the reader of the token file is an administrator"
    refuses 'sudo kumactl' runuser -u nobody -- "$(command -v kumactl)" --no-config get meshes
    refuses 403 curl -fsS 127.0.0.1:5681/meshes

    join_proxies
    check_sandbox
    [ "$method" = unpacked ] || check_upgrade
    systemctl disable --quiet kuma-cp
}

check_sandbox() {
    say "the sandbox is in force, and access logs and Lua work in it"
    local unit path backends=''
    for unit in kuma-cp kuma-dp; do
        prints 'CapEff:.0{16}.*NoNewPrivs:.1.Seccomp:.2' cat "/proc/$(show MainPID $unit)/status"
        refuses Read-only nsenter --mount --target "$(show MainPID $unit)" touch /var/lib/file
        prints OK systemd-analyze security --threshold=25 $unit
    done
    for path in /dev/stdout /tmp/access.log /var/log/kuma-dp/access.log; do
        backends+="{type: File, file: {path: $path, format: {type: Plain, plain: 'logged %RESP(lua)%'}}},"
    done
    local client='targetRef: {kind: Dataplane, labels: {kuma.io/workload: client}}'
    apply MeshProxyPatch "{$client, default: {appendModifications: [{httpFilter: {operation: AddFirst, value: '{name: lua,
        typedConfig: {\"@type\": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, defaultSourceCode:
        {inlineString: \"function envoy_on_response(r) r:headers():add([[lua]], [[by-lua]]) end\"}}}'}}]}}"
    apply MeshAccessLog "{$client, to: [{targetRef: {kind: Mesh}, default: {backends: [$backends]}}]}"
    eventually by-lua eval 'call; cat /var/log/kuma-dp/access.log'
    eventually 'logged by-lua' cat /tmp/access.log
    eventually 'logged by-lua' journalctl --unit kuma-dp
}

check_upgrade() {
    say "an upgrade restarts the control plane with its settings, reloads the proxies, and loses no call"
    local control_plane proxy
    # Each connection from before the permission would deny one more call.
    restart_proxies
    control_plane=$(show MainPID kuma-cp) proxy=$(show MainPID kuma-dp)
    echo '# changed' >>/etc/kuma/kuma-cp.yaml
    start_calls
    prints 'The proxy runs.*The proxy runs' install_release
    systemctl reload 'kuma-dp*'
    local envoy
    envoy=$(find /usr -path '*/libexec/kuma/envoy')
    mv "$envoy" "$envoy.good" && cp /bin/false "$envoy"
    refuses failed systemctl reload kuma-dp
    mv "$envoy.good" "$envoy"
    eventually 'previous version keeps serving' journalctl --unit kuma-dp
    check_calls
    [ "$(show MainPID kuma-cp)" != "$control_plane" ]
    [ "$(show MainPID kuma-dp)" = "$proxy" ]
    prints '# changed' cat /etc/kuma/kuma-cp.yaml

    say "the control plane restarts itself for a setting of the group"
    prints '.*' kumactl raft set --restart ipam.meshService.cidr=244.0.0.0/8
    eventually 'have changed: restarting.*default resources exist' journalctl --unit kuma-cp
    eventually '^active' show ActiveState kuma-cp

    say "a proxy reports that its control plane is down"
    systemctl stop kuma-cp
    eventually Degraded show StatusText kuma-dp
    eventually hello call
}

second_boot() {
    say "the machine has booted, while its proxies wait for the control plane"
    start_application
    eventually 'Waiting for the control plane' show StatusText kuma-dp
    prints activating show ActiveState kuma-dp
    # A waiting proxy must start Envoy even after its own file was replaced.
    [ "$method" = unpacked ] || prints '.*' install_release
    prints inactive show ActiveState kuma-cp
    systemctl enable --quiet --now kuma-cp
    eventually hello call
    eventually '^Ready' show StatusText kuma-dp
    prints '^0$' show NRestarts kuma-dp

    say "removal is refused until the proxies have left"
    [ "$method" = unpacked ] || refuses 'kuma-dp leave --state-dir "/var/lib/backend"' uninstall
    prints hello call
    prints revoked kuma-dp leave
    prints revoked kuma-dp leave --state-dir /var/lib/backend
    prints '^$' find /etc/systemd -name 'kuma-dp*' -o -name 'kuma-redirect*'
    [ "$method" != unpacked ] || return 0
    check_proxy_without_join

    say "removal keeps the data, and a new installation uses it"
    prints 'data of the control plane stays' uninstall
    prints '^$' find /usr /etc/systemd -name '*kuma*'
    [ "$method" != deb ] || [ ! -e /etc/kuma ]
    refuses connect curl -sS 127.0.0.1:5681
    prints '.*' install_release
    systemctl start kuma-cp
    prints test kumactl get meshidentities
    [ "$method" = rpm ] || check_failed_upgrade
    [ "$method" != deb ] || check_replica
}

check_failed_upgrade() {
    say "an upgrade leaves the control plane running if it refuses the settings"
    control_plane=$(show MainPID kuma-cp)
    cp /etc/kuma/kuma-cp.yaml /run && echo 'stoer: {}' >>/etc/kuma/kuma-cp.yaml
    refuses 'stoer: unknown field.*keeps running' install_release
    [ "$(show MainPID kuma-cp)" = "$control_plane" ]
    cp /run/kuma-cp.yaml /etc/kuma

    say "an upgrade fails if the control plane does not start again"
    cp /etc/kuma/kuma-cp.env /run && echo KUMA_MODE=zon >>/etc/kuma/kuma-cp.env
    refuses 'kuma-cp is not ready' install_release
    cp /run/kuma-cp.env /etc/kuma
    if [ "$method" = deb ]; then prints '.*' apt-get install --yes /release/*.deb; else prints '.*' install_release; fi
    prints '^active' show ActiveState kuma-cp
}

check_replica() {
    say "the user of the control plane restores a backup"
    prints '.*' kumactl backup create /root/backup
    systemctl stop kuma-cp && find /var/lib/kuma-cp/.kuma/store -mindepth 1 ! -name cluster.keys -delete
    install -m 640 -g kuma-cp /root/backup /etc/kuma
    prints '.*' runuser -u kuma-cp -- kuma-cp restore -c /etc/kuma/kuma-cp.yaml /etc/kuma/backup
    systemctl start kuma-cp
    prints test kumactl get meshidentities

    say "the example in kuma-cp.env joins a group, and the replica reports a lost quorum"
    systemctl stop kuma-cp && rm -r /var/lib/kuma-cp/.kuma
    ip address flush eth0 && ip address add 10.0.0.2/24 dev eth0
    ip netns add first && ip link set peer netns first up
    ip -n first link set lo up && ip -n first address add 10.0.0.1/24 dev peer
    systemd-run --quiet --unit first --uid 0 --service-type notify -p NetworkNamespacePath=/run/netns/first \
        --setenv KUMA_STORE_RAFT_LISTEN=10.0.0.1:5684 kuma-cp run
    prints '.*' nsenter --net=/run/netns/first kumactl raft add 10.0.0.2:5684
    install -m 640 -g kuma-cp join-token /etc/kuma
    sed -i 's/^#KUMA/KUMA/' /etc/kuma/kuma-cp.env
    timeout 60 systemctl start kuma-cp
    eventually '10.0.0.2:5684 +(voter|follower)' kumactl raft status
    systemctl stop first
    eventually Degraded show StatusText kuma-cp
    timeout 60 systemctl restart kuma-cp
    prints Degraded show StatusText kuma-cp
}

check_proxy_without_join() {
    say "the unit also runs a proxy with a Dataplane of the operator"
    refuses Assertion systemctl start kuma-dp
    install -m 644 /var/lib/kuma-cp/.kuma/kuma-cp.crt /etc/kuma/ca.crt
    kumactl generate dataplane-token --name web --workload web --valid-for 1h | install -m 640 -g kuma-dp /dev/stdin /etc/kuma/token
    echo '{type: Dataplane, mesh: default, name: web, labels: {kuma.io/workload: web}, networking: {address: 10.0.0.1}}' \
        >/etc/kuma/dataplane.yaml
    cat >/etc/kuma/kuma-dp.env <<EOF
KUMA_CONTROL_PLANE_URL=https://10.0.0.1:5678
KUMA_CONTROL_PLANE_CA_CERT_FILE=/etc/kuma/ca.crt
KUMA_DATAPLANE_RUNTIME_TOKEN_PATH=/etc/kuma/token
KUMA_DATAPLANE_RUNTIME_RESOURCE_PATH=/etc/kuma/dataplane.yaml
EOF
    timeout 60 systemctl enable --quiet --now kuma-dp
    refuses 'already set up' join client
    refuses 'kuma-dp still runs' uninstall
    systemctl stop kuma-dp && rm /etc/kuma/{ca.crt,token,dataplane.yaml,kuma-dp.env}
    prints '.*' kumactl install transparent-proxy
    refuses 'iptables still redirects' uninstall
    prints '.*' kumactl uninstall transparent-proxy
}

upgrade_from_previous() {
    say "the previous release runs a mesh"
    prints '.*' apt-get install --yes /previous.deb
    systemctl enable --quiet --now kuma-cp
    apply_identity
    join_proxies
    restart_proxies

    say "the upgrade reloads the proxies, and loses no call"
    start_calls
    prints 'The proxy runs.*The proxy runs' install_release
    eventually 'Online.*Online' kumactl inspect dataplanes
    check_calls
    eventually '^passed' eval 'kumactl check >/run/check && ! grep Outdated /run/check && echo passed; cat /run/check'

    say "the rollback loses no call"
    start_calls
    prints '.*' apt-get install --yes --allow-downgrades /previous.deb
    eventually 'Online.*Online' kumactl inspect dataplanes
    check_calls
    restart_proxies
}

tutorial() {
    say "a user without root installs the release, and follows the first page of its manual to a canary"
    useradd --create-home reader
    prints Installed su - reader -c 'sh /release/install.sh'
    sed -n '/^```sh/,/^```/{//!p}' ~reader/.local/share/doc/kuma/docs/start/machines.md >/tmp/tutorial.sh
    prints 'spiffe://.*[0-9] v1.*[0-9] v2' su - reader -c 'bash /tmp/tutorial.sh'
    prints Uninstalled su - reader -c 'sh /release/install.sh --uninstall'
}

"$2"
