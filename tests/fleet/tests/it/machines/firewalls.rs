//! Transparent proxying on machines with firewalls, containers and other servers.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use fleet::{Fleet, FleetMachine, until};

use super::{TRANSPARENT, assert_prints, assert_refused, build_mesh_tls, join, share_programs, standalone, token};

/// Prints all that a join may change, without counters and dates.
const HOST_STATE: &str = r"(iptables-save; ip6tables-save) | grep -E '^-|KUMA' || true; ip -br address; ip rule";

/// A container at 172.17.0.2 with the rules of Docker, whose port 80 is published as port 8081.
const CONTAINER: &str = r#"unshare --net sleep infinity >/dev/null 2>&1 &
    echo $! >container
    while [ /proc/$!/ns/net -ef /proc/self/ns/net ]; do :; done
    ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0
    ip link add veth up master docker0 type veth peer name eth0 netns $!
    nsenter -n -t $! sh -c 'ip link set eth0 up; ip address add 172.17.0.2/16 dev eth0; ip route add default via 172.17.0.1'
    echo 1 >/proc/sys/net/ipv4/ip_forward
    iptables -N DOCKER; iptables -A DOCKER -d 172.17.0.2 ! -i docker0 -o docker0 -p tcp --dport 80 -j ACCEPT
    iptables -t nat -N DOCKER; iptables -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
    iptables -t nat -A DOCKER ! -i docker0 -p tcp --dport 8081 -j DNAT --to-destination 172.17.0.2:80
    iptables -t nat -A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE"#;

/// A firewall that drops all incoming connections, except those to some ports.
#[derive(Clone, Copy, Debug)]
pub(super) enum Firewall {
    Nftables,
    Ufw,
    Iptables,
}

impl Firewall {
    /// Writes the configuration, and loads it. `ports` are separated by commas.
    pub(super) fn enable(self, machine: &FleetMachine, ports: &str) {
        machine.sh(&match self {
            Self::Nftables => format!(
                "echo 'flush ruleset
                table inet filter {{ chain input {{ type filter hook input priority filter; policy drop
                    iif lo accept; ct state established,related accept; ct state invalid drop; tcp dport {{ {ports} }} accept
                }}; }}' >/etc/nftables.conf"
            ),
            Self::Ufw => format!("ufw logging off; ufw allow {ports}/tcp; ufw --force enable"),
            Self::Iptables => format!(
                r"printf '%s\n' '*mangle' COMMIT '*nat' COMMIT '*filter' ':INPUT DROP' '-A INPUT -i lo -j ACCEPT' \
                    '-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT' \
                    '-A INPUT -p tcp -m multiport --dports {ports} -j ACCEPT' COMMIT >/etc/rules.v4"
            ),
        });
        self.reload(machine);
    }

    pub(super) fn reload(self, machine: &FleetMachine) {
        machine.sh(match self {
            Self::Nftables => "nft -f /etc/nftables.conf",
            // The flush takes several steps, and fails if `kuma-dp` restores its rules between them.
            Self::Ufw => "/lib/ufw/ufw-init flush-all || /lib/ufw/ufw-init flush-all; /lib/ufw/ufw-init start",
            Self::Iptables => "iptables-restore </etc/rules.v4",
        });
    }
}

/// Like [`Fleet::new`], but also requires the firewalls, and `programs`.
pub(super) fn create_fleet(programs: &str) -> Option<Fleet> {
    let fleet = Fleet::new()?;
    if fleet.router().run(&format!("type curl nft ufw {programs}")).code != 0 {
        test_support::skip(format!("needs curl nft ufw {programs}"));
        return None;
    }
    Some(fleet)
}

fn get(machine: &FleetMachine, url: &str) -> String {
    machine.run(&format!("curl -sfm2 {url}")).stdout
}

