//! Measures what two sidecars add to a call: latency, and CPU time. Compares them with a direct call, and with two Envoys that
//! only forward plain HTTP. Needs root, and prints the table of `docs/concepts/sidecar.md`.
//!
//! With `--before DIRECTORY`, it compares the programs beside it with those of an earlier version instead: their time for a
//! request, or with numbers of services, what these cost. `--first-calls` compares the first and later calls of a transparent proxy.

mod first_calls;
mod measure;
mod requests;
mod versions;

use std::net::SocketAddr;
use std::time::Duration;

use fleet::resources::orders_in;
use fleet::{Fleet, FleetMachine, until};
use serde_json::json;

use crate::measure::{SERVER, read_cpu_time, send_requests};

const ROUNDS: usize = 3;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => compare_paths(),
        [flag, directory] if flag == "--before" => requests::compare(&std::fs::canonicalize(directory)?),
        [flag, directory, mode] if flag == "--before" && mode == "--first-calls" => {
            first_calls::compare(&std::fs::canonicalize(directory)?);
        }
        [flag, directory, sizes @ ..] if flag == "--before" => {
            for services in sizes {
                versions::compare(&std::fs::canonicalize(directory)?, services.parse()?);
            }
        }
        _ => return Err("usage: sidecar-cost [--before DIRECTORY [SERVICES... | --first-calls]]".into()),
    }
    Ok(())
}

fn compare_paths() {
    let Some(fleet) = Fleet::new() else { std::process::exit(1) };
    fleet.zones(&["east"]);
    let server = fleet.server("east", SERVER);
    let client = fleet.client("east", "client", &[orders_in("east")]);
    server.serve("0.0.0.0:80");
    start_minimal_envoy(&server, SocketAddr::from(([127, 0, 0, 1], 8081)));
    start_minimal_envoy(&client, SocketAddr::from((server.ip(), 81)));
    until("both paths work", || client.call(81).is_ok() && client.call(20001).is_ok());

    let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
    let paths = [
        ("direct", (server.ip(), 80).into()),
        ("two minimal Envoys", local(81)),
        ("two sidecars with mTLS", local(20001)),
    ];
    let mut results = paths.map(|_| (Vec::new(), Duration::ZERO));
    for _ in 0..ROUNDS {
        for ((_, address), (latencies, cpu)) in paths.iter().zip(&mut results) {
            let before = read_cpu_time(&client, "envoy") + read_cpu_time(&server, "envoy");
            let address = *address;
            latencies.extend(client.block_on(async move { send_requests(address) }));
            *cpu += read_cpu_time(&client, "envoy") + read_cpu_time(&server, "envoy") - before;
        }
    }
    // During direct calls the Envoys are idle.
    let idle = results[0].1;
    println!("| call | p50 | p99 | CPU time of both proxies |\n|---|---|---|---|");
    for ((name, _), (mut latencies, cpu)) in paths.into_iter().zip(results) {
        latencies.sort();
        let [p50, p99] = [50, 99].map(|percent| latencies[latencies.len() * percent / 100].as_secs_f64() * 1e3);
        let cpu = cpu.saturating_sub(idle).as_secs_f64() * 1e3 / latencies.len() as f64;
        println!("| {name} | {p50:.2} ms | {p99:.2} ms | {cpu:.2} ms |");
    }
}

/// Starts an Envoy that forwards requests from port 81.
fn start_minimal_envoy(machine: &FleetMachine, upstream: SocketAddr) {
    const FILTERS: &str = "type.googleapis.com/envoy.extensions.filters";
    let address = |at: SocketAddr| json!({"socketAddress": {"address": at.ip().to_string(), "portValue": at.port()}});
    let route = json!({"match": {"prefix": "/"}, "route": {"cluster": "upstream"}});
    let filter = json!({"name": "http", "typedConfig": {
        "@type": format!("{FILTERS}.network.http_connection_manager.v3.HttpConnectionManager"),
        "statPrefix": "http",
        "routeConfig": {"virtualHosts": [{"name": "all", "domains": ["*"], "routes": [route]}]},
        "httpFilters": [{"name": "router", "typedConfig": {"@type": format!("{FILTERS}.http.router.v3.Router")}}],
    }});
    let endpoints = json!([{"lbEndpoints": [{"endpoint": {"address": address(upstream)}}]}]);
    let bootstrap = json!({"staticResources": {
        "listeners": [{"address": address(([0, 0, 0, 0], 81).into()), "filterChains": [{"filters": [filter]}]}],
        "clusters": [{"name": "upstream", "loadAssignment": {"clusterName": "upstream", "endpoints": endpoints}}],
    }});
    machine.write("minimal.json", &bootstrap.to_string());
    machine.start("minimal", "envoy -c minimal.json --disable-hot-restart");
}
