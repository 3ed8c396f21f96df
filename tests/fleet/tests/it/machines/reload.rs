//! Proxies are replaced while they serve.

use fleet::resources::{allow_all, identity, inbound, orders_in, resource, to_mesh};
use fleet::{Fleet, FleetMachine, until};
use serde_json::json;

use super::{SERVER, assert_refused, join, share_programs, standalone, token};
use crate::applications::connections::{assert_lossless, start_load};

/// A kept connection to a `tcp` port is one TCP connection from end to end.
const CALLS: &str = "new=127.0.0.1:20001 kept=127.0.0.1:20001 new=127.0.0.1:20002 kept=127.0.0.1:20002";

fn reload(machine: &FleetMachine) -> String {
    format!("kuma-dp reload --pid {}", machine.pid("dp"))
}

fn count_envoys(machine: &FleetMachine) -> usize {
    machine.sh("ss -xl").matches("/admin ").count()
}

fn start_proxies(fleet: &Fleet) -> [std::rc::Rc<FleetMachine>; 2] {
    let mut tcp = orders_in("default");
    tcp["port"] = json!(8090);
    let server = fleet.server_with("cp", "server", &[inbound(8080, "http"), inbound(8090, "tcp")]);
    [server, fleet.client("cp", "client", &[orders_in("default"), tcp])]
}

/// Installs an Envoy that tells its version, and otherwise runs `script`.
fn install_envoy(machine: &FleetMachine, script: &str) {
    machine.write("next", &format!("#!/bin/sh\ncase $1 in *version) exec real-envoy $1;; esac\n{script}"));
    machine.sh("[ -e bin/real-envoy ] || mv bin/envoy bin/real-envoy; chmod +x next; mv next bin/envoy");
}

#[test]
fn no_call_fails_whether_the_new_version_works_or_not() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [server, client] = start_proxies(&fleet);
    start_load(&client, CALLS);
    until("the proxies are ready", || server.is_ready() && client.is_ready());
    let rejecting =
        r#"exec real-envoy --disable-extensions envoy.filters.network/envoy.filters.network.tcp_proxy "$@""#;
    for (script, timeout, reason) in [
        ("exit 7", "1m", "exit status: 7"),
        ("exec sleep 600", "1s", "not ready within 1s"),
        (rejecting, "1m", "the new Envoy has rejected"),
    ] {
        install_envoy(&server, script);
        assert_refused(&server, &format!("{} --timeout {timeout}", reload(&server)), reason);
        assert!(server.admin("/ready").contains("LIVE"));
    }
    assert_eq!(server.log("dp").matches("starting workers").count(), 1, "a failed Envoy has accepted connections");
    install_envoy(&server, r#"exec real-envoy --service-zone upgraded "$@""#);
    for machine in [&server, &client, &server] {
        assert!(machine.sh(&reload(machine)).contains("The proxy runs"));
    }
    assert!(server.admin("/server_info").contains("upgraded"));
    assert_lossless(&client);
    until("the previous Envoy exits", || count_envoys(&client) == 1);
    until("nothing is wrong", || cp.run("kumactl check").code == 0);
    assert!(server.is_running("dp") && client.call(20001).is_ok());
}

#[test]
#[ignore = "long"]
fn a_draining_envoy_gets_changes_from_any_replica_and_ends_with_the_proxy() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 3, "");
    cp.apply(&[identity("identity"), allow_all()]);
    let [server, client] = start_proxies(&fleet);
    start_load(&client, CALLS);
    until("the instance is in service, which changes its Dataplane", || server.is_ready());
    cp.sh("kumactl wait dataplane server");
    let registered = cp.api("/meshes/default/dataplanes/server");
    for index in 0..3 {
        let name = format!("held{index}");
        client.start(&name, "python3 load.py kept=127.0.0.1:20002");
        until("the connection is open", || client.log(&name).contains("started"));
        assert!(server.sh(&reload(&server)).contains("closes those that are left after 1h"));
    }
    assert_refused(&server, &reload(&server), "3 previous processes still have open connections");
    client.sh(&reload(&client));
    cp.apply(&[to_mesh("MeshTimeout", "timeout", json!({"connectionTimeout": "77s"}))]);
    let dump = "curl -s --unix-socket $(find . -path '*/.g0/admin') localhost/config_dump";
    until("the previous Envoy has the change", || client.sh(dump).contains("\"77s\""));
    cp.sh("kumactl wait meshtimeout timeout; kumactl check");
    assert_eq!(cp.api("/meshes/default/dataplanes/server"), registered);
    assert!(!client.sh("cat load.log held?.log").contains("failed"));

    server.stop("dp");
    assert_eq!(count_envoys(&server), 0);
    client.kill("dp");
    until("no process outlives the main one", || client.sh("ss -Hxl; ss -Htl").is_empty());
}

