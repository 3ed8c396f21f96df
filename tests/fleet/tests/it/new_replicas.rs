//! Proxies and zones that have joined use the replicas that are added later, without a restart.

use fleet::resources::to_mesh;
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use serde_json::json;
use tokio::time::Instant;

use crate::machines::{join, token};

/// Adds `<first>2` by its IP address, and `<first>3` by its name.
pub(crate) fn add_two_replicas(fleet: &Fleet, first: &FleetMachine) {
    let [second, third] = [2, 3].map(|number| fleet.machine(&format!("{}{number}", first.name())));
    for (replica, host) in [(&second, second.ip().to_string()), (&third, format!("{}.example", third.name()))] {
        let printed = first.sh(&format!("kumactl raft add {host}:5684; mv join-token ../{}", replica.name()));
        replica.start("cp", &printed[printed.find("KUMA_").expect("a command is printed")..]);
        replica.wait_for_control_plane();
    }
    until("all replicas vote", || sandbox::voters(&first.api("/raft")) == 3);
}

#[test]
#[ignore = "long"]
fn members_outlive_the_only_replica_that_they_joined() {
    let Some(fleet) = Fleet::new() else { return };
    let listen = |name| format!("KUMA_STORE_RAFT_LISTEN={}:5684", fleet.machine(name).ip());
    let global = fleet.global(1, &listen("global"));
    let [east, vm, caller, ingress] = ["east", "vm", "caller", "ingress"].map(|name| fleet.machine(name));
    east.start("cp", &format!("{} {}", listen("east"), global.sh("kumactl generate join-token --zone east")));
    east.wait_for_control_plane();
    vm.serve("127.0.0.1:8081");
    join(&ingress, &token(&east, "--zone-ingress"), "");
    join(&caller, &token(&east, "--workload client"), "--outbound 20001=orders:8080");
    join(&vm, &token(&east, "--workload orders"), "--service-port 8081 --protocol http");
    caller.sh("ln -s lib/kuma-dp/work work");
    let traffic = caller.traffic(CallKind::Get, 20001);
    let start = Instant::now();

    add_two_replicas(&fleet, &global);
    add_two_replicas(&fleet, &east);
    let has_stored = |proxy: &FleetMachine| proxy.read("lib/kuma-dp/credentials/membership.json").contains("east3");
    let learned = within(seconds(40), "all have stored the addresses", || {
        [&*vm, &*caller, &*ingress].into_iter().all(has_stored) && east.log("cp").contains("renewed the credentials")
    });

    fleet.power_off(&["global", "east"]);
    // Each of these has only an IP address or only a name left.
    fleet.cut("vm", "east3");
    fleet.cut("caller", "east2");
    let global = fleet.machine("global2");
    let east = fleet.machine("east2");
    until("the global control plane has a leader", || !global.api("/meshes?consistent=true").is_null());
    global.apply(&[to_mesh("MeshTimeout", "a-later", json!({"idleTimeout": "777s"}))]);
    let arrived = until("the policy arrives", || caller.admin("/config_dump").contains("777s"));
    let survivors = ["east2", "east3"].map(|name| fleet.machine(name).api("/")["instanceId"].clone());
    for name in ["vm", "ingress"] {
        until("the proxy is connected to a new replica", || {
            let insight = east.api(&format!("/meshes/default/dataplane-insights/{name}.example"));
            let last = insight["subscriptions"].as_array().and_then(|all| all.last());
            last.is_some_and(|last| survivors.contains(&last["controlPlaneInstanceId"]))
        });
    }
    println!("addresses stored after {learned:?}, policy arrived after {arrived:?}");
    traffic.assert_lossless("while the replicas change", start, start.elapsed());
}
