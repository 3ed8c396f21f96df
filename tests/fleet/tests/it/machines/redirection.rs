//! What transparent proxying changes for names and addresses, inside and outside the mesh.

use std::rc::Rc;

use fleet::resources::resource;
use fleet::{Fleet, FleetMachine, until};
use serde_json::json;

use super::{SERVER, TRANSPARENT, join, share_programs, standalone, token};

const CALL: &str = "curl -sfm9 orders.svc.mesh.local:8080";
/// Prints the command lines of the processes in the own network namespace.
const COMMAND_LINES: &str =
    "for p in /proc/[0-9]*; do [ $p/ns/net -ef /proc/self/ns/net ] && cat $p/cmdline || true; done";

/// `serve ADDRESS` answers all names with its own address. The server `10.77.0.11` fails for `broken`, and takes 3 s for `slow`.
/// `ask SERVER NAME [unconnected]` prints the address or the response code.
const DNS: &str = r#"
import socket, sys, threading, time
command, address, *rest = sys.argv[1:]
s = socket.socket(type=socket.SOCK_DGRAM)
def answer(query, client):
    is_first = address == "10.77.0.11"
    if is_first and b"broken" in query: return s.sendto(query[:2] + b"\x81\x82" + query[4:], client)
    if is_first and b"slow" in query: time.sleep(3)
    record = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton(address)
    s.sendto(query[:2] + b"\x81\x80\0\1\0\1\0\0\0\0" + query[12:] + record, client)
if command == "serve":
    s.bind((address, 53))
    while True: threading.Thread(target=answer, args=s.recvfrom(512)).start()
s.settimeout(20)
if len(rest) == 1: s.connect((address, 53))
name = b"".join(bytes([len(label)]) + label.encode() for label in rest[0].split("."))
s.sendto(b"\0\7\1\0\0\1\0\0\0\0\0\0" + name + b"\0\0\1\0\1", (address, 53))
reply = s.recv(512)
print(reply[3] & 15 or socket.inet_ntoa(reply[-4:]))
"#;

/// Joins a server of `orders` and the transparent client `vm`, and returns the control plane and the client.
fn client_of_orders(fleet: &Fleet) -> (Rc<FleetMachine>, Rc<FleetMachine>) {
    let cp = standalone(fleet);
    let vm = fleet.machine("vm");
    let server = fleet.machine("server");
    server.serve("127.0.0.1:8081");
    join(&server, &token(&cp, "--workload orders"), SERVER);
    share_programs(&vm);
    join(&vm, &token(&cp, "--workload web"), TRANSPARENT);
    until("the call succeeds", || vm.run(CALL).code == 0);
    (cp, vm)
}

