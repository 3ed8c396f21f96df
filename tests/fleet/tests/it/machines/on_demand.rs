//! A transparent proxy loads a service at its first use, and the workload does not notice.

use std::ops::Range;
use std::rc::Rc;

use fleet::resources::{inbound, orders_alias, resource};
use fleet::{Fleet, FleetMachine, until};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};

use super::{join, share_programs, standalone, token};

/// With two ports each, they are more than a proxy loads at once.
const SERVICES: usize = 52;
/// The exit code of `kumactl wait` for a change that a proxy has rejected.
const REJECTED: i32 = 2;
/// Speaks first, as MySQL does, and then echoes.
const GREETER: &str = r#"
import socketserver
class Greeter(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"hello\n")
        for line in self.rfile: self.wfile.write(line)
socketserver.ThreadingTCPServer(("127.0.0.1", 8082), Greeter).serve_forever()
"#;

/// The services `shop-0`, `shop-1` and so on lead to one server with strict mTLS. `shop-0` is the sample, which is always loaded.
struct ShopMesh {
    fleet: Fleet,
    cp: Rc<FleetMachine>,
    client: Rc<FleetMachine>,
}

impl ShopMesh {
    fn start(redirection: &str) -> Option<Self> {
        let fleet = Fleet::new()?;
        let cp = standalone(&fleet);
        let greeter = json!({"port": 3306, "serviceAddress": "127.0.0.1", "servicePort": 8082, "protocol": "tcp"});
        let server = fleet.server_with("cp", "server", &[inbound(8080, "http"), greeter]);
        server.write("greeter.py", GREETER);
        server.start("greeter", "python3 greeter.py");
        let client = fleet.machine("client");
        let mesh = Self { fleet, cp, client };
        until("the server is ready", || server.is_ready() && server.sh("ss -ltn").contains(":8082"));
        mesh.add_services(0..SERVICES);
        share_programs(&mesh.client);
        mesh.client.export("KUMA_DATAPLANE_DRAIN_TIME", "1s");
        let flags = format!("--transparent-proxy {redirection} --binary-path /run/envoy");
        join(&mesh.client, &token(&mesh.cp, "--workload client"), &flags);
        mesh.client.sh("ln -s lib/kuma-dp/work work");
        until("the sample answers", || mesh.client.run("curl -sfm2 shop-0.svc.mesh.local:8080").code == 0);
        Some(mesh)
    }

    fn add_services(&self, numbers: Range<usize>) {
        self.cp.apply(&Vec::from_iter(numbers.clone().map(build_service)));
        for number in numbers {
            until("the service is available", || {
                let service = self.cp.api(&format!("/meshes/default/meshservices/shop-{number}"));
                service["status"]["vips"][0]["ip"].is_string() && service["spec"]["state"] == "Available"
            });
        }
    }

    fn find_address(&self, number: usize) -> String {
        let service = self.cp.api(&format!("/meshes/default/meshservices/shop-{number}"));
        service["status"]["vips"][0]["ip"].as_str().expect("the service has an address").to_owned()
    }

    fn is_loaded(&self, number: usize) -> bool {
        ["/listeners", "/clusters"].iter().any(|path| self.client.admin(path).contains(&format!("_shop-{number}_")))
    }

    fn count_held(&self) -> usize {
        let line = self.client.admin("/stats?filter=^tcp.system_on_demand.downstream_cx_total");
        line.split_whitespace().last().map_or(0, |count| count.parse().expect("Envoy writes a number"))
    }

    /// Sends one POST without a retry, and returns the status and the body.
    fn post(&self, host: &str) -> String {
        let command =
            format!("head -c 300000 /dev/zero | curl -sm14 -w ' %{{http_code}}' --data-binary @- {host}:8080");
        self.client.run(&command).stdout
    }

    /// Applies a resource, and returns the exit code of `kumactl wait`.
    fn apply_and_wait(&self, resource: Value) -> i32 {
        self.cp.apply(&[resource]);
        self.cp.run("kumactl wait -f apply.yaml --timeout 30s").code
    }

    fn restart_client(&self) {
        self.client.kill("dp");
        self.client.start_again("dp");
        until("the proxy is ready", || self.client.is_ready());
    }
}

fn build_service(number: usize) -> Value {
    orders_alias(&format!("shop-{number}"), &[(8080, "http"), (3306, "tcp")])
}

