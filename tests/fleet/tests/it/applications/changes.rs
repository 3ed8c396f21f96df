//! A change or a reload closes only the connections that it forbids, and applies to those that stay open.

use std::cell::RefCell;
use std::rc::Rc;

use fleet::resources::{orders_in, resource};
use fleet::{Fleet, FleetMachine, until};
use model::Kind;
use model::registry::{KINDS, MESH_DRAIN, MESH_HTTP_ROUTE, MESH_TRAFFIC_PERMISSION};
use serde_json::{Value, json};

use super::connections::{HeldConnection, LONG_LIVED, list_inbounds, start_holder, start_servers};
use super::policy_samples::{permission, rewrite_to, specs};
use super::servers::{SERVER, create_fleet};
use crate::machines::{join, share_programs, standalone, token};

const ON_THE_PATH: [&str; 3] = ["client", "ingress", "server"];
const NEIGHBOR_TCP: &str = "transaction/127.0.0.1:20001";
const NEIGHBOR_HTTP: &str = "keep_alive/127.0.0.1:20002";
const NEIGHBOR_ID: &str = "spiffe://default.west.mesh.local/workload/client";

#[test]
fn connections_stay_open_across_changes_and_reloads_until_they_are_forbidden() {
    let Some(mesh) = BusyMesh::start() else { return };
    // A drain needs a second instance to have any effect. `regions::drains` keeps streams open across one.
    for &kind in KINDS.iter().filter(|kind| kind.is_policy && **kind != MESH_DRAIN) {
        let [first, second] = [1, 2].map(|version| specs(kind.name, version, mesh.server.ip()));
        mesh.change(&format!("a new {}", kind.name), || mesh.apply(kind, &first));
        mesh.change(&format!("a changed {}", kind.name), || mesh.apply(kind, &second));
        mesh.change(&format!("a deleted {}", kind.name), || mesh.delete(kind, second.len()));
    }

    mesh.change("a second caller", || mesh.apply(MESH_TRAFFIC_PERMISSION, &[permission("allow", NEIGHBOR_ID)]));
    let tcp = HeldConnection::open(&mesh.neighbor, NEIGHBOR_TCP, "open");
    let http = HeldConnection::open(&mesh.neighbor, NEIGHBOR_HTTP, "200 /mirror/old");
    mesh.change("a route", || mesh.apply(MESH_HTTP_ROUTE, &[rewrite_to("/mirror/new")]));
    assert_eq!([tcp.send(), http.send()], ["open", "200 /mirror/new"]);
    mesh.change("the removal of the second caller", || mesh.delete(MESH_TRAFFIC_PERMISSION, 1));
    assert_ne!(tcp.send(), "open");
    let denied = http.send();
    // The status is 503 if the sidecars have just renewed their connection, because the handshake is refused.
    assert!(denied.starts_with("403") || denied.starts_with("503"), "{denied}");

    mesh.apply(MESH_TRAFFIC_PERMISSION, &[permission("allow", NEIGHBOR_ID)]);
    let tcp = HeldConnection::open(&mesh.neighbor, NEIGHBOR_TCP, "open");
    for proxy in ON_THE_PATH.map(|name| mesh.fleet.machine(name)) {
        proxy.sh(&format!("kuma-dp reload --pid {}", proxy.pid("dp")));
    }
    assert_eq!(tcp.send(), "open");
    mesh.delete(MESH_TRAFFIC_PERMISSION, 1);
    until("the previous Envoy closes the connection of the removed caller", || tcp.send() != "open");
    mesh.check_connections("a reload");

    // Envoy cannot apply this deny to one caller, so the connections of the client may end too.
    let whole_zone = permission("allow", "spiffe://default.west.mesh.local/workload/");
    mesh.apply(MESH_TRAFFIC_PERMISSION, std::slice::from_ref(&whole_zone));
    let in_previous_envoy = HeldConnection::open(&mesh.neighbor, NEIGHBOR_TCP, "open");
    mesh.server.sh(&format!("kuma-dp reload --pid {}", mesh.server.pid("dp")));
    let tcp = HeldConnection::open(&mesh.neighbor, NEIGHBOR_TCP, "open");
    mesh.apply(MESH_TRAFFIC_PERMISSION, &[whole_zone, permission("deny", NEIGHBOR_ID)]);
    until("the connections of the denied caller end", || tcp.send() != "open" && in_previous_envoy.send() != "open");

    // Another passthrough mode needs other filter chains, and `kumactl diff` warns about that.
    let known = ["new", "deleted"].map(|step| format!("a {step} MeshPassthrough has closed {}", LONG_LIVED[3]));
    assert_eq!(*mesh.faults.borrow(), known);
}