#[test]
fn a_firewall_keeps_its_effect_and_its_reload_is_repaired() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let [client, stranger] = ["client", "stranger"].map(|name| fleet.machine(name));
    share_programs(&client);
    join(&client, &token(&cp, "--workload client"), TRANSPARENT);
    for (name, firewall) in [("nftables", Firewall::Nftables), ("ufw", Firewall::Ufw)] {
        let vm = fleet.machine(name);
        for address in ["0.0.0.0:8081", "0.0.0.0:9100", "0.0.0.0:9200"] {
            vm.serve(address);
        }
        firewall.enable(&vm, "8081,9100");
        share_programs(&vm);
        let before = vm.sh(HOST_STATE);
        let web = token(&cp, "--workload web");
        let flags = format!("{TRANSPARENT} --service-port 8081/http");
        let plan = vm.sh(&format!("kuma-dp join {web} {flags} --dry-run; test ! -e lib/kuma-dp"));
        assert!(
            plan.contains(&format!("{name}; its rules")) && plan.contains("9100") && plan.contains("TPROXY"),
            "{plan}"
        );
        assert_eq!(vm.sh(HOST_STATE), before);
        assert!(join(&vm, &web, &flags).contains("\nReady."), "{}", vm.log("dp"));

        let from_stranger = || [8081, 9100, 9200].map(|port| get(&stranger, &format!("{name}.example:{port}")));
        let is_protected =
            || get(&client, &format!("{name}.example:8081")) == name && from_stranger() == ["", name, ""];
        until("only the declared port has changed", is_protected);
        firewall.reload(&vm);
        until("the rules are repaired", || vm.log("dp").contains("they are restored"));
        until("the declared port is protected again", is_protected);
        assert_prints(&cp, "kumactl check", &["RedirectionRepaired", &format!("{name}.example")]);

        vm.sh("kuma-dp leave");
        assert_eq!(vm.sh(HOST_STATE), before);
        assert_eq!(from_stranger(), [name, name, ""]);
    }
}

#[test]
fn a_repair_that_fails_once_for_ipv6_is_completed_and_reported() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    vm.serve("0.0.0.0:8081");
    share_programs(&vm);
    // It fails once if the file `fault` exists, after running the command in that file.
    vm.sh(r#"printf '%s\n' '#!/bin/sh' "[ -e $PWD/fault ] || exec /usr/sbin/ip6tables-nft-restore \"\$@\"" \
        "sh $PWD/fault; rm $PWD/fault; exit 1" >bin/ip6tables-nft-restore; chmod +x bin/ip6tables-nft-restore"#);
    join(&vm, &token(&cp, "--workload web"), &format!("{TRANSPARENT} --service-port 8081/http"));
    let list_rules = || vm.sh("(iptables-save; ip6tables-save) | grep ^-A | sort");
    let installed = list_rules();

    for (repairs, fault) in [(1, "true"), (2, "/usr/sbin/ip6tables-nft-restore --noflush")] {
        run_without_rules(&vm, || vm.write("fault", fault));
        until("the repair is reported", || vm.log("dp").matches("they are restored").count() == repairs);
        assert_eq!(list_rules(), installed, "{fault}");
        vm.sh("test ! -e fault");
    }
}

#[test]
fn an_instance_is_not_ready_while_its_rules_cannot_be_repaired() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let [vm, stranger] = ["vm", "stranger"].map(|name| fleet.machine(name));
    vm.serve("0.0.0.0:8081");
    Firewall::Nftables.enable(&vm, "22");
    share_programs(&vm);
    let report = join(&vm, &token(&cp, "--workload web"), &format!("{TRANSPARENT} --service-port 8081/http"));
    assert!(report.contains("Ready, but it is not verified that calls from other machines arrive"), "{report}");

    vm.sh("mount --bind /dev/null /usr/sbin/xtables-nft-multi");
    Firewall::Nftables.enable(&vm, "8081");
    assert_prints(&vm, "curl -si 127.0.0.1:9902/ready", &["503", "iptables rules cannot be verified or repaired"]);
    assert_prints(&cp, "kumactl check || echo failed with $?", &["RedirectionMissing", "vm.example", "failed with 1"]);

    assert_eq!(get(&stranger, "vm.example:8081"), "");
    // The rule of the manual for older kernels.
    vm.sh("sed -i 's/tcp dport { 8081 }/& socket transparent 1/' /etc/nftables.conf");
    Firewall::Nftables.reload(&vm);
    cp.apply(&[build_mesh_tls("Permissive")]);
    vm.sh("umount /usr/sbin/xtables-nft-multi");
    until("calls arrive through the proxy", || vm.is_ready() && get(&stranger, "vm.example:8081") == "vm");
    until("check passes", || cp.run("kumactl check").code == 0);
}

/// Deletes all rules, and keeps the watcher from restoring them until `act` has returned.
fn run_without_rules(machine: &FleetMachine, act: impl FnOnce()) {
    let watcher = machine.sh("pgrep --ns $$ --nslist net -f '^kuma-dp redirect'");
    machine.sh(&format!("kill -STOP {watcher}; nft flush ruleset"));
    let outcome = catch_unwind(AssertUnwindSafe(act));
    machine.sh(&format!("kill -CONT {watcher}"));
    outcome.unwrap_or_else(|panic| resume_unwind(panic));
}

