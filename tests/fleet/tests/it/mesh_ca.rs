//! Zones trust each other for their own trust domains, and CAs are replaced without a failed call.

use fleet::resources::{identity, orders_in, to_mesh};
use fleet::{CallKind, CallTraffic, Fleet, FleetMachine, seconds, until};
use serde_json::{Value, json};
use tokio::time::Instant;

/// Calls `orders` in west from both zones. Open connections would hide missing trust, so they are short.
fn calls(fleet: &Fleet) -> [CallTraffic; 2] {
    fleet.machine("global").apply(&[to_mesh(
        "MeshTimeout",
        "a-short",
        json!({"http": {"maxConnectionDuration": "1s"}}),
    )]);
    fleet.ingress("west", "west-in");
    fleet.server("west", "west-1");
    [("east", "caller"), ("west", "near")]
        .map(|(zone, name)| fleet.client(zone, name, &[orders_in("west")]).traffic(CallKind::Post, 20001))
}

fn assert_lossless(calls: &[CallTraffic], since: Instant) {
    let length = since.elapsed() + seconds(3);
    calls.iter().for_each(|calls| drop(calls.assert_lossless("the CA changes", since, length)));
}

/// The CAs that a control plane has in its MeshTrusts.
fn bundles(control_plane: &FleetMachine) -> Vec<Value> {
    let trusts = control_plane.api("/meshes/default/meshtrusts");
    let specs = trusts["items"].as_array().into_iter().flatten().map(|trust| &trust["spec"]);
    let bundles: Vec<_> = specs.filter_map(|spec| spec["caBundles"].as_array()).flatten().cloned().collect();
    assert!(!bundles.is_empty(), "{trusts}");
    bundles
}

fn until_issued_by(fleet: &Fleet, identity: &str) {
    until(&format!("{identity} issues certificates"), || {
        let insight = fleet.machine("west").api("/meshes/default/dataplanes/west-1/_overview");
        insight["dataplaneInsight"]["mTLS"]["issuedBackend"].as_str().is_some_and(|kri| kri.contains(identity))
    });
}

#[test]
#[ignore = "long"]
fn identities_are_replaced_by_hand_without_a_failed_call() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east", "west"]);
    let west = fleet.machine("west");
    let calls = calls(&fleet);
    let started = Instant::now();

    global.apply(&[identity("identity-2")]);
    global.sh("kumactl delete meshidentity identity");
    until_issued_by(&fleet, "identity-2");

    fleet.machine("east").stop("cp");
    west.apply(&[identity("a-new")]);
    until("the wait is reported", || global.run("kumactl check").text.contains("waiting for zone east"));
    // A proxy that starts meanwhile gets its certificate from the former identity.
    let late = fleet.server("west", "west-2");
    until("the new instance is ready", || late.is_ready());
    assert!(!late.admin("/config_dump?resource=dynamic_active_secrets").contains("a-new"));
    fleet.machine("east").start_again("cp");
    until_issued_by(&fleet, "a-new");

    west.apply(&[identity("b-new")]);
    west.sh("kumactl delete meshidentity a-new");
    until_issued_by(&fleet, "b-new");

    let before = bundles(&global);
    global.sh("kumactl rotate mesh-ca --timeout 90s");
    assert!(!bundles(&global).iter().any(|ca| before.contains(ca)), "also the CAs of deleted identities are gone");
    assert_lossless(&calls, started);
}

#[test]
#[ignore = "long"]
fn a_rotation_waits_for_a_proxy_and_survives_restarts_of_the_leaders() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east", "west"]);
    let calls = calls(&fleet);
    let started = Instant::now();
    let before = bundles(&global);

    fleet.cut("caller", "east");
    let waiting = global.run("kumactl rotate mesh-ca --timeout 10s");
    assert!(waiting.code == 3 && waiting.text.contains("proxy caller"), "{waiting:?}");
    for control_plane in [&global, &fleet.machine("west")] {
        control_plane.kill("cp");
        control_plane.start_again("cp");
        control_plane.wait_for_control_plane();
    }
    let waiting = global.run("kumactl rotate mesh-ca --resume --timeout 45s");
    assert!(waiting.code == 3 && waiting.text.contains("(offline)") && !waiting.text.contains("[2/3]"), "{waiting:?}");
    fleet.heal();
    global.sh("kumactl rotate mesh-ca --timeout 90s");

    assert!(!bundles(&fleet.machine("east")).iter().any(|ca| before.contains(ca)));
    assert_lossless(&calls, started);
}