#[test]
#[ignore = "long"]
fn connections_are_closed_and_counted_after_the_drain_time() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    fleet.server_with("cp", "server", &[inbound(8080, "tcp")]);
    let join = format!("kuma-dp join {} --outbound 20001=orders:8080", token(&cp, "--workload web"));
    vm.sh(&format!("KUMA_DATAPLANE_RELOAD_DRAIN_TIME=2s {join} --background"));
    start_load(&vm, "kept=127.0.0.1:20001");
    assert!(vm.sh("kuma-dp reload").contains("Open connections (1)"));
    until("the connection is closed", || vm.log("load").contains("failed"));
    let log = vm.read("lib/kuma-dp/proxy.log");
    assert!(log.lines().any(|line| line.contains("after 2s") && line.contains(r#""connections":1"#)), "{log}");
    vm.sh("kuma-dp leave");
}

#[test]
#[ignore = "long"]
fn a_transparent_proxy_keeps_dns_metrics_and_access_logs_also_without_a_control_plane() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let other = fleet.machine("other");
    let log = json!({"address": "127.0.0.1:5000", "format": {"type": "Plain", "plain": "%REQ(:PATH)%"}});
    let prometheus = json!({"type": "Prometheus", "prometheus": {"port": 5670, "path": "/metrics"}});
    cp.apply(&[
        to_mesh("MeshAccessLog", "log", json!({"backends": [{"type": "Tcp", "tcp": log}]})),
        resource("MeshMetric", "metrics", json!({"default": {"backends": [prometheus]}})),
    ]);
    let handler = "lambda client, *_: [print(line) for line in client.makefile()]";
    vm.start(
        "access",
        &format!(
            "python3 -uc \"import socketserver as s; s.ThreadingTCPServer(('', 5000), {handler}).serve_forever()\""
        ),
    );
    other.serve("127.0.0.1:8081");
    vm.serve("0.0.0.0:8081");
    join(&other, &token(&cp, "--workload orders"), &format!("{SERVER} --outbound 20001=web:8081"));
    share_programs(&vm);
    join(&vm, &token(&cp, "--workload web"), &format!("{SERVER} --transparent-proxy --binary-path /run/envoy"));
    let name = "orders.svc.mesh.local";
    start_load(
        &vm,
        &format!("new={name}:8080 kept={name}:8080 udp={name}:15053 tcp={name}:15053 get=127.0.0.1:9902/ready"),
    );
    start_load(&other, "new=127.0.0.1:20001 kept=127.0.0.1:20001 get=vm.example:5670/metrics");

    assert_refused(&vm, &format!("setpriv --reuid 65534 /run/{}", reload(&vm)), "belongs to another user");
    vm.sh("touch /run/cli; mount --bind /run/kuma-dp /run/cli; mount --bind /bin/false /run/kuma-dp");
    assert_refused(&vm, "/run/cli reload", "/run/kuma-dp has ended with exit status: 1");
    vm.sh("umount /run/kuma-dp; kuma-dp reload");
    until("the previous Envoy exits", || count_envoys(&vm) == 1);
    cp.stop("cp");
    assert!(vm.sh("kuma-dp reload").contains("not connected to the control plane"));
    vm.sh(&format!("curl -sfm9 {name}:8080/last"));
    until("the access log arrives", || vm.log("access").contains("/last"));
    cp.start_again("cp");
    until("the proxy is online again", || cp.run("kumactl get proxies").stdout.matches("Online").count() == 2);
    assert_lossless(&vm);
    assert_lossless(&other);
}
