//! Proxies that start from their cache.

use fleet::resources::{allow_all, inbound, orders_in};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use serde_json::json;
use tokio::time::Instant;

use super::{SERVER, join, share_programs, standalone, token, wait_for_watcher_exit};

fn is_cached(machine: &FleetMachine) -> bool {
    machine.get(9902, "/ready").is_some_and(|text| text.contains("running from the cached configuration"))
}

#[test]
#[ignore = "long"]
fn joined_machines_reboot_while_the_control_plane_is_silent() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let orders = fleet.machine("orders");
    let web = fleet.machine("web");
    orders.serve("127.0.0.1:8081");
    join(&orders, &token(&cp, "--workload orders"), SERVER);
    share_programs(&web);
    join(&web, &token(&cp, "--workload web"), "--transparent-proxy --redirect-mesh-only --binary-path /run/envoy");
    let call_succeeds = || web.run("curl -sfm2 orders.svc.mesh.local:8080").stdout == "orders";
    until("the call succeeds", call_succeeds);
    cp.sh("kumactl rotate control-plane-ca --timeout 60s");
    until("the endpoint is cached", || {
        web.run(&format!("zgrep -F {} lib/kuma-dp/work/kuma-xds-cache/config.gz", orders.ip())).code == 0
    });

    fleet.isolate("cp");
    for machine in [&orders, &web] {
        machine.kill("dp");
        wait_for_watcher_exit(machine);
        machine.sh("iptables -t nat -F; : >dp.log");
        machine.start_again("dp");
    }
    println!("calls work after {:?}", within(seconds(30), "both have restarted", call_succeeds));
    until("both report it", || is_cached(&orders) && is_cached(&web));
    within(seconds(120), "check names the proxy", || cp.run("kumactl check").text.contains("web.example"));
    println!("{}", cp.run("kumactl check").text);
    assert!(!orders.log("dp").contains("\nReady"), "{}", orders.log("dp"));

    fleet.heal();
    until("both are connected", || [&orders, &web].iter().all(|it| it.log("dp").contains("\nReady")));
    assert!(call_succeeds() && !is_cached(&web));
    assert_eq!(orders.sh("kuma-dp leave >/dev/null; find . -name config.gz"), "");
}

#[test]
#[ignore = "long"]
fn default_directories_survive_a_restart_and_a_new_pod_address_does_not() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let pod = fleet.server("cp", "pod");
    let vm = fleet.client("cp", "vm", &[orders_in("default")]);
    let run = "kuma-dp run --cp-address https://cp.example:5678 --ca-cert-file ca.crt --dataplane-token-file token \
               --dataplane-file dp.yaml";
    let in_pod = |address: &str| format!("POD_NAME=pod INSTANCE_IP={address} TMPDIR=/run/volume {run}");
    [&pod, &vm].iter().for_each(|machine| machine.kill("dp"));
    pod.sh("mkdir -m 777 /run/volume");
    pod.start("dp", &in_pod("10.0.0.1"));
    vm.start("dp", run);
    until("the call succeeds", || vm.call(20001).is_ok());
    vm.stop("dp");
    cp.kill("cp");
    pod.kill("dp");
    [&pod, &vm].iter().for_each(|machine| machine.start_again("dp"));
    let traffic = vm.traffic(CallKind::Post, 20001);
    let start = Instant::now();
    assert_eq!(pod.sh("find /run/volume -mindepth 1 -maxdepth 1 -printf %m"), "700");

    cp.start_again("cp");
    until("both are connected", || !is_cached(&pod) && !is_cached(&vm));
    traffic.assert_lossless("the control plane returns", start, start.elapsed() + seconds(3));
    cp.kill("cp");
    pod.kill("dp");
    pod.start("dp", &in_pod("10.0.0.2"));
    until("the cache is ignored", || pod.log("dp").contains("written for another address of the Pod"));
}

#[test]
#[ignore = "long"]
fn a_full_disk_stops_no_change_and_keeps_no_removed_permission() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let orders = fleet.machine("orders");
    orders.serve("127.0.0.1:8081");
    orders.sh("mkdir work; mount -t tmpfs -o size=1m,mode=700 work work");
    fleet.token("cp", "orders", "--workload orders --valid-for 1h");
    fleet.proxy("cp", "orders", "orders", json!({"inbound": [inbound(8080, "http")]}), "");
    let caller = fleet.client("cp", "caller", &[orders_in("default")]);
    until("the call succeeds", || caller.call(20001).is_ok());
    orders.sh("! cat /dev/zero >work/filler");
    cp.sh("kumactl delete meshtrafficpermission allow");
    let is_denied = || caller.call(20001).is_err_and(|error| error.starts_with("403"));
    until("the call is denied", is_denied);
    until("the cache is deleted", || orders.log("dp").contains("deleted the configuration cache"));
    until("the next write has room", || orders.run("test -e work/kuma-xds-cache/config.gz").code == 0);

    cp.kill("cp");
    orders.kill("dp");
    orders.sh("! cat /dev/zero >>work/filler");
    orders.start_again("dp");
    until("the call is denied after a restart", is_denied);
    cp.start_again("cp");
    cp.wait_for_control_plane();
    cp.apply(&[allow_all()]);
    until("the call is allowed", || caller.call(20001).is_ok());
}