#[test]
fn a_websocket_outlives_the_drain_time_after_a_reload() {
    let Some(fleet) = create_fleet() else { return };
    standalone(&fleet);
    let [server, client] = ["server", "client"].map(|name| fleet.machine(name));
    server.write("server.py", SERVER);
    server.start("web", "python3 server.py http 8081");
    // With 15 seconds or less, Envoy resets no stream.
    server.export("KUMA_DATAPLANE_DRAIN_TIME", "16s");
    join(&server, &token(&fleet.machine("cp"), "--workload orders"), "--service-port 8081/http --allow-direct-access");
    fleet.client("cp", "client", &[orders_in("default")]);
    start_holder(&client);
    let websocket = HeldConnection::open(&client, "websocket/127.0.0.1:20001", "open");
    server.sh("kuma-dp reload");
    client.sh("curl -sSf 127.0.0.1:20001/sleep/18");
    assert_eq!(websocket.send(), "open");
}

/// `client` in the zone `east` has connections to `server` in `west`. `neighbor` is in `west`, and has no permission at first.
struct BusyMesh {
    fleet: Fleet,
    client: Rc<FleetMachine>,
    server: Rc<FleetMachine>,
    neighbor: Rc<FleetMachine>,
    connections: RefCell<[HeldConnection; 4]>,
    /// The steps that have failed. The test goes on, so that one run names all.
    faults: RefCell<Vec<String>>,
}

impl BusyMesh {
    fn start() -> Option<Self> {
        let fleet = create_fleet()?;
        let [client, ingress, server, neighbor] =
            ["client", "ingress", "server", "neighbor"].map(|name| fleet.machine(name));
        start_servers(&server);
        start_holder(&client);
        start_holder(&neighbor);
        let only_east = permission("allow", "spiffe://default.east.mesh.local/workload/");
        fleet.zones(&["east", "west"]).apply(&[resource("MeshTrafficPermission", "allow", only_east)]);

        for proxy in [&client, &ingress, &server] {
            proxy.export("KUMA_DATAPLANE_DRAIN_TIME", "1s");
        }
        fleet.server_with("west", "server", &list_inbounds());
        fleet.ingress("west", "ingress");
        let mut backends = [orders_in("west"), orders_in("west")];
        (backends[0]["port"], backends[1]["port"]) = (json!(8001), json!(8002));
        fleet.client("west", "neighbor", &backends);
        share_programs(&client);
        // A MeshPassthrough, which is among the changes, has no effect without `--redirect-all`.
        join(
            &client,
            &token(&fleet.machine("east"), "--workload client"),
            "--transparent-proxy --redirect-all --binary-path /run/envoy",
        );
        client.sh("ln -s lib/kuma-dp/work work");
        until("all proxies are ready", || [&ingress, &server, &neighbor].iter().all(|proxy| proxy.is_ready()));
        let connections = LONG_LIVED.map(|target| HeldConnection::open(&client, target, "open")).into();
        Some(Self { fleet, client, server, neighbor, connections, faults: RefCell::default() })
    }

    /// Writes the policies `a-0`, `a-1` and so on, and waits until the proxies run them.
    fn apply(&self, kind: Kind, specs: &[Value]) {
        let policies =
            specs.iter().enumerate().map(|(index, spec)| resource(kind.name, &format!("a-{index}"), spec.clone()));
        let global = self.fleet.machine("global");
        global.apply(&policies.collect::<Vec<_>>());
        self.wait("-f apply.yaml");
    }

    fn delete(&self, kind: Kind, count: usize) {
        for index in 0..count {
            let url = format!("127.0.0.1:5681/meshes/default/{}/a-{index}", kind.path);
            let delete = format!("curl -sSf -X DELETE -o /dev/null -w '%header{{kuma-revision}}' {url}");
            self.wait(&format!("--revision $({delete})"));
        }
    }

    fn wait(&self, flags: &str) {
        let global = self.fleet.machine("global");
        let result = global.sh(&format!("kumactl wait {flags}"));
        assert!(result.contains("has reached"), "{result}: {}", global.read("apply.yaml"));
    }

    /// Makes a change, lets the proxies close what they drain because of it, and checks the connections of the client.
    fn change(&self, what: &str, write: impl FnOnce()) {
        write();
        until(&format!("nothing drains after {what}"), || self.is_settled());
        self.check_connections(what);
    }

    fn check_connections(&self, what: &str) {
        for (connection, target) in self.connections.borrow_mut().iter_mut().zip(LONG_LIVED) {
            let answer = connection.send();
            if answer != "open" {
                println!("{what} has closed {target}: {answer}");
                self.faults.borrow_mut().push(format!("{what} has closed {target}"));
                *connection = HeldConnection::open(&self.client, target, "open");
            }
        }
    }

    /// Whether nothing drains or warms in the proxies that the connections of the client pass.
    fn is_settled(&self) -> bool {
        let read = |name| self.fleet.machine(name).admin("/stats?type=Gauges&filter=_manager.*(draining|warming)");
        let gauges = ON_THE_PATH.map(read).concat();
        gauges.contains("total_filter_chains_draining") && gauges.lines().all(|line| line.ends_with(": 0"))
    }
}
