//! The CA of the server certificates of a group, and its rotation.

use fleet::resources::{orders_in, to_mesh};
use fleet::{CallKind, Fleet, FleetMachine, until};
use serde_json::json;
use tokio::time::Instant;

const ROTATE: &str = "kumactl rotate control-plane-ca";

/// Whether a client with this CA file accepts a replica under a name.
fn accepts(client: &FleetMachine, ca_file: &str, name: &str, replica: &FleetMachine) -> bool {
    let ip = replica.ip().to_string();
    let kind = if name == ip { "ip" } else { "hostname" };
    let verify = format!("-verify_return_error -CAfile {ca_file} -verify_{kind} {name}");
    client.run(&format!("timeout 5 openssl s_client {verify} -connect {ip}:5682 </dev/null")).code == 0
}

fn restart(machine: &FleetMachine) {
    machine.kill("cp");
    machine.start_again("cp");
    machine.wait_for_control_plane();
}

fn until_configured(control_plane: &FleetMachine, proxy: &FleetMachine) {
    control_plane.apply(&[to_mesh("MeshTimeout", "a-later", json!({"idleTimeout": "777s"}))]);
    until("the proxy has the new policy", || proxy.admin("/config_dump").contains("777s"));
}

/// Panics unless the CA file has exactly one certificate, which the control plane did not have `before`.
#[track_caller]
fn assert_only_new_ca(file: &str, before: &str) {
    assert!(file.matches("BEGIN").count() == 1 && !before.contains(file.trim()), "{file}");
}

#[test]
#[ignore = "long"]
fn all_replicas_are_trusted_under_shared_names_also_without_a_quorum_and_after_a_restore() {
    let Some(fleet) = Fleet::new() else { return };
    let first = fleet.control_plane("cp", 3, "");
    let [second, third, client, spare] = ["cp2", "cp3", "client", "spare"].map(|name| fleet.machine(name));
    client.write("ca.crt", &second.read(".kuma/kuma-cp.crt"));
    assert!(!accepts(&client, "ca.crt", "lb.example", &third));
    assert!(first.run("kumactl raft names --add lb.example:5678").text.contains("without a port"));
    assert!(first.sh("kumactl raft names --add lb.example").contains("lb.example"));
    for replica in [&first, &second, &third] {
        for name in ["cp.example", "lb.example", &replica.ip().to_string()] {
            until(name, || accepts(&client, "ca.crt", name, replica));
        }
    }
    assert!(!first.sh("kumactl export --profile all --include-admin").contains("control-plane-ca"));
    until("the expiry is a metric", || first.get(5680, "/metrics").is_some_and(|all| all.contains("control plane CA")));
    first.sh("kumactl backup create backup.bin");

    fleet.power_off(&["cp", "cp2"]);
    third.kill("cp");
    third.sh("rm .kuma/kuma-cp.crt .kuma/kuma-cp.key");
    third.start_again("cp");
    until("the last replica serves", || accepts(&client, "ca.crt", "cp.example", &third));

    spare.sh("mkdir -p .kuma/store; cp ../cp/.kuma/store/cluster.keys .kuma/store; kuma-cp restore ../cp/backup.bin");
    spare.start("cp", "kuma-cp run");
    until("the restored replica serves", || accepts(&client, "ca.crt", "cp.example", &spare));
}