fn build_route(from: usize, to: usize) -> Value {
    let mut backend = refer_to(to);
    backend["port"] = json!(8080);
    let all = json!([{"path": {"type": "PathPrefix", "value": "/"}}]);
    let rule = json!({"matches": all, "default": {"backendRefs": [backend]}});
    resource("MeshHTTPRoute", &format!("shop-{from}"), json!({"to": [{"targetRef": refer_to(from), "rules": [rule]}]}))
}

fn refer_to(number: usize) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": format!("shop-{number}")}})
}

fn patch(modification: Value) -> Value {
    resource("MeshProxyPatch", "patch", json!({"default": {"appendModifications": [modification]}}))
}

fn to_service(kind: &str, number: usize, default: Value) -> Value {
    resource(kind, &format!("shop-{number}"), json!({"to": [{"targetRef": refer_to(number), "default": default}]}))
}

#[test]
fn the_first_call_succeeds_with_its_policies_also_without_a_control_plane() {
    let Some(mesh) = ShopMesh::start("--redirect-mesh-only") else { return };
    let ShopMesh { cp, client, .. } = &mesh;
    let addresses: Vec<_> = (0..SERVICES).map(|number| mesh.find_address(number)).collect();
    assert!(!(1..SERVICES).any(|number| mesh.is_loaded(number)), "{}", client.admin("/listeners"));

    assert_eq!(mesh.post("shop-1.svc.mesh.local"), "server 200");
    assert!(mesh.is_loaded(1) && !mesh.is_loaded(2));
    let burst = format!("curl -sfm9 -Z --parallel-immediate -d x '{}:8080/[1-40]'", addresses[2]);
    assert_eq!(client.sh(&format!("{burst} 2>/dev/null")), "server".repeat(40));
    assert!(mesh.count_held() > 0);

    let session = format!("exec 3<>/dev/tcp/{}/3306; head -1 <&3; until [ -e next ]; do sleep 0.1; done", addresses[3]);
    client.write("session.sh", &format!("{session}; echo again >&3; head -1 <&3"));
    client.start("session", "bash -e session.sh");
    until("the server has spoken first", || client.log("session") == "hello\n");

    // The route leads to a service that is not loaded either.
    assert_eq!(mesh.apply_and_wait(build_route(4, 5)), 0);
    assert_eq!(mesh.apply_and_wait(to_service("MeshTimeout", 6, json!({"http": {"requestTimeout": "1s"}}))), 0);
    assert!(![4, 5, 6].iter().any(|number| mesh.is_loaded(*number)));
    assert_eq!(mesh.post(&addresses[4]), "server 200");
    assert!(client.admin("/stats?filter=_shop-5_.*upstream_rq_200$").ends_with(": 1\n"));
    assert_ne!(client.run(&format!("curl -sfm9 {}:8080/stream", addresses[6])).code, 0);

    mesh.add_services(SERVICES..SERVICES + 1);
    cp.sh(&format!("kumactl wait meshservice shop-{SERVICES}"));
    assert_eq!(mesh.post(&mesh.find_address(SERVICES)), "server 200");
    until("nothing drains", || client.admin("/stats?filter=total_filter_chains_draining").ends_with(": 0\n"));
    client.sh("kuma-dp reload");
    assert!(mesh.is_loaded(2) && !mesh.is_loaded(7));
    assert_eq!(mesh.post(&addresses[7]), "server 200");
    client.write("next", "");
    until("the held connection is still open", || client.log("session") == "hello\nagain\n");

    cp.signal("cp", nix::sys::signal::Signal::SIGSTOP);
    assert_eq!(mesh.post(&addresses[8]), "server 200");
    cp.kill("cp");
    until("the proxy has no stream", || client.admin("/stats?filter=connected_state").ends_with(": 0\n"));
    assert_eq!(mesh.post(&addresses[9]), "server 200");
    mesh.restart_client();
    assert!(mesh.is_loaded(2) && mesh.is_loaded(9) && !mesh.is_loaded(10));
    assert_eq!(mesh.post(&addresses[10]), "server 200");
    assert_eq!(mesh.post("shop-11.svc.mesh.local"), "server 200");

    cp.start_again("cp");
    cp.wait_for_control_plane();
    until("nothing is wrong", || cp.run("kumactl check").code == 0);
    assert_eq!(mesh.apply_and_wait(to_service("MeshTimeout", 10, json!({"http": {"requestTimeout": "1s"}}))), 0);
    assert_ne!(client.run(&format!("curl -sfm9 {}:8080/stream", addresses[10])).code, 0);
    assert!(!mesh.is_loaded(12));
    assert!(
        client.admin("/stats?filter=passthrough_outbound_ipv4.upstream_cx_total").lines().all(|it| it.ends_with(": 0"))
    );
}

