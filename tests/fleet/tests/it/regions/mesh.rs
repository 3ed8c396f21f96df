//! Zones that each have an ingress and instances of `orders`, with callers of `orders@any`.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::StatusCode;
use fleet::resources::{orders_anywhere, resource};
use fleet::{CallTraffic, Fleet, FleetMachine, seconds, until, within};
use serde_json::{Value, json};
use tokio::time::Instant;

pub(super) const ORDERS: u16 = 20001;

/// Starts the zones, each with the ingress `ZONE-in`. Returns the global control plane.
pub(super) fn start_zones(fleet: &Fleet, zones: &[&str]) -> Rc<FleetMachine> {
    let global = fleet.zones(zones);
    zones.iter().for_each(|zone| drop(fleet.ingress(zone, &format!("{zone}-in"))));
    global
}

/// Starts the caller `ZONE-client`, and waits until its plan has this many zones with ready instances.
pub(super) fn start_client(fleet: &Fleet, zone: &str, available_zones: usize) -> Rc<FleetMachine> {
    let client = fleet.client(zone, &format!("{zone}-client"), &[orders_anywhere()]);
    until("the zones have ready instances", || {
        let services = fleet.machine(zone).api("/meshes/default/meshservices");
        let all = services["items"].as_array().into_iter().flatten();
        all.filter(|service| service["spec"]["state"] == "Available").count() == available_zones
    });
    until("the first call succeeds", || client.call(ORDERS).is_ok());
    client
}

/// A policy of some kind for the calls to `orders@any`.
pub(super) fn to_orders(kind: &str, item: &Value) -> Value {
    let mut item = item.clone();
    item["targetRef"] = json!({"kind": "MeshMultiZoneService", "labels": {"kuma.io/display-name": "orders"}});
    resource(kind, "orders", json!({"to": [item]}))
}

/// Waits until no call fails for three seconds, and exactly these instances answer.
#[track_caller]
pub(super) fn await_instances(traffic: &CallTraffic, timeout: Duration, instances: &[&str]) {
    let took = within(timeout, &format!("{instances:?} answer"), || {
        let tally = traffic.tally(Instant::now(), seconds(3));
        let answered = BTreeSet::from_iter(tally.answered.keys().map(String::as_str));
        tally.failed.is_empty() && answered == BTreeSet::from_iter(instances.iter().copied())
    });
    println!("{instances:?} answer after {took:?}");
}

/// Waits until the report of `kumactl check` has a text, or no longer has it.
#[track_caller]
pub(super) fn await_finding(machine: &FleetMachine, text: &str, is_expected: bool) {
    until(&format!("{text} is reported: {is_expected}"), || {
        machine.api("/check").to_string().contains(text) == is_expected
    });
}

/// An instance of `orders` whose responses a test can change. It stays ready.
pub(super) struct SickInstance(Arc<Mutex<(StatusCode, Duration)>>);

impl SickInstance {
    /// Starts it healthy, on the machine `ZONE-1`.
    pub(super) fn start(fleet: &Fleet, zone: &str) -> Self {
        let name = format!("{zone}-1");
        let behavior = Arc::new(Mutex::new((StatusCode::OK, Duration::ZERO)));
        let shared = Arc::clone(&behavior);
        let body = name.clone();
        let respond = async move || {
            let (status, delay) = *shared.lock().expect("no thread has panicked");
            tokio::time::sleep(delay).await;
            (status, body)
        };
        fleet.machine(&name).serve_routes("127.0.0.1:9000", axum::Router::new().fallback(respond));
        let inbound = json!({"port": 8080, "serviceAddress": "127.0.0.1", "servicePort": 9000, "protocol": "http"});
        fleet.server_with(zone, &name, &[inbound]);
        Self(behavior)
    }

    pub(super) fn respond_with(&self, status: StatusCode, delay: Duration) {
        *self.0.lock().expect("no thread has panicked") = (status, delay);
    }
}
