//! A service with latency and background errors, and the commands that change its policies.

use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::http::StatusCode;
use fleet::resources::{resource, to_mesh};
use fleet::{Fleet, FleetMachine, until};
use serde_json::{Value, json};

/// How the calls fail that the application itself refuses.
pub(super) const BACKGROUND_ERROR: &str = "500 background";
/// The code of a [`lua_patch`] that fails every call.
pub(super) const FAIL_ALL: &str = "r:respond({[':status'] = '503'}, 'oops')";
const LATENCY: Duration = Duration::from_millis(30);

/// Starts an instance of `orders`. One in 47 of the calls to all instances fails. With a multiple of the number of clients, the
/// same client would get all these failures.
pub(super) fn start_server(fleet: &Fleet, zone: &str, name: &str) -> Rc<FleetMachine> {
    static REQUESTS: AtomicUsize = AtomicUsize::new(1);
    let respond = async || {
        tokio::time::sleep(LATENCY).await;
        let fails = REQUESTS.fetch_add(1, Ordering::Relaxed).is_multiple_of(47);
        (if fails { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::OK }, "background")
    };
    fleet.machine(name).serve_routes("127.0.0.1:9000", axum::Router::new().fallback(respond));
    fleet.server_with(
        zone,
        name,
        &[json!({"port": 8080, "serviceAddress": "127.0.0.1", "servicePort": 9000, "protocol": "http"})],
    )
}

pub(super) fn timeout(duration: &str) -> Value {
    to_mesh("MeshTimeout", "a-timeout", json!({"http": {"requestTimeout": duration}}))
}

/// Runs this code for each outgoing request.
pub(super) fn lua_patch(code: &str) -> Value {
    let filter = json!({"name": "envoy.filters.http.lua", "typedConfig": {
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
        "defaultSourceCode": {"inlineString": format!("function envoy_on_request(r) {code} end")},
    }});
    let patch =
        json!({"httpFilter": {"operation": "AddFirst", "match": {"origin": "outbound"}, "value": filter.to_string()}});
    resource("MeshProxyPatch", "lua", json!({"default": {"appendModifications": [patch]}}))
}

/// Applies a policy in stages, and checks the result like [`FleetMachine::expect_kumactl`].
#[track_caller]
pub(super) fn roll_out(machine: &FleetMachine, policy: &Value, flags: &str, code: i32, texts: &str) {
    machine.write("policy.json", &policy.to_string());
    machine.expect_kumactl(&format!("apply -f policy.json --timeout 100s --stages {flags}"), code, texts);
}

/// Starts a proxy of another workload than `client`, with an outbound to `orders` at port 20001.
pub(super) fn start_caller(fleet: &Fleet, zone: &str, name: &str, orders: &Value) -> Rc<FleetMachine> {
    fleet.token(zone, name, &format!("--workload {name} --valid-for 8760h"));
    let caller = fleet.proxy(zone, name, name, json!({"outbound": [{"port": 20001, "backendRef": orders}]}), "");
    until("its first call succeeds", || caller.call(20001).is_ok());
    caller
}

/// Waits until the control plane of a zone has seen calls to `orders`.
pub(super) fn await_reports(zone: &FleetMachine) {
    until("calls are reported", || zone.api("/meshes/default/_traffic/orders")["callers"][0].is_object());
}

/// The status of the newest rollout.
pub(super) fn read_status(machine: &FleetMachine) -> Value {
    let list = machine.api("/meshrollouts");
    let newest = list["items"].as_array().into_iter().flatten().max_by_key(|it| it["creationTime"].as_str());
    newest.map(|rollout| rollout["status"].clone()).unwrap_or_default()
}