#[test]
fn a_change_that_envoy_rejects_is_reported_before_its_service_is_used() {
    let Some(mesh) = ShopMesh::start("--redirect-all") else { return };
    let ShopMesh { cp, client, .. } = &mesh;
    let log = json!({"backends": [{"type": "File", "file": {"path": "/no/such/directory/access.log"}}]});
    assert_eq!(mesh.apply_and_wait(to_service("MeshAccessLog", 1, log.clone())), REJECTED);
    until("the policy is blamed", || cp.api("/meshes/default/meshaccesslogs/shop-1/_faults")["total"] != 0);
    assert_eq!(mesh.post(&mesh.find_address(1)), "server 200");
    cp.sh("kumactl delete meshaccesslog shop-1");

    // These calls come while the control plane still searches for the cause.
    let everywhere = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": log}]});
    let addresses = [3, 4].map(|number| mesh.find_address(number));
    assert_eq!(mesh.apply_and_wait(resource("MeshAccessLog", "all", everywhere)), REJECTED);
    assert_eq!(addresses.map(|address| mesh.post(&address)), ["server 200"; 2]);
    cp.sh("kumactl delete meshaccesslog all");

    let add_lua = |code: &str, listener: Option<&str>| {
        let config =
            json!({"@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua", "inlineCode": code});
        let value = json!({"name": "envoy.filters.http.lua", "typedConfig": config}).to_string();
        let mut matched = json!({"origin": "outbound"});
        listener.into_iter().for_each(|name| matched["listenerName"] = json!(name));
        patch(json!({"httpFilter": {"operation": "AddFirst", "match": matched, "value": value}}))
    };
    // A proxy never runs without a script, which may control access. So Envoy must have the last good version.
    assert_eq!(mesh.apply_and_wait(add_lua("not Lua", Some("kri_msvc_default_default__shop-2_8080"))), REJECTED);
    assert!(mesh.is_loaded(2) && !mesh.is_loaded(5));
    assert_eq!(mesh.post(&mesh.find_address(2)), "server 200");
    assert_eq!(mesh.apply_and_wait(add_lua("not Lua", None)), REJECTED);
    assert_eq!(mesh.post(&mesh.find_address(5)), "server 200");
    let respond = "function envoy_on_request(handle) handle:respond({[':status'] = '418'}, 'patched') end";
    assert_eq!(mesh.apply_and_wait(add_lua(respond, None)), 0);
    assert_eq!(client.sh(&format!("curl -sm9 {}:8080", mesh.find_address(6))), "patched");
}

#[test]
fn a_patch_applies_to_services_that_are_loaded_later() {
    let Some(mesh) = ShopMesh::start("--redirect-all") else { return };
    let patch_hosts = |value: Value| {
        let host = json!({"operation": "Patch", "match": {"origin": "outbound"}, "value": value.to_string()});
        patch(json!({"virtualHost": host}))
    };
    let header = json!({"responseHeadersToAdd": [{"header": {"key": "patched", "value": "yes"}}]});
    assert_eq!(mesh.apply_and_wait(patch_hosts(header)), 0);
    assert!(!mesh.is_loaded(1));
    assert!(mesh.client.sh(&format!("curl -sim9 {}:8080", mesh.find_address(1))).contains("patched: yes"));

    // A request can name any cluster, so the proxy needs them all.
    let route = json!({"match": {"prefix": "/"}, "route": {"clusterHeader": "cluster"}});
    assert_eq!(mesh.apply_and_wait(patch_hosts(json!({"routes": [route]}))), 0);
    assert!((0..SERVICES).all(|number| mesh.is_loaded(number)));
}

