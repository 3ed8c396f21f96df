//! Moves two zones and then their global control plane under traffic, with `kuma-cp import`, and mixes both products.
//!
//! `KUMA_BIN` names a directory with Kuma's three programs. Without it, this project's control plane stands in for
//! Kuma's: with the memory store it has a self-signed certificate, and it trusts proxies and zones as Kuma does.

use fleet::resources::{allow_all, identity, inbound, orders_in, resource, to_mesh};
use fleet::{CallKind, Fleet, FleetMachine, seconds, until};
use serde_json::{Value, json};
use tokio::time::Instant;

const TRUSTS_PROXIES: &str = "KUMA_DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_TRUST_INLINE_DATAPLANES";
const INGRESS: &str = "/meshes/default/dataplanes/ingress";

fn settings(name: &str) -> String {
    if name == "global" {
        return "KUMA_MODE=global KUMA_MULTIZONE_GLOBAL_KDS_AUTH_TYPE=none".to_owned();
    }
    format!(
        "KUMA_MULTIZONE_ZONE_NAME={name} KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS=grpcs://global.example:5685 \
         KUMA_MULTIZONE_ZONE_KDS_ROOT_CA_FILE=../global/pinned.crt"
    )
}

fn items(machine: &FleetMachine, path: &str) -> Vec<Value> {
    machine.api(path)["items"].as_array().cloned().unwrap_or_default()
}

/// Starts the control planes, two instances and an ingress in `west`, and a client in each zone. All run Kuma, except `ours`.
fn start_kuma(fleet: &Fleet, ours: &[&str]) {
    let find_kuma = |name| std::env::var("KUMA_BIN").ok().filter(|_| !ours.contains(&name)).map(|it| it + "/");
    for name in ["global", "west", "east"] {
        let machine = fleet.machine(name);
        let kuma = find_kuma(name).unwrap_or_default();
        machine
            .start("cp", &format!("{} KUMA_STORE_TYPE=memory {TRUSTS_PROXIES}=true {kuma}kuma-cp run", settings(name)));
        machine.wait_for_control_plane();
        machine.sh("cp .kuma/kuma-cp.crt pinned.crt");
    }
    let global = fleet.machine("global");
    let trusts = "/meshes/default/meshtrusts";
    // New connections show whether certificates are still accepted.
    let short_connections = to_mesh("MeshTimeout", "a-short-life", json!({"http": {"maxConnectionDuration": "2s"}}));
    global.apply(&[identity("identity"), allow_all(), short_connections]);
    until("both zones have a CA", || items(&global, trusts).len() == 2);
    for (trust, name) in items(&global, trusts).iter().zip(["first", "second"]) {
        global.apply(&[resource("MeshTrust", name, trust["spec"].clone())]);
    }
    let listener = json!({"type": "ZoneIngress", "address": fleet.machine("ingress").ip().to_string(), "port": 10001});
    let server = json!({"inbound": [inbound(8080, "http")]});
    let client =
        json!({"inbound": [inbound(7000, "tcp")], "outbound": [{"port": 20001, "backendRef": orders_in("west")}]});
    for (zone, name, workload, networking) in [
        ("west", "ingress", "ingress", &json!({"listeners": [listener]})),
        ("west", "one", "orders", &server),
        ("west", "two", "orders", &server),
        ("west", "near", "client", &client),
        ("east", "far", "client", &client),
    ] {
        if let Some(kuma) = find_kuma(name) {
            fleet.machine(name).sh(&format!("ln -sf {kuma}kuma-dp bin/"));
        }
        fleet.machine(name).serve("127.0.0.1:8081");
        fleet.token(zone, name, &format!("--workload {workload} --valid-for 24h"));
        fleet.proxy(zone, name, workload, networking.clone(), "--dns-enabled=false --drain-time 1s");
    }
    let mut address = resource("MeshZoneAddress", "ingress", json!({"address": "ingress.example", "port": 10001}));
    address["labels"] = json!({"kuma.io/origin": "zone"});
    fleet.machine("west").apply(&[address]);
    for (client, instance) in [("near", "one"), ("near", "two"), ("far", "one"), ("far", "two")] {
        until("each instance answers", || fleet.machine(client).call(20001).as_deref() == Ok(instance));
    }
}