#[test]
#[ignore = "long"]
fn names_resolve_as_without_a_proxy_while_the_name_servers_change() {
    let Some(fleet) = Fleet::new() else { return };
    let (_, vm) = client_of_orders(&fleet);
    let router = fleet.router();
    router.write("dns.py", DNS);
    for ip in ["10.77.0.11", "10.77.0.12", "10.77.0.13"] {
        router.sh(&format!("ip address add {ip}/32 dev lo"));
        router.start(ip, &format!("python3 dns.py serve {ip}"));
    }
    vm.start("stub", "python3 ../router/dns.py serve 127.0.0.53");
    until("the servers listen", || router.sh("ss -lun").matches(":53 ").count() == 4);
    let resolve = |name: &str| vm.sh(&format!("getent ahostsv4 {name} | head -1 | cut -d' ' -f1"));
    let ask = |arguments: &str| vm.sh(&format!("python3 ../router/dns.py ask {arguments}"));
    let change = |script: &str| {
        vm.sh(script);
        until("names of the mesh resolve again", || resolve("orders.svc.mesh.local").starts_with("241."));
    };

    change("printf 'nameserver 10.77.0.11\nnameserver 10.77.0.12\n' >/etc/new; mv /etc/new /etc/resolv.conf");
    assert_eq!(["a.test", "broken.test", "slow.test"].map(resolve), ["10.77.0.11", "10.77.0.12", "10.77.0.11"]);
    for (arguments, expected) in [
        ("10.77.0.12 a.test", "10.77.0.12"),
        ("10.77.0.11 broken.test", "2"),
        ("10.77.0.13 a.test unconnected", "10.77.0.13"),
        ("10.77.0.11 broken.test unconnected", "10.77.0.12"),
    ] {
        assert_eq!(ask(arguments), expected, "{arguments}");
    }
    router.sh("iptables -A INPUT -d 10.77.0.11 -j DROP");
    assert_eq!([resolve("a.test"), ask("10.77.0.11 a.test unconnected")], ["10.77.0.12"; 2]);

    change("echo nameserver 127.0.0.53 >/run/stub.conf; ln -sf /run/stub.conf /etc/resolv.conf");
    assert_eq!([resolve("a.test"), ask("10.77.0.12 a.test unconnected")], ["127.0.0.53", "10.77.0.12"]);
    change("echo nameserver 10.77.0.13 >/run/stub.conf");
    assert_eq!(vm.sh(CALL), "server");

    vm.sh("kuma-dp leave; test ! -e lib/kuma-dp");
    until("the updater has stopped", || !vm.run(COMMAND_LINES).stdout.contains("--parent"));
    assert!(!vm.sh("iptables-save").contains("kuma"));
}

#[test]
#[ignore = "long"]
fn only_the_mesh_is_redirected_also_after_its_ranges_become_ipv6() {
    let Some(fleet) = Fleet::new() else { return };
    let (cp, vm) = client_of_orders(&fleet);
    fleet.machine("outside").serve("0.0.0.0:7000");
    assert_ne!(vm.run("exec 3<>/dev/tcp/outside.example/7001").code, 0, "a closed port looks open");
    let addresses = format!("{},{}", cp.ip(), fleet.machine("outside").ip());
    let failover = format!("curl -sfm9 --resolve both:7000:{addresses} both:7000");
    assert_eq!(vm.sh(&failover), "outside");

    assert!(!cp.run("kumactl check").text.contains("PassthroughBypassed"));
    let closed = resource("MeshPassthrough", "closed", json!({"default": {"passthroughMode": "None"}}));
    cp.sh("kumactl delete meshpassthrough mesh-passthrough-all-default");
    cp.apply(&[closed]);
    until("check reports the policy", || cp.run("kumactl check").text.contains("PassthroughBypassed"));
    let explain = |to: &str| cp.run(&format!("kumactl explain request --from vm.example --to {to}")).text;
    let explained = explain("http://outside.example:7000");
    assert!(explained.contains("bypasses the proxy"), "{explained}");
    assert_eq!(vm.sh(&failover), "outside");

    // The machine has no route to the previous ranges any more.
    vm.sh("ip route add 10.77.0.0/16 via 10.77.0.1 dev eth0 onlink; ip route del default
        ip address add fd77::2/64 dev eth0 nodad; ip -6 route add default dev eth0");
    cp.sh("kumactl raft set --restart ipam.meshService.cidr=fd00:1::/64");
    until("the call uses IPv6", || vm.run(&format!("{CALL} -w ' %{{remote_ip}}'")).stdout == "server fd00:1::");
    assert_eq!(vm.run("getent ahostsv4 orders.svc.mesh.local").stdout, "");
    let explained = explain("[fd00:1::]:8080");
    assert!(explained.contains("in scope at [fd00:1::]:8080"), "{explained}");
    assert!(!explained.contains("bypasses the proxy"), "{explained}");

    // IPv6 addresses also work when all traffic is redirected.
    vm.kill("dp");
    join(&vm, &token(&cp, "--workload web"), &format!("{TRANSPARENT} --redirect-all"));
    until("the call succeeds", || vm.run(CALL).code == 0);
    assert_ne!(vm.run(&failover).code, 0);
    assert!(!cp.run("kumactl check").text.contains("PassthroughBypassed"));
}
