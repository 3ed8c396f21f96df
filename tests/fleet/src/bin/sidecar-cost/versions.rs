//! Compares the sidecars of two versions, in meshes with mTLS and the default policies. Half of the services are HTTP, and half TCP.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use fleet::resources::{allow_all, identity, inbound};
use fleet::{Fleet, FleetMachine, until};
use serde_json::{Value, json};

use crate::measure::{SERVER, read_cpu_time};

const ROUNDS: usize = 5;
const UPLOAD_MIB: u32 = 500;
const FIGURES: [&str; 4] = [
    "heap, MiB",
    "CPU time until ready, ms",
    "configuration received, KiB",
    "CPU time of both proxies for a MiB over TCP, µs",
];

/// Measures the versions in turn, and prints the medians and their ratios.
pub(crate) fn compare(before: &Path, services: usize) {
    let meshes = [Some(before), None].map(|programs| MeasuredMesh::start(programs, services));
    let rounds = [(); ROUNDS].map(|()| meshes.each_ref().map(MeasuredMesh::measure));
    println!("| {services} services | before | now | ratio |\n|---|---|---|---|");
    for (figure, name) in FIGURES.iter().enumerate() {
        let [(before, before_text), (now, now_text)] = [0, 1].map(|version| {
            let mut samples = rounds.map(|round| round[version][figure]);
            samples.sort_by(f64::total_cmp);
            let [min, .., max] = samples;
            let median = samples[ROUNDS / 2];
            (median, format!("{median:.1} ({min:.0} to {max:.0})"))
        });
        println!("| {name} | {before_text} | {now_text} | {:.2} |", now / before);
    }
    println!();
}

/// Creates the machines `cp`, [`SERVER`] and `client`. They run the programs in this directory, or else the current ones.
pub(crate) fn create_fleet(programs: Option<&Path>) -> Fleet {
    let Some(fleet) = Fleet::new() else { std::process::exit(1) };
    if let Some(directory) = programs {
        for name in ["cp", SERVER, "client"] {
            fleet.machine(name).sh(&format!("ln -sf '{}'/{{kuma-cp,kuma-dp,kumactl}} bin", directory.display()));
        }
    }
    fleet
}

/// A client with an outbound for each service. The first two lead to the server.
pub(crate) struct MeasuredMesh {
    pub(crate) fleet: Fleet,
    pub(crate) client: Rc<FleetMachine>,
    pub(crate) server: Rc<FleetMachine>,
}

impl MeasuredMesh {
    pub(crate) fn start(programs: Option<&Path>, services: usize) -> Self {
        let fleet = create_fleet(programs);
        let backend = |name: &str, port: u16| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}, "port": port});
        let mut backends = vec![backend("orders", 8080), backend("orders", 8082)];
        let mut resources = vec![identity("identity"), allow_all()];
        for number in 1..services {
            let name = format!("service-{number}");
            let address = format!("10.78.{}.{}", number / 256, number % 256);
            backends.push(backend(&name, 8080));
            resources.push(json!({
                "type": "Dataplane", "mesh": "default", "name": name, "labels": {"kuma.io/workload": name},
                "networking": {"address": address, "inbound": [inbound(8080, ["http", "tcp"][number % 2])]},
            }));
        }
        let cp = fleet.control_plane("cp", 1, "");
        cp.apply(&resources);
        let server = fleet.server_with("cp", SERVER, &[inbound(8080, "http"), inbound(8082, "tcp")]);
        until("all services exist", || {
            server.is_ready() && cp.api("/meshes/default/meshservices?size=1")["total"] == services
        });
        let client = fleet.client("cp", "client", &backends);
        until("both outbounds work", || client.call(20001).is_ok() && client.call(20002).is_ok());
        client.stop("dp");
        Self { fleet, client, server }
    }

    /// Starts the proxy of the client, and returns the [`FIGURES`].
    fn measure(&self) -> [f64; FIGURES.len()] {
        let Self { client, server, .. } = self;
        client.sh("rm -rf work");
        client.start_again("dp");
        until("the proxy is ready", || client.is_ready());
        let until_ready = read_cpu_time(client, "envoy");
        let memory: Value = serde_json::from_str(&client.admin("/memory")).expect("Envoy writes JSON");
        let received = client.admin("/stats?filter=ads.*upstream_cx_rx_bytes_total");
        let [heap, received] = [memory["allocated"].as_str(), received.split_whitespace().last()]
            .map(|bytes| bytes.and_then(|bytes| bytes.parse::<f64>().ok()).expect("Envoy reports the number"));

        let read_both = || read_cpu_time(client, "envoy") + read_cpu_time(server, "envoy");
        let start = read_both();
        // Permissions are checked on what the client sends, so an upload costs more than a download.
        client.sh(&format!("truncate -s 1M block; curl -sSf -H expect: -T block '127.0.0.1:20002/[1-{UPLOAD_MIB}]'"));
        let after_upload = read_both();
        client.stop("dp");
        let micros = |from: Duration, to: Duration| to.saturating_sub(from).as_secs_f64() * 1e6;
        [
            heap / f64::from(1 << 20),
            until_ready.as_secs_f64() * 1e3,
            received / 1024.0,
            micros(start, after_upload) / f64::from(UPLOAD_MIB),
        ]
    }
}