/// Replaces a control plane with a group of these machines, and waits for its proxies or zones.
fn replace(fleet: &Fleet, names: &[&str], clients: &str) {
    let address = |name: &&str| format!("{}:5684", fleet.machine(name).ip());
    let variables = |name: &&str| {
        fleet.machine(name).write("secret", "the secret of this group");
        let peers = names.iter().map(address).collect::<Vec<_>>().join(",");
        let group = format!(
            "KUMA_STORE_RAFT_PEERS={peers} KUMA_STORE_RAFT_SECRET_FILE=secret KUMA_STORE_RAFT_LISTEN={}",
            address(name)
        );
        format!("{} {TRUSTS_PROXIES}=false {}", settings(names[0]), if names.len() > 1 { &group } else { "" })
    };
    let first = fleet.machine(names[0]);
    println!("{}", first.sh(&format!("{} kuma-cp import --from-api http://localhost:5681", variables(&names[0]))));
    first.stop("cp");
    for name in names {
        fleet.machine(name).start("cp", &format!("{} kuma-cp run", variables(name)));
        fleet.machine(name).wait_for_control_plane();
    }
    until("all have reconnected", || !first.sh(&format!("kumactl inspect {clients}")).contains("Offline"));
}

#[test]
#[ignore = "long"]
fn zones_and_then_the_global_control_plane_move_without_a_lost_call_and_only_old_tokens_keep_their_roles() {
    let Some(fleet) = Fleet::new() else { return };
    start_kuma(&fleet, &[]);
    let west = fleet.machine("west");
    let ingress = fleet.machine("ingress");
    let of_client = west.sh("kumactl generate dataplane-token --mesh default --workload client --valid-for 24h");
    let traffic = ["near", "far"].map(|name| fleet.machine(name).traffic(CallKind::Post, 20001));
    // A grant is for the tokens of earlier seconds.
    traffic[0].tally(Instant::now(), seconds(5));
    for (names, clients) in
        [(&["west"][..], "dataplanes"), (&["east"], "dataplanes"), (&["global", "global2"], "zones")]
    {
        let start = Instant::now();
        replace(&fleet, names, clients);
        let length = start.elapsed() + seconds(15);
        for calls in &traffic {
            assert_eq!(calls.assert_lossless(names[0], start, length).answered.len(), 2);
        }
    }

    let old_token = ingress.read("token");
    let dataplane = ingress.read("dp.yaml");
    ingress.stop("dp");
    until("the Dataplane of the ingress is deleted", || west.api(INGRESS).is_null());
    fleet.token("west", "ingress", "--workload ingress --valid-for 24h");
    let as_client = dataplane.replace(r#"workload": "ingress"#, r#"workload": "client"#);
    for (token, dataplane) in [(ingress.read("token"), &dataplane), (of_client, &as_client)] {
        [("token", &*token), ("dp.yaml", dataplane), ("dp.log", "")]
            .iter()
            .for_each(|(file, text)| ingress.write(file, text));
        ingress.start_again("dp");
        until("another token gets no role", || ingress.log("dp").contains("listener-zoneingress=enabled,"));
        ingress.stop("dp");
    }
    ingress.write("token", &old_token);
    ingress.write("dp.yaml", &dataplane);
    ingress.start_again("dp");
    until("the old token still has its role", || fleet.machine("far").call(20001).is_ok());
}

#[test]
#[ignore = "long"]
fn a_zone_and_the_kumactl_of_kuma_work_with_our_control_planes() {
    let Ok(kuma) = std::env::var("KUMA_BIN") else {
        return test_support::skip_optional("KUMA_BIN does not name the programs of Kuma");
    };
    let Some(fleet) = Fleet::new() else { return };
    start_kuma(&fleet, &["global", "east", "two"]);
    let traffic = ["near", "far"].map(|name| fleet.machine(name).traffic(CallKind::Post, 20001));
    let start = Instant::now();
    let global = fleet.machine("global");
    global.write("new.json", &to_mesh("MeshTimeout", "a-new", json!({"connectionTimeout": "7s"})).to_string());
    global.sh(&format!("{kuma}/kumactl apply -f new.json"));
    for name in ["near", "far"] {
        until("the policy arrives", || {
            fleet.machine(name).admin("/config_dump").contains(r#""connect_timeout": "7s""#)
        });
    }
    for (name, command, expected) in [
        ("global", "get meshtimeouts", "a-new"),
        ("global", "get meshtimeout a-new -o yaml", "7s"),
        ("global", "get meshservices", "orders"),
        ("global", "inspect zones", "Online"),
        ("global", "inspect dataplanes", "near"),
        ("global", "export", "a-new"),
        ("global", "generate zone-token --zone north --valid-for 1h", "eyJ"),
        ("east", "generate dataplane-token --mesh default --workload client --valid-for 1h", "eyJ"),
        ("east", "inspect dataplane far", "MeshPassthrough"),
        ("east", "inspect dataplane far --type config-dump", "orders"),
        ("global", "delete meshtimeout a-new", "deleted"),
    ] {
        let output = fleet.machine(name).sh(&format!("{kuma}/kumactl {command} 2>&1"));
        assert!(output.contains(expected), "{command}: {output}");
    }
    for calls in &traffic {
        calls.assert_lossless("both products", start, start.elapsed());
    }
}