#[test]
fn a_scope_and_the_passthrough_work_as_with_all_services_loaded() {
    let Some(mesh) = ShopMesh::start("--redirect-all") else { return };
    let ShopMesh { fleet, cp, client } = &mesh;
    let outside = fleet.machine("outside");
    outside.serve("0.0.0.0:8080");
    let outside = outside.ip().to_string();
    assert_eq!(mesh.post(&outside), "outside 200");

    let allow = json!([{"type": "IP", "value": outside, "port": 8080, "protocol": "http"}]);
    let passthrough = json!({"default": {"passthroughMode": "Matched", "appendMatch": allow}});
    assert_eq!(mesh.apply_and_wait(resource("MeshPassthrough", "outside", passthrough)), 0);
    assert!(!mesh.is_loaded(1));
    assert_eq!([mesh.post(&mesh.find_address(1)), mesh.post(&outside)], ["server 200", "outside 200"]);
    assert_eq!(client.sh(&format!("timeout 9 head -1 </dev/tcp/{}/3306", mesh.find_address(2))), "hello");
    cp.sh("kumactl delete meshpassthrough outside");

    let scope = json!({"default": {"mode": "Matched", "refs": [refer_to(0), refer_to(3)]}});
    assert_eq!(mesh.apply_and_wait(resource("MeshScope", "few", scope)), 0);
    assert_eq!([mesh.post(&mesh.find_address(3)), mesh.post(&outside)], ["server 200", "outside 200"]);
    assert_eq!(mesh.post(&mesh.find_address(4)).trim(), "000");
    assert!(!mesh.is_loaded(4));
    cp.sh("kumactl delete meshscope few");
    until("the service is in the scope again", || mesh.post(&mesh.find_address(4)) == "server 200");
}

/// A change for the service that is called next, or for all.
fn choose_change(random: &mut StdRng, next: usize) -> Value {
    let number = random.random_range(100..999);
    let to_all = |kind, default: Value| {
        resource(kind, "all", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": default}]}))
    };
    let domain = json!([{"type": "Domain", "value": "outside.example", "port": number, "protocol": "tls"}]);
    let mode = ["All", "Matched", "None"].choose(random);
    let changes = [
        to_all("MeshTimeout", json!({"connectionTimeout": format!("{number}s"), "idleTimeout": format!("{number}s")})),
        to_all(
            "MeshAccessLog",
            json!({"backends": [{"type": "File", "file": {"path": "/dev/null", "format": {"type": "Plain", "plain": number.to_string()}}}]}),
        ),
        to_all("MeshCircuitBreaker", json!({"connectionLimits": {"maxConnections": number}})),
        to_service("MeshRetry", next, json!({"http": {"numRetries": number % 3}})),
        build_route(next, random.random_range(0..SERVICES)),
        build_service(SERVICES + number),
        resource("MeshPassthrough", "outside", json!({"default": {"passthroughMode": mode, "appendMatch": domain}})),
    ];
    changes.choose(random).expect("there are changes").clone()
}

#[test]
fn random_changes_fail_no_first_call() {
    let Some(mesh) = ShopMesh::start("--redirect-all") else { return };
    let ShopMesh { cp, client, .. } = &mesh;
    let addresses: Vec<_> = (0..SERVICES).map(|number| mesh.find_address(number)).collect();
    let mut random = StdRng::seed_from_u64(std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap()));
    for next in 1..SERVICES {
        let change = choose_change(&mut random, next);
        println!("{change}");
        cp.apply(&[change]);
        let has_crashed = random.random_bool(0.1);
        if has_crashed {
            cp.kill("cp");
        }
        let host =
            if random.random_bool(0.3) { format!("shop-{next}.svc.mesh.local") } else { addresses[next].clone() };
        assert_eq!(mesh.post(&host), "server 200", "{host}");
        assert_eq!(client.sh(&format!("timeout 9 head -1 </dev/tcp/{host}/3306")), "hello", "{host}");
        assert_eq!(mesh.post(&addresses[random.random_range(0..next)]), "server 200");
        if has_crashed {
            cp.start_again("cp");
            cp.wait_for_control_plane();
        }
    }
    assert!(!client.log("dp").contains("rejected"), "{}", client.log("dp"));
    until("nothing is wrong", || cp.run("kumactl check").code == 0);
}

#[test]
fn a_first_call_that_closes_its_sending_side_at_once_gets_its_response() {
    const CALLER: &str = r#"
import socket, sys
for address in sys.argv[1:]:
    connection = socket.create_connection((address, 3306), 9)
    connection.sendall(b"bye\n")
    connection.shutdown(socket.SHUT_WR)
    try: print(connection.makefile().read().split())
    except OSError as error: print(error)
"#;
    let Some(mesh) = ShopMesh::start("--redirect-all") else { return };
    let addresses: Vec<_> = (1..SERVICES).map(|number| mesh.find_address(number)).collect();
    mesh.client.write("caller.py", CALLER);
    let printed = mesh.client.sh(&format!("python3 caller.py {}", addresses.join(" ")));
    let dropped = mesh.client.admin("/stats?filter=listener_filter_remote_close&usedonly");
    assert_eq!(printed.matches("['hello', 'bye']").count(), addresses.len(), "{printed}{dropped}");
}