#[test]
fn nothing_bypasses_the_proxy_while_its_rules_are_deleted() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let [vm, db, stranger] = ["vm", "db", "stranger"].map(|name| fleet.machine(name));
    // A permissive port would answer a call that has left in plaintext.
    cp.apply(&[build_mesh_tls("Permissive")]);
    for (machine, flags) in [(&db, "--redirect-all"), (&vm, "")] {
        machine.serve("0.0.0.0:8081");
        machine.serve("0.0.0.0:9100");
        share_programs(machine);
        let grant = token(&cp, &format!("--workload {}", machine.name()));
        join(machine, &grant, &format!("{TRANSPARENT} --service-port 8081/http {flags}"));
    }
    let list_guard = || vm.run("nft list table inet kuma_mesh");
    until("the instance is guarded", || list_guard().stdout.contains(&format!("{} . 8081", db.ip())));
    // Envoy closes this connection first, so its socket stays in TIME_WAIT.
    let from_same_port = "curl -sfm2 --local-port 20000 --ignore-content-length -H connection:close vm.example:8081";
    until("the port answers", || stranger.run(from_same_port).code == 0);

    run_without_rules(&vm, || {
        assert_eq!(stranger.run(from_same_port).code, 28, "expected a timeout");
        assert_eq!([8081, 9100].map(|port| get(&stranger, &format!("vm.example:{port}"))), ["", "vm"]);
        assert_eq!(get(&vm, &format!("{}:8081", db.ip())), "");
        assert_eq!(get(&vm, "127.0.0.1:8081"), "vm");
        stranger.start("waiting", "curl -sf vm.example:8081");
        until("the caller waits", || !stranger.sh("ss -Htn state syn-sent").is_empty());
    });
    until("the waiting call succeeds", || stranger.log("waiting") == "vm");
    until("calls work again", || get(&vm, "db.example:8081") == "db");
    let list_instances = || vm.run("nft list table inet kuma_mesh_instances");
    let is_redirected = || list_instances().stdout.contains(&format!("{} . 8081", db.ip()));
    assert!(is_redirected() && !vm.sh("iptables-save").contains(&format!("-d {}", db.ip())));
    vm.sh("nft flush set inet kuma_mesh_instances instances_v4");
    until("the set is restored", is_redirected);
    run_without_rules(&db, || assert_eq!(get(&stranger, "db.example:8081"), ""));
    db.sh("kuma-dp leave");
    until("the instance is in no set", || !is_redirected() && !list_guard().stdout.contains(&format!("{} .", db.ip())));

    vm.sh("kuma-dp leave");
    assert_ne!(list_instances().code, 0);
    assert_ne!(list_guard().code, 0);
}

#[test]
fn a_syn_cookie_of_envoy_does_not_reach_the_application() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let [vm, stranger] = ["vm", "stranger"].map(|name| fleet.machine(name));
    vm.serve(format!("{}:8081", vm.ip()).leak());
    vm.serve("0.0.0.0:8082");
    share_programs(&vm);
    join(&vm, &token(&cp, "--workload web"), &format!("{TRANSPARENT} --service-port 8081/http,8082/http"));

    // Each listener now acts as with a full queue. It accepts cookies once it has sent one.
    vm.sh("echo 2 >/proc/sys/net/ipv4/tcp_syncookies");
    let call_both = |caller: &FleetMachine| [8081, 8082].map(|port| get(caller, &format!("{}:{port}", vm.ip())));
    assert_eq!(call_both(&vm), ["vm", "vm"]);
    assert_eq!(call_both(&stranger), ["", ""]);

    cp.apply(&[build_mesh_tls("Permissive")]);
    until("cookies work for a listener on all addresses", || get(&stranger, "vm.example:8082") == "vm");
    vm.sh("echo 1 >/proc/sys/net/ipv4/tcp_syncookies");
    until("both ports answer", || call_both(&stranger) == ["vm", "vm"]);
}

#[test]
fn a_failed_join_restores_the_machine() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    vm.serve("0.0.0.0:8081");
    Firewall::Iptables.enable(&vm, "8081");
    share_programs(&vm);
    vm.sh(r#"printf '#!/bin/sh\n[ "$1" != --version ] || exec /run/envoy --version\nexec sleep 99' >/run/hangs; chmod +x /run/hangs"#);
    let before = vm.sh(HOST_STATE);
    let web = token(&cp, "--workload web");
    let command = format!("kuma-dp join {web} --transparent-proxy --user nobody --service-port 8081");
    for mode in ["--foreground", "--background"] {
        assert_refused(&vm, &format!("{command} {mode} --binary-path /run/hangs --timeout 2s"), "rules are removed");
        until("the machine is as before", || vm.sh(HOST_STATE) == before);
        assert_eq!(get(&cp, "vm.example:8081"), "vm");
    }
    let other_user = fleet.machine("shared");
    share_programs(&other_user);
    other_user.start("application", "setpriv --reuid nobody sleep infinity");
    until("the application runs", || {
        other_user.sh(&format!("cat /proc/{}/comm", other_user.pid("application"))) == "sleep"
    });
    assert_refused(&other_user, &format!("{command} --binary-path /run/envoy"), "its calls would bypass the proxy");
    vm.sh("iptables -t nat -N ISTIO_INBOUND");
    assert_refused(&vm, &format!("{command} --binary-path /run/envoy"), "Istio already redirects");
}

