//! Compares what the first call of a service, and later requests, cost with the transparent proxies of two versions.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use fleet::joining::{join, share_programs, standalone, token};
use fleet::resources::orders_alias;
use fleet::{Fleet, FleetMachine, until};

use crate::measure::{SERVER, read_cpu_time};
use crate::versions::create_fleet;

const SERVICES: usize = 1000;
/// For each way of calling.
const FIRST_CALLS: usize = 200;
const ROUNDS: usize = 20;
const REQUESTS_PER_ROUND: u32 = 1000;

/// How a workload finds a service. Without a lookup, Envoy holds the first connection.
#[derive(Clone, Copy, Debug)]
enum Target {
    Name,
    Address,
}

/// Measures the versions in turn, and prints a table.
pub(crate) fn compare(before: &Path) {
    let meshes = [Some(before), None].map(TransparentMesh::start);
    let mut unused = 1..SERVICES;
    println!("| {SERVICES} services | before | now |\n|---|---|---|");
    for target in [Target::Name, Target::Address] {
        let mut latencies = [Vec::new(), Vec::new()];
        for service in unused.by_ref().take(FIRST_CALLS) {
            for (mesh, latencies) in meshes.iter().zip(&mut latencies) {
                latencies.push(mesh.time_call(&mesh.find_host(service, target)));
            }
        }
        latencies.iter_mut().for_each(|latencies| latencies.sort_by(f64::total_cmp));
        for percent in [50, 99] {
            let [before, now] = latencies.each_ref().map(|sorted| sorted[FIRST_CALLS * percent / 100 - 1]);
            println!("| first call by {target:?}, p{percent}, ms | {before:.1} | {now:.1} |");
        }
        let mut cpu = [[Duration::ZERO; 2]; 2];
        for service in unused.by_ref().take(ROUNDS) {
            for (version, mesh) in meshes.iter().enumerate() {
                let host = mesh.find_host(service, target);
                cpu.iter_mut().for_each(|connection| connection[version] += mesh.measure_requests(&host));
            }
        }
        for (connection, cpu) in ["first", "second"].iter().zip(cpu) {
            let [before, now] = cpu.map(|cpu| (cpu / REQUESTS_PER_ROUND).as_secs_f64() * 1e6 / ROUNDS as f64);
            println!(
                "| CPU time for a request by {target:?} on the {connection} connection, µs | {before:.1} | {now:.1} |"
            );
        }
    }
}

/// A client that can call all services. They all lead to one server.
struct TransparentMesh {
    _fleet: Fleet,
    cp: Rc<FleetMachine>,
    client: Rc<FleetMachine>,
}

impl TransparentMesh {
    fn start(programs: Option<&Path>) -> Self {
        let fleet = create_fleet(programs);
        let cp = standalone(&fleet);
        let server = fleet.server("cp", SERVER);
        until("the server is ready", || server.is_ready());
        let services: Vec<_> = (0..SERVICES).map(|number| orders_alias(&name(number), &[(8080, "http")])).collect();
        cp.apply(&services);
        let client = fleet.machine("client");
        share_programs(&client);
        join(&client, &token(&cp, "--workload client"), "--transparent-proxy --binary-path /run/envoy");
        until("a service answers", || client.run("curl -sfm2 shop-0.svc.mesh.local:8080").code == 0);
        Self { _fleet: fleet, cp, client }
    }

    fn find_host(&self, service: usize, target: Target) -> String {
        let status = self.cp.api(&format!("/meshes/default/meshservices/{}", name(service)))["status"].take();
        let host = match target {
            Target::Name => &status["addresses"][0]["hostname"],
            Target::Address => &status["vips"][0]["ip"],
        };
        host.as_str().expect("the service has a name and an address").to_owned()
    }

    /// Returns the milliseconds of one call, with its lookup.
    fn time_call(&self, host: &str) -> f64 {
        let seconds = self.client.sh(&format!("curl -sSf -o /dev/null -w '%{{time_total}}' {host}:8080"));
        seconds.parse::<f64>().expect("curl prints a number") * 1e3
    }

    /// Sends the requests of a round on one connection, and returns the CPU time of the client's Envoy and `kuma-dp`.
    fn measure_requests(&self, host: &str) -> Duration {
        let read = || read_cpu_time(&self.client, "envoy") + read_cpu_time(&self.client, "kuma-dp");
        let start = read();
        self.client.sh(&format!("curl -sSf '{host}:8080/[1-{REQUESTS_PER_ROUND}]' >/dev/null"));
        read().saturating_sub(start)
    }
}

fn name(service: usize) -> String {
    format!("shop-{service}")
}