#[test]
#[ignore = "long"]
fn a_dead_zone_is_skipped_on_request_and_rotates_when_it_returns() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east", "west", "north"]);
    let calls = calls(&fleet);
    let started = Instant::now();
    let before = bundles(&global);

    fleet.power_off(&["north"]);
    let waiting = global.run("kumactl rotate mesh-ca --timeout 10s");
    assert!(waiting.code == 3 && waiting.text.contains("zone north"), "{waiting:?}");
    let skipped = global.sh("kumactl rotate mesh-ca --skip-unreachable --timeout 90s");
    assert!(skipped.contains("STILL TRUSTED:\n  zone north"), "{skipped}");

    fleet.heal();
    fleet.machine("north").start_again("cp");
    global.sh("kumactl rotate mesh-ca --resume --timeout 90s");
    assert!(!bundles(&global).iter().any(|ca| before.contains(ca)));
    assert_lossless(&calls, started);
}

#[test]
#[ignore = "long"]
fn a_zone_is_trusted_only_for_the_domain_of_its_current_name() {
    let Some(fleet) = Fleet::new() else { return };
    let global = fleet.zones(&["east", "west"]);
    let east = fleet.machine("east");
    let [_, near] = calls(&fleet);
    let started = Instant::now();

    for secret in ["root-ca", "private-key"] {
        east.write("secret", east.api(&format!("/meshes/default/secrets/identity-{secret}"))["data"].as_str().unwrap());
        east.sh(&format!("base64 -d secret >{secret}"));
    }
    let is_accepted = |zones: &[&str]| {
        let ids: Vec<_> =
            zones.iter().map(|zone| format!("URI:spiffe://default.{zone}.mesh.local/workload/a")).collect();
        east.sh(&format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -CA root-ca -CAkey private-key -subj /O=a \
             -addext basicConstraints=CA:FALSE -addext keyUsage=digitalSignature -addext subjectAltName={} \
             -keyout forged.key -out forged.crt",
            ids.join(",")
        ));
        east.run("curl -fskm5 --cert forged.crt --key forged.key https://west-1.example:8080").code == 0
    };
    assert_eq!([&["east"][..], &["west"], &["east", "west"]].map(is_accepted), [true, false, false]);

    global.sh("kumactl generate zone-token --zone north --valid-for 8760h >east.token");
    east.stop("cp");
    let files = "KUMA_MULTIZONE_ZONE_KDS_ROOT_CA_FILE=../global/east.crt KUMA_MULTIZONE_ZONE_KDS_AUTH_TOKEN_PATH=../global/east.token";
    east.start("cp", &format!("{files} kuma-cp run"));
    east.wait_for_control_plane();
    east.sh("kumactl raft set --restart multizone.zone.name=north");
    until("the new name is trusted", || is_accepted(&["north"]));
    global.sh("kumactl delete zone east");
    until("the former name is not", || !is_accepted(&["east"]));
    let caller = fleet.machine("caller");
    until("the renamed zone calls", || {
        caller.admin("/certs").contains("north.mesh.local/workload") && caller.call(20001).is_ok()
    });
    assert_lossless(&[near], started);

    let forgotten = global.run("echo '{type: Mesh, name: default}' | kumactl apply -f -");
    assert!(forgotten.text.contains("must be kept"), "{forgotten:?}");
    global.apply(&[json!({"type": "Mesh", "name": "default", "labels": {"trust.kuma.io/zones": "disabled"}})]);
    for control_plane in [&global, &east] {
        until("missing trust is reported", || control_plane.run("kumactl check").text.contains("MissingTrust"));
    }
}