#[test]
fn containers_keep_their_network_and_a_published_port_is_protected() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let [vm, client, stranger] = ["vm", "client", "stranger"].map(|name| fleet.machine(name));
    stranger.serve("0.0.0.0:7000");
    client.serve("0.0.0.0:7000");
    share_programs(&client);
    join(&client, &token(&cp, "--workload client"), &format!("{TRANSPARENT} --service-port 7000/http"));
    vm.sh(CONTAINER);
    share_programs(&vm);
    let web = token(&cp, "--workload web");
    let flags = format!("{TRANSPARENT} --service-port 8081/http");
    assert_refused(&vm, &format!("kuma-dp join {web} {flags}"), "publish the port of a container on 127.0.0.1");
    assert_refused(&vm, &format!("kuma-dp join {web} {flags} --redirect-all"), "network of Docker");

    // This stands for docker-proxy.
    vm.serve("0.0.0.0:8081");
    join(&vm, &web, &flags);
    until("the mesh reaches the published port", || get(&client, "vm.example:8081") == "vm");
    assert_eq!(get(&stranger, "vm.example:8081"), "");
    let from_container = |url| vm.run(&format!("nsenter -n -t $(cat container) curl -sfm2 {url}")).stdout;
    assert_eq!(from_container("stranger.example:7000"), "stranger");
    for url in ["client.example:7000", "client.svc.mesh.local:7000"] {
        until(url, || from_container(url) == "client");
    }

    vm.start("server", "nsenter -n -t $(cat container) python3 -m http.server 80");
    until("the container listens", || vm.run("curl -sf 172.17.0.2").code == 0);
    fleet.router().sh(&format!("ip route add 172.17.0.2 via {} dev v{} onlink", vm.ip(), vm.ip().octets()[2]));
    assert_eq!(get(&stranger, "172.17.0.2"), "", "a route to the container bypasses the proxy");
    run_without_rules(&vm, || {
        vm.sh("iptables -t nat -A PREROUTING -p tcp --dport 8081 -j DNAT --to-destination 172.17.0.2:80");
        assert_eq!(["172.17.0.2", "vm.example:8081"].map(|url| get(&stranger, url)), ["", ""]);
    });
    vm.sh("kuma-dp leave");
    assert_ne!(get(&stranger, "172.17.0.2"), "");
    vm.kill("server");
    vm.sh("kill $(cat container)");
}

#[test]
fn calls_to_a_floating_address_are_reported_as_plaintext_and_then_as_refused() {
    let Some(fleet) = create_fleet("") else { return };
    let cp = standalone(&fleet);
    let [vm, client] = ["vm", "client"].map(|name| fleet.machine(name));
    cp.apply(&[build_mesh_tls("Permissive")]);
    vm.sh("ip address add 10.77.99.2/32 dev eth0");
    fleet.router().sh(&format!("ip route add 10.77.99.2 dev v{}", vm.ip().octets()[2]));
    vm.serve("10.77.99.2:8082");
    vm.serve("0.0.0.0:8081");
    share_programs(&vm);
    let web = token(&cp, "--workload web");
    assert_refused(
        &vm,
        &format!("kuma-dp join {web} {TRANSPARENT} --service-port 8082"),
        "listens on 10.77.99.2:8082, but",
    );
    let report = join(&vm, &web, &format!("{TRANSPARENT} --service-port 8081/http"));
    assert!(report.contains("strict mTLS refuses all calls to 10.77.99.2"), "{report}");

    assert_eq!(get(&client, "10.77.99.2:8081"), "vm");
    client.start("calls", "sh -c 'while :; do curl -sm2 10.77.99.2:8081; sleep 0.2; done'");
    assert_prints(&cp, "kumactl check", &[&format!("web:8081 has accepted calls without mTLS from {}", client.ip())]);
    cp.apply(&[build_mesh_tls("Strict")]);
    assert_prints(&cp, "kumactl check", &["ClientsRefused"]);
}
