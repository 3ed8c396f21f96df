//! Tokens that expire or are wrong: what `kumactl` and `kuma-dp` say.

use fleet::resources::{inbound, orders_in};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until, within};
use serde_json::json;
use tokio::time::Instant;

/// Waits until `kumactl check` has all these texts, and returns its exit code.
#[track_caller]
pub(crate) fn check_says(machine: &FleetMachine, texts: &[&str]) -> i32 {
    let mut check = machine.run("kumactl check");
    until(&format!("check says {texts:?}"), || {
        check = machine.run("kumactl check");
        texts.iter().all(|text| check.text.contains(text))
    });
    println!("{}", check.text);
    check.code
}

#[track_caller]
fn assert_logs_once(machine: &FleetMachine, text: &str) {
    until(text, || machine.log("dp").contains(text));
    assert_eq!(machine.log("dp").matches(text).count(), 1, "{}", machine.log("dp"));
}

#[test]
#[ignore = "long"]
fn expiry_is_announced_and_a_new_token_file_ends_a_lockout() {
    let Some(fleet) = Fleet::new() else { return };
    let control_plane = fleet.control_plane("cp", 1, "");
    let [_, forgotten] = ["renewed", "forgotten"].map(|name| {
        fleet.machine(name).serve("127.0.0.1:8081");
        fleet.token("cp", name, "--workload orders --valid-for 50s");
        fleet.proxy("cp", name, "orders", json!({"inbound": [inbound(8080, "http")]}), "")
    });
    let traffic = fleet.client("cp", "caller", &[orders_in("default")]).traffic(CallKind::Get, 20001);
    let start = Instant::now();
    assert_eq!(check_says(&control_plane, &["CredentialExpiring: Dataplane default/renewed"]), 0);
    assert!(control_plane.get(5680, "/metrics").unwrap().contains("credential=\"dataplane token\""));
    fleet.token("cp", "renewed", "--workload orders --valid-for 1h");
    within(seconds(10), "the warning ends", || !control_plane.run("kumactl check").text.contains("default/renewed"));
    assert_eq!(check_says(&control_plane, &["CredentialExpired: Dataplane default/forgotten"]), 1);

    control_plane.stop("cp");
    control_plane.start_again("cp");
    assert_eq!(check_says(&control_plane, &["LockedOut: Dataplane default/forgotten", "the token expired at"]), 1);
    assert_logs_once(&forgotten, "refuses this proxy: the token expired at");
    assert!(forgotten.get(9902, "/ready").unwrap().contains("the token expired at"));
    fleet.token("cp", "forgotten", "--workload orders --valid-for 1h");
    assert_logs_once(&forgotten, "connected to the control plane again");
    assert_eq!(check_says(&control_plane, &["connected proxies: 3"]), 0);
    traffic.assert_lossless("all the time", start, start.elapsed());
}

#[test]
#[ignore = "long"]
fn kuma_dp_names_each_wrong_credential_once() {
    let Some(fleet) = Fleet::new() else { return };
    let control_plane = fleet.control_plane("cp", 1, "");
    let foreign = fleet.control_plane("foreign", 1, "");
    control_plane.apply(&[json!({"type": "Mesh", "name": "other"})]);
    fleet.token("foreign", "web", "--valid-for 1h");
    fleet.dns("foreign", &["cp"]);
    let web = fleet.proxy("foreign", "web", "web", json!({"inbound": [inbound(8080, "http")]}), "");
    assert_logs_once(&web, "its certificate is not trusted. Put the CA");
    web.write("ca.crt", &control_plane.read(".kuma/kuma-cp.crt"));
    assert_logs_once(&web, "Use one of its names in --cp-address");
    control_plane.sh("kumactl raft names --add foreign.example");
    assert_logs_once(&web, "from another control plane");
    assert_eq!(check_says(&control_plane, &["ClientRefused: Mesh default"]), 0, "anybody can send such a token");

    for (flags, text) in [
        ("--mesh default --name db", "refuses this proxy: the token is for the Dataplane"),
        ("--mesh other", "refuses this proxy: the token is for the mesh"),
        ("--mesh default --workload db", "refuses this proxy: authentication failed: dataplane workload"),
    ] {
        web.write("token", &control_plane.sh(&format!("kumactl generate dataplane-token {flags} --valid-for 1h")));
        assert_logs_once(&web, text);
    }
    assert_eq!(check_says(&control_plane, &["LockedOut: Dataplane default/web"]), 1);
    assert!(!web.is_ready());
    fleet.token("cp", "web", "--workload web --valid-for 1h");
    assert_logs_once(&web, "connected to the control plane again");

    web.write("ca.crt", &foreign.read(".kuma/kuma-cp.crt"));
    control_plane.stop("cp");
    assert_logs_once(&web, "and that the control plane runs");
    control_plane.start_again("cp");
    until("the wrong CA is named", || web.get(9902, "/ready").is_some_and(|text| text.contains("is not trusted")));
    println!("{}", web.log("dp"));
}

