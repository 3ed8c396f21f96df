//! Proxies, zones and kumactl find a replica of their control plane that works.

use fleet::resources::{orders_in, to_mesh};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::time::Instant;

/// Writes a policy with the kumactl of `operator`, and waits until the proxy has it.
fn assert_change_arrives(operator: &FleetMachine, proxy: &FleetMachine, value: &str) {
    let start = Instant::now();
    let policy = to_mesh("MeshTimeout", "a-later", json!({"idleTimeout": value}));
    operator.write("policy.yaml", &format!("{policy:#}"));
    within(seconds(20), "the write succeeds", || operator.run("kumactl apply -f policy.yaml").code == 0);
    within(seconds(30), "the change arrives", || proxy.admin("/config_dump").contains(value));
    println!("the change to {value} took {:?}", start.elapsed());
}

#[test]
#[ignore = "long"]
fn all_clients_use_the_next_address_of_a_name_after_a_power_failure() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.global(3, "");
    fleet.zone("east", 3, "");
    fleet.dns("east", &["east"]);
    fleet.server("east", "east-1");
    let caller = fleet.client("east", "caller", &[orders_in("east")]);
    let traffic = caller.traffic(CallKind::Get, 20001);
    fleet.dns("east", &["east", "east2", "east3"]);
    let start = Instant::now();
    let global = fleet.machine("global2");

    fleet.power_off(&["global"]);
    assert_change_arrives(&global, &caller, "777s");
    fleet.power_off(&["east"]);
    assert_change_arrives(&global, &caller, "888s");
    traffic.assert_lossless("during both failovers", start, start.elapsed());

    caller.kill("dp");
    caller.start_again("dp");
    within(seconds(20), "kuma-dp starts", || caller.call(20001).is_ok());
    caller
        .sh("kumactl config control-planes add --name east --address https://east.example:5682 --ca-cert-file ca.crt");
}

#[test]
#[ignore = "long"]
fn clients_with_a_list_leave_a_replica_that_is_cut_off_or_hangs() {
    let Some(fleet) = Fleet::new() else { return };
    let names = ["cp", "cp2", "cp3"];
    // With this setting, as on Kubernetes, the bootstrap could name a gRPC client that kuma-dp does not read.
    let first = fleet.control_plane("cp", 3, "KUMA_DP_SERVER_AUTHN_ENABLE_RELOADABLE_TOKENS=true");
    fleet.dns("cp", &["cp"]);
    let urls = |port| {
        format!("https://cp.example:{port},https://cp2.example:{port},https://{}:{port}", fleet.machine("cp3").ip())
    };
    let proxy = fleet.client("cp", "caller", &[orders_in("default")]);
    proxy.kill("dp");
    let files = "--ca-cert-file ca.crt --dataplane-token-file token --dataplane-file dp.yaml --work-dir ~/work";
    proxy.start("dp", &format!("kuma-dp run --cp-address {} {files}", urls(5678)));
    let server = fleet.server("cp", "orders");
    until("calls work", || proxy.call(20001).is_ok());
    let token = first.sh("kumactl generate user-token --name operator --group mesh-system:admin --valid-for 1h");

    for (hangs, value) in [(false, "777s"), (true, "888s")] {
        let mut serving = None;
        until("the replica of the proxy is known", || {
            let insight = first.api("/meshes/default/dataplane-insights/caller?consistent=true");
            let last = insight["subscriptions"].as_array().and_then(|all| all.last()).cloned().unwrap_or_default();
            let is_serving = |name: &&str| fleet.machine(name).api("/")["instanceId"] == last["controlPlaneInstanceId"];
            serving = names.into_iter().find(is_serving);
            serving.is_some()
        });
        let serving = serving.unwrap();
        proxy.sh(&format!(
            "kumactl config control-planes add --name all --overwrite --address https://{serving}.example:5682,{} \
             --ca-cert-file ca.crt --auth-type tokens --auth-conf token={token}",
            urls(5682)
        ));
        match hangs {
            true => fleet.machine(serving).signal("cp", Signal::SIGSTOP),
            false => names.iter().for_each(|other| fleet.cut(serving, other)),
        }
        assert_change_arrives(&proxy, &proxy, value);
        assert_eq!(proxy.call(20001).as_deref(), Ok(server.name()));
        fleet.heal();
    }
}

#[test]
#[ignore = "long"]
fn a_zone_leaves_a_global_replica_that_is_cut_off_and_both_sides_report_an_outage() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.global(3, "");
    fleet.dns("global", &["global"]);
    let zone = fleet.zone(
        "east",
        1,
        "KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS=grpcs://global.example:5685,grpcs://global2.example:5685",
    );
    let observer = fleet.machine("global3");
    let is_online = || observer.run("kumactl status").text.contains("1 of 1 online");
    until("the zone is online", is_online);
    fleet.cut("global", "global2");
    fleet.cut("global", "global3");
    within(seconds(25), "the zone moves", is_online);
    fleet.heal();

    fleet.cut("east", "global");
    fleet.power_off(&["global2"]);
    assert!(!is_online());
    assert_eq!(observer.run("kumactl check").code, 1);
    let outage = "not connected to the global control plane since";
    within(seconds(20), "the zone notices", || zone.run("kumactl check").text.contains(outage));
    let check = zone.run("kumactl check");
    assert!(check.code == 1 && check.text.contains(outage), "{}", check.text);
    println!("{}\n{}", check.text, observer.run("kumactl status; kumactl check").text);
}

#[test]
#[ignore = "long"]
fn a_sidecar_without_a_control_plane_forwards_dns_and_waits() {
    let Some(fleet) = Fleet::new() else { return };
    let control_plane = fleet.control_plane("cp", 1, "");
    fleet.machine("web");
    fleet.cut("web", "cp");
    let web = fleet.server("cp", "web");
    // A query for the A record of cp.example. The answer ends with the address.
    let query = r"exec 3<>/dev/udp/127.0.0.1/15053
        printf '\0\1\1\0\0\1\0\0\0\0\0\0\2cp\7example\0\0\1\0\1' >&3
        timeout 1 dd count=1 status=none <&3 | tail -c 4 | od -An -tu1 | xargs | tr ' ' .";
    until("DNS is forwarded", || web.run(query).stdout == control_plane.ip().to_string());
    until("kuma-dp says why it waits", || web.log("dp").contains("timed out. Check --cp-address"));
    fleet.heal();
    within(seconds(25), "the proxy starts", || web.is_ready());
}

#[test]
#[ignore = "long"]
fn a_zone_that_restarts_while_dns_fails_keeps_the_ingress_of_another() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east", "west"]);
    let east = fleet.machine("east");
    fleet.server("west", "server");
    fleet.ingress("west", "ingress");
    let caller = fleet.client("east", "caller", &[orders_in("west")]);
    let traffic = caller.traffic(CallKind::Post, 20001);
    let start = Instant::now();
    fleet.dns("ingress", &[]);
    let warns = || global.run("kumactl check").text.contains("cannot resolve ingress.example");
    until("check reports the lookup", warns);
    east.kill("cp");
    east.start_again("cp");
    assert_change_arrives(&global, &caller, "777s");
    assert!(east.run("kumactl check").text.contains("DnsLookupFailed"));
    traffic.assert_lossless("across the restart", start, start.elapsed());
    fleet.dns("ingress", &["ingress"]);
    until("the warning ends", || !warns());
}
