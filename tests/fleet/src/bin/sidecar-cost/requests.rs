//! Compares the CPU time of two versions for a request. They take turns many times a second, so that noise hits both alike.

use std::path::Path;
use std::time::Duration;

use fleet::resources::resource;
use fleet::until;
use serde_json::json;
use tokio::time::Instant;

use crate::measure::read_cpu_time;
use crate::versions::MeasuredMesh;

const TIME_PER_CASE: Duration = Duration::from_secs(40);
const REQUESTS_PER_TURN: u32 = 20;

/// Prints the microseconds of both sidecars for a request; for idle ones, for a second.
pub(crate) fn compare(before: &Path) {
    let meshes = [Some(before), None].map(|programs| MeasuredMesh::start(programs, 2));
    meshes.iter().for_each(|mesh| mesh.client.start_again("dp"));
    let abort = json!({"rules": [{"default": {"http": [{"abort": {"httpStatus": 500, "percentage": 100}}]}}]});
    let rule = json!({"matches": [{"path": {"type": "Exact", "value": "/other"}}], "default": {}});
    let route = json!({"to": [{"targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": "orders"}}, "rules": [rule]}]});
    println!("| requests | Envoy before | now | kuma-dp before | now | ratio |\n|---|---|---|---|---|---|");
    for (case, status, policy) in [
        ("succeed", Some(200), None),
        ("fail at the server", Some(500), Some(resource("MeshFaultInjection", "abort", abort))),
        ("fail at the caller", Some(404), Some(resource("MeshHTTPRoute", "other", route))),
        ("none", None, None),
    ] {
        let clients = meshes.each_ref().map(|mesh| {
            policy.iter().for_each(|policy| mesh.fleet.machine("cp").apply(std::slice::from_ref(policy)));
            let http = sandbox::http_client().build().expect("an HTTP client can be created");
            let send = move || status.is_none_or(|status| mesh.client.block_on(send_turn(http.clone(), status)));
            until(case, &send);
            send
        });
        let read = |program| {
            meshes.each_ref().map(|it| read_cpu_time(&it.client, program) + read_cpu_time(&it.server, program))
        };
        let start = ["envoy", "kuma-dp"].map(|program| (program, read(program)));
        let started = Instant::now();
        let mut count = 0;
        while started.elapsed() < TIME_PER_CASE {
            assert!(clients.iter().all(|send| send()), "a request got another status than {status:?}");
            count += if status.is_some() { REQUESTS_PER_TURN } else { 1 };
            std::thread::sleep(Duration::from_secs(status.is_none().into()));
        }
        let [[envoy_before, envoy], [agent_before, agent]] = start.map(|(program, start)| {
            let end = read(program);
            [0, 1].map(|version| end[version].saturating_sub(start[version]).as_secs_f64() * 1e6 / f64::from(count))
        });
        let ratio = (envoy + agent) / (envoy_before + agent_before);
        println!("| {case} | {envoy_before:.1} | {envoy:.1} | {agent_before:.1} | {agent:.1} | {ratio:.3} |");
    }
}

/// Returns whether all requests got the status.
async fn send_turn(http: reqwest::Client, status: u16) -> bool {
    for _ in 0..REQUESTS_PER_TURN {
        let Ok(response) = http.get("http://127.0.0.1:20001/orders/7").send().await else { return false };
        if response.status() != status || response.bytes().await.is_err() {
            return false;
        }
    }
    true
}