#[test]
#[ignore = "long"]
fn a_proxy_is_reported_although_its_first_request_is_too_long_to_be_read() {
    let Some(fleet) = Fleet::new() else { return };
    let control_plane = fleet.control_plane("cp", 1, "KUMA_CLIENT_LIMITS_MESSAGE_BYTES=5000");
    fleet.token("cp", "web", "--workload web --valid-for 1s");
    let outbounds: Vec<_> =
        (20001..20041).map(|port| json!({"port": port, "backendRef": orders_in("default")})).collect();
    let web = fleet.proxy("cp", "web", "web", json!({"outbound": outbounds}), "");
    check_says(&control_plane, &["token expired at"]);
    control_plane.stop("cp");
    control_plane.start_again("cp");
    assert_eq!(check_says(&control_plane, &["LockedOut: Dataplane default/web"]), 1);
    assert_logs_once(&web, "refuses this proxy: the token expired at");
    assert!(web.log("dp").contains(": 11, "), "the request was not too long:\n{}", web.log("dp"));
}

#[test]
#[ignore = "long"]
fn a_new_control_plane_takes_no_token_in_plaintext_from_another_machine() {
    let Some(fleet) = Fleet::new() else { return };
    let control_plane = fleet.control_plane("cp", 1, "KUMA_ACCESS_ANONYMOUS=read");
    let token = control_plane.sh("kumactl generate user-token --name ada --group mesh-system:admin --valid-for 1h");
    let other = fleet.machine("other");
    let curl = format!("curl -s -o /dev/null -w '%{{http_code}}' -H 'authorization: Bearer {}'", token.trim());
    for request in ["5676/v3/discovery:monitoringassignments -d {}", "5680/logging", "5681/meshes"] {
        assert_eq!(other.sh(&format!("{curl} {}:{request}", control_plane.ip())), "403", "{request}");
        assert_eq!(control_plane.sh(&format!("{curl} 127.0.0.1:{request}")), "200", "{request}");
    }
    assert_eq!(other.sh(&format!("{curl} {}:5680/ready", control_plane.ip())), "200");
    assert_eq!(other.sh(&format!("{curl} -k https://{}:5682/meshes", control_plane.ip())), "200");
}

#[test]
#[ignore = "long"]
fn both_sides_report_the_expired_token_of_a_zone() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east"]);
    let zone = fleet.machine("east");
    zone.stop("cp");
    global.sh("kumactl generate zone-token --zone east --valid-for 30s >east.token");
    zone.start_again("cp");
    assert_eq!(check_says(&global, &["CredentialExpiring: Zone east in"]), 0);
    assert_eq!(check_says(&global, &["LockedOut: Zone east", "has not been connected since"]), 1);
    assert_eq!(check_says(&zone, &["ZoneDisconnected", "the zone token expired at"]), 1);
    global.sh("kumactl generate zone-token --zone east --valid-for 1h >east.token");
    within(seconds(20), "both are green", || [&global, &zone].iter().all(|side| side.run("kumactl check").code == 0));
}
