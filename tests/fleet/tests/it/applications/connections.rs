//! Connections that stay open, and calls that go on, while a test changes the mesh.

use std::cell::Cell;
use std::rc::Rc;

use fleet::resources::resource;
use fleet::{FleetMachine, until};
use serde_json::{Value, json};

use super::servers::{POSTGRES, SERVER};

/// The name and protocol of each port of `orders`, with its number at the proxy and at the application.
const PORTS: [(&str, &str, u16, u16); 5] = [
    ("db", "tcp", 8001, 7001),
    ("web", "http", 8002, 7002),
    ("rpc", "grpc", 8003, 7003),
    ("spare", "tcp", 8004, 7001),
    ("unused", "tcp", 8005, 7001),
];

/// The connections of the client. The last one takes the passthrough.
pub(super) const LONG_LIVED: [&str; 4] = [
    "transaction/orders.svc.west.mesh.local:8001",
    "websocket/orders.svc.west.mesh.local:8002",
    "grpc_stream/orders.svc.west.mesh.local:8003",
    "transaction/server.example:7001",
];

pub(super) fn list_inbounds() -> [Value; 5] {
    PORTS.map(
        |(name, protocol, port, own)| json!({"name": name, "protocol": protocol, "port": port, "servicePort": own}),
    )
}

/// The route of the gateway `edge` to the HTTP port of `orders` in `west`.
pub(super) fn route_to_orders() -> Value {
    let backend = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "orders", "kuma.io/zone": "west"}, "port": 8002});
    let rule =
        json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"backendRefs": [backend]}});
    let gateway = json!({"kind": "MeshGateway", "labels": {"kuma.io/display-name": "edge"}});
    resource(
        "MeshHTTPRoute",
        "edge",
        json!({"targetRef": gateway, "to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}]}),
    )
}

pub(super) fn start_servers(machine: &FleetMachine) {
    machine.write("server.py", SERVER);
    machine.write("db.sh", POSTGRES);
    machine.start("db", "bash -e db.sh");
    machine.start("web", "python3 server.py http 7002");
    machine.start("rpc", "python3 server.py grpc 7003");
}

pub(super) fn start_holder(machine: &FleetMachine) {
    machine.write("holder.py", include_str!("../../../applications/holder.py"));
    machine.start("holder", "python3 holder.py");
}

/// A connection of `holder.py`.
pub(super) struct HeldConnection {
    machine: Rc<FleetMachine>,
    path: String,
}

impl HeldConnection {
    /// Opens connections until one gives the expected answer.
    pub(super) fn open(machine: &Rc<FleetMachine>, target: &str, expected: &str) -> Self {
        thread_local!(static OPENED: Cell<u32> = const { Cell::new(0) });
        let mut connection = Self { machine: Rc::clone(machine), path: String::new() };
        let attempt = || {
            connection.path = format!("/{target}/{}", OPENED.replace(OPENED.get() + 1));
            machine.get(7000, &connection.path)
        };
        test_support::poll_blocking(target, test_support::WAIT_TIMEOUT, attempt, |it| it.as_deref() == Some(expected))
            .expect("the connection opens");
        connection
    }

    pub(super) fn send(&self) -> String {
        self.machine.sh(&format!("curl -sSf -m 60 127.0.0.1:7000{}", self.path))
    }
}

/// `calls` are the arguments of `load.py`.
pub(crate) fn start_load(machine: &FleetMachine, calls: &str) {
    machine.write("load.py", include_str!("../../../applications/load.py"));
    machine.sh("rm -f stop load.log");
    machine.start("load", &format!("python3 load.py {calls}"));
    until("all calls work", || machine.log("load").matches("started").count() == calls.split(' ').count());
}

/// Returns its output, which has a line with `failed` for each failed call.
pub(crate) fn stop_load(machine: &FleetMachine) -> String {
    machine.write("stop", "");
    until("the load has ended", || !machine.is_running("load"));
    machine.log("load")
}

#[track_caller]
pub(crate) fn assert_lossless(machine: &FleetMachine) {
    let output = stop_load(machine);
    println!("{output}");
    assert!(!output.contains("failed"));
}
