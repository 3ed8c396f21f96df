//! "The example mesh" of `docs/tasks/README.md`.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use fleet::{Fleet, seconds};
use http_body_util::BodyExt;
use serde_json::{Value, json};

use crate::machines;

const SERVERS: [(&str, &str); 6] = [
    ("orders-1", "http"),
    ("orders-2", "http"),
    ("canary-1", "http"),
    ("authz-1", "http"),
    ("db-1", "tcp"),
    ("newdb-1", "tcp"),
];

/// Starts all but the egress, which needs mTLS.
pub(super) fn start(fleet: &Fleet) {
    fleet.control_plane("cp", 1, "");
    for (name, protocol) in SERVERS {
        fleet.machine(name).serve_routes("127.0.0.1:8081", application(name));
        fleet.machine(name).serve_routes("127.0.0.1:9191", Router::new().fallback(authorize));
        let (workload, _) = name.split_once('-').unwrap();
        join(fleet, name, &format!("--workload {workload}"), &format!("--service-port 8081 --protocol {protocol}"));
    }
    for name in ["legacy", "bank"] {
        fleet.machine(name).serve_routes("0.0.0.0:80", application(name));
    }
    fleet.machine("zipkin").serve_routes("0.0.0.0:9411", zipkin());
    machines::share_programs(&fleet.machine("web"));
    // The systemd unit would create this directory.
    fleet.machine("web").sh("mount -t tmpfs log /var/log; mkdir -m 777 /var/log/kuma-dp");
    join(fleet, "web", "--workload web", "--transparent-proxy --redirect-all --binary-path /run/envoy");
}

pub(super) fn join(fleet: &Fleet, name: &str, grant: &str, flags: &str) {
    machines::join(&fleet.machine(name), &machines::token(&fleet.machine("cp"), grant), flags);
}

fn application(name: &'static str) -> Router {
    let fails = Arc::new(AtomicBool::new(false));
    Router::new().fallback(async move |uri: Uri, _: Bytes| {
        let error = (StatusCode::INTERNAL_SERVER_ERROR, "error\n".to_owned());
        let body = match uri.path() {
            "/health" | "/stock" if name == "orders-2" => return error,
            "/flaky" if fails.fetch_not(Ordering::Relaxed) => return error,
            "/flaky" => "ok",
            "/check/orders/7" => return (StatusCode::FORBIDDEN, "denied by authz\n".to_owned()),
            "/slow" => {
                tokio::time::sleep(seconds(1)).await;
                name
            }
            path if path.starts_with("/echo") => path,
            _ => name,
        };
        (StatusCode::OK, format!("{body}\n"))
    })
}

/// Envoy's `Authorization.Check`. The response has only `status.code`, where 7 denies.
async fn authorize(request: Bytes) -> impl IntoResponse {
    let code = if String::from_utf8_lossy(&request).contains("DELETE") { 7 } else { 0 };
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())]);
    let message = Body::from(vec![0, 0, 0, 0, 4, 0x0a, 2, 0x08, code]).with_trailers(async { Some(Ok(trailers)) });
    ([("content-type", "application/grpc")], Body::new(message))
}

/// Two paths of Zipkin's API.
fn zipkin() -> Router {
    let services = Arc::<Mutex<BTreeSet<String>>>::default();
    let seen = Arc::clone(&services);
    let collect = async move |body: String| {
        let spans: Vec<Value> = serde_json::from_str(&body).unwrap();
        let names = spans.iter().filter_map(|span| span["localEndpoint"]["serviceName"].as_str());
        seen.lock().unwrap().extend(names.map(str::to_owned));
        StatusCode::ACCEPTED
    };
    let list = async move || json!(*services.lock().unwrap()).to_string();
    Router::new().route("/api/v2/spans", post(collect)).route("/api/v2/services", get(list))
}