#[test]
#[ignore = "long"]
fn rotations_reach_zones_and_proxies_lose_no_call_and_name_who_cannot_follow() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.global(1, "");
    let east = fleet.zone("east", 3, "");
    let [server, away] = ["server", "away"].map(|name| fleet.server("east", name));
    let caller = fleet.client("east", "caller", &[orders_in("east")]);
    until("all proxies are ready", || server.is_ready() && away.is_ready());
    away.kill("dp");
    until("the proxy is forgotten", || east.api("/meshes/default/dataplanes")["total"] == 2);
    let traffic = caller.traffic(CallKind::Post, 20001);
    let start = Instant::now();
    let before = global.read(".kuma/kuma-cp.crt") + &east.read(".kuma/kuma-cp.crt");

    println!("{}", global.sh(&format!("{ROTATE} --timeout 60s")));
    until("the zone has updated its file", || global.read("east.crt").matches("BEGIN").count() == 1);
    assert_only_new_ca(&global.read("east.crt"), &before);

    server.sh("chmod a-w ca.crt");
    until("the read-only file is named", || {
        let blocked = east.run(&format!("{ROTATE} --timeout 3s"));
        assert!(blocked.code == 3 && !blocked.text.contains("Stage 2"), "{}", blocked.text);
        blocked.text.contains("proxy default/server: ca.crt cannot be updated")
    });
    server.sh("chmod u+w ca.crt");
    println!("{}", fleet.machine("east2").sh(&format!("{ROTATE} --timeout 60s")));
    assert_only_new_ca(&server.read("ca.crt"), &before);

    for name in ["global", "east", "east2", "east3"] {
        restart(&fleet.machine(name));
    }
    until_configured(&global, &caller);
    traffic.assert_lossless("during both rotations", start, start.elapsed());
    away.start_again("dp");
    until("a machine that was off catches up", || away.read("ca.crt") == server.read("ca.crt"));
}

/// Puts a self-signed certificate into the work directory, as Kuma does, and returns it. `old.crt` is a copy.
fn write_self_signed(fleet: &Fleet, name: &str) -> String {
    let machine = fleet.machine(name);
    machine.sh(&format!(
        "mkdir -p .kuma; kumactl generate tls-certificate --type server --hostname {name}.example \
         --cert-file .kuma/kuma-cp.crt --key-file .kuma/kuma-cp.key; cp .kuma/kuma-cp.crt old.crt"
    ));
    machine.read("old.crt")
}

#[test]
#[ignore = "long"]
fn an_inherited_certificate_is_served_until_the_clients_have_the_ca_of_the_group() {
    let Some(fleet) = Fleet::new() else { return };
    let old = write_self_signed(&fleet, "east");
    write_self_signed(&fleet, "global");
    let global = fleet.zones(&["east", "west"]);
    let east = fleet.machine("east");
    let admin = fleet.machine("admin");
    let _server = fleet.server("east", "server");
    let caller = fleet.client("east", "caller", &[orders_in("east")]);
    let traffic = caller.traffic(CallKind::Post, 20001);
    let start = Instant::now();
    caller.write("ca.crt", &old);
    admin.write("ca.crt", &old);
    let token = east.sh("kumactl generate user-token --name ann --group mesh-system:admin --valid-for 1h");
    admin.sh(&format!(
        "kumactl config control-planes add --name east --address https://east.example:5682 --ca-cert-file ca.crt \
         --auth-type=tokens --auth-conf token={token}"
    ));
    assert!(admin.run("kumactl raft names --add lb.example").text.contains(ROTATE));
    println!("{}", admin.sh(&format!("{ROTATE} --timeout 60s; kumactl raft names --add lb.example")));
    assert_only_new_ca(&admin.read("ca.crt"), &old);
    assert!(!accepts(&east, "old.crt", "east.example", &east));

    global.sh("cp old.crt east.crt; chmod a-w east.crt");
    fleet.machine("west").stop("cp");
    let blocked = global.run(&format!("{ROTATE} --timeout 3s"));
    assert!(blocked.code == 3 && blocked.text.contains("zone west: it is offline"), "{}", blocked.text);
    let output = global.sh(&format!("{ROTATE} --timeout 60s --skip-unreachable"));
    assert!(output.contains("Skipped zone west") && !output.contains("Skipped zone east"), "{output}");
    restart(&global);
    restart(&east);
    until_configured(&global, &caller);
    traffic.assert_lossless("during both rotations", start, start.elapsed());
}

#[test]
#[ignore = "long"]
fn a_certificate_of_the_operator_is_served_and_not_rotated() {
    let Some(fleet) = Fleet::new() else { return };
    write_self_signed(&fleet, "cp");
    let own =
        fleet.control_plane("cp", 1, "KUMA_GENERAL_TLS_CERT_FILE=old.crt KUMA_GENERAL_TLS_KEY_FILE=.kuma/kuma-cp.key");
    let refused = own.run(ROTATE);
    assert!(refused.code == 1 && refused.text.contains("general.tlsCertFile: old.crt"), "{}", refused.text);
    assert!(accepts(&own, "old.crt", "cp.example", &own));
}
