//! With `--preserve-source-address`, an application sees the addresses of its callers.

use fleet::resources::resource;
use fleet::{Fleet, FleetMachine, until};
use serde_json::json;

use super::{assert_refused, join, share_programs, standalone, token};

const SERVER: &str = "--service-port 8081 --protocol http --transparent-proxy --binary-path /run/envoy";
const ROUTING: &str = "for family in -4 -6; do ip $family rule; ip $family route show table all; done";

/// Answers with the address of the caller on ports 8081 and 8082, and keeps its connections open.
const APPLICATION: &str = r#"
import http.server, socket, threading
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        body = self.client_address[0].removeprefix("::ffff:").encode()
        self.send_response(200); self.send_header("Content-Length", len(body)); self.end_headers(); self.wfile.write(body)
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
for port in 8081, 8082: threading.Thread(target=Server(("::", port), Handler).serve_forever).start()
"#;

/// Gives a machine an IPv6 address, and returns it.
fn add_ipv6(fleet: &Fleet, machine: &FleetMachine) -> String {
    let number = machine.ip().octets()[2];
    let address = format!("fd77::{number}");
    fleet.router().sh(&format!(
        "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
        ip address add fe80::1/64 dev v{number} nodad; ip route add {address} dev v{number}"
    ));
    machine.sh(&format!("ip address add {address} dev eth0 nodad; ip -6 route add default via fe80::1 dev eth0"));
    address
}

/// Waits for a response, and returns its body.
#[track_caller]
fn get(machine: &FleetMachine, url: &str) -> String {
    let mut body = String::new();
    until(&format!("{url} answers"), || {
        body = machine.run(&format!("curl -gsfm20 {url}")).stdout;
        !body.is_empty()
    });
    body
}

#[test]
#[ignore = "long"]
fn an_application_sees_the_addresses_of_its_callers() {
    check_source_addresses("--service-port 8081/http,8082 --transparent-proxy --binary-path /run/envoy");
}

#[test]
#[ignore = "long"]
fn an_application_sees_its_callers_when_all_traffic_is_redirected() {
    check_source_addresses(&format!("{SERVER} --redirect-all"));
}

fn check_source_addresses(server: &str) {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [vm, one, two, plain] = ["vm", "one", "two", "plain"].map(|name| fleet.machine(name));
    let vm_ipv6 = add_ipv6(&fleet, &vm);
    let plain_ipv6 = add_ipv6(&fleet, &plain);
    vm.write("application.py", APPLICATION);
    vm.start("application", "python3 application.py");
    share_programs(&vm);
    let web = token(&cp, "--workload web");
    let flags = format!("{server} --preserve-source-address");
    join(&vm, &web, &flags);
    for caller in [&one, &two] {
        join(caller, &token(&cp, "--workload client"), "--outbound 20001=web:8081");
    }
    for caller in [&one, &two, &one, &two] {
        assert_eq!(get(caller, "127.0.0.1:20001"), caller.ip().to_string());
    }
    assert_eq!(get(&vm, "web.svc.mesh.local:8081"), "127.0.0.6");
    let envoy = vm.sh("ss -Hltnp sport 15006 | grep -om1 'pid=[0-9]*' | head -n1 | cut -d= -f2");
    assert_eq!(vm.sh(&format!("grep CapPrm /proc/{envoy}/status")), "CapPrm:\t0000000000002000");

    let backends = json!([{"type": "Prometheus", "prometheus": {"port": 5670}}]);
    cp.apply(&[
        resource("MeshTLS", "open", json!({"rules": [{"default": {"mode": "Permissive"}}]})),
        resource("MeshMetric", "metrics", json!({"default": {"backends": backends}})),
    ]);
    for port in [8081, 8082] {
        assert_eq!(get(&plain, &format!("vm.example:{port}")), plain.ip().to_string());
        assert_eq!(get(&plain, &format!("[{vm_ipv6}]:{port}")), plain_ipv6);
    }
    assert!(get(&plain, "vm.example:5670/metrics").contains("envoy_"));
    get(&plain, "vm.example:9901/ready");
    // Envoy chooses source ports that the caller uses too.
    vm.sh("echo 20000 20099 >/proc/sys/net/ipv4/ip_local_port_range");
    plain.sh("for port in $(seq 20000 20039); do curl -sfm20 --local-port $port vm.example:8082; done");
    vm.sh("echo 32768 60999 >/proc/sys/net/ipv4/ip_local_port_range");

    vm.kill("dp");
    until("Envoy has ended with kuma-dp", || vm.sh("ss -Hltn sport 15006").is_empty());
    join(&vm, &web, &flags);
    assert_eq!(vm.sh(ROUTING).matches("15006").count(), 4, "one rule and one route for each family");
    vm.kill("dp");
    join(&vm, &web, "--unset preserve-source-address");
    assert_eq!(get(&plain, "vm.example:8082"), "127.0.0.6");
    assert!(!vm.sh(ROUTING).contains("15006"));
    vm.kill("dp");
    join(&vm, &web, &flags);
    vm.kill("dp");
    vm.sh("kuma-dp leave");
    assert!(!vm.sh(&format!("{ROUTING}; iptables-save; ip6tables-save")).contains("15006"));
}

#[test]
#[ignore = "long"]
fn a_proxy_that_could_not_preserve_source_addresses_does_not_start() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    share_programs(&vm);
    vm.serve("127.0.0.1:8081");
    let join = format!("kuma-dp join {} {SERVER} --preserve-source-address", token(&cp, "--workload web"));
    assert_refused(&vm, &join, &format!("let it listen on {}:8081", vm.ip()));

    vm.sh("echo 'preserveSourceAddress: true' >/run/settings.yaml");
    let run = "/run/kuma-dp run --name vm --mesh default --transparent-proxy-config /run/settings.yaml";
    assert_refused(&vm, &format!("setpriv --reuid 5678 {run}"), "needs the capability NET_RAW");
    let run = format!("setpriv --reuid 5678 --inh-caps +net_raw --ambient-caps +net_raw {run}");
    vm.sh("useradd --uid 5678 kuma-dp; kumactl install transparent-proxy");
    assert_refused(&vm, &run, "Install the iptables rules with the same setting");

    vm.sh("kumactl install transparent-proxy --config /run/settings.yaml");
    assert!(vm.sh(ROUTING).contains("15006"));
    vm.sh("kumactl uninstall transparent-proxy");
    assert!(!vm.sh(ROUTING).contains("15006"));
}
