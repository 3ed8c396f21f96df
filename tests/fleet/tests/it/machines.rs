//! Machines join with one command, renew their tokens, and leave.

mod cache;
mod confinement;
mod existing_fleet;
mod firewalls;
mod gateway;
mod half_a_fleet;
mod maintenance;
mod mtls;
mod on_demand;
mod platform_tokens;
mod readiness;
mod redirection;
mod reload;
mod repeated_join;
mod replacement;
mod service_file;
mod source_address;
mod spire;
mod stolen;

use tokio::time::Instant;

pub(crate) use fleet::joining::{join, share_programs, standalone, token};
use fleet::resources::resource;
use fleet::{CallKind, CommandOutput, Fleet, FleetMachine, seconds, until};
use serde_json::{Value, json};

pub(crate) const SERVER: &str = "--service-port 8081 --protocol http";
/// `leave` cannot delete the default user while the proxy of another test has its UID.
const TRANSPARENT: &str = "--transparent-proxy --binary-path /run/envoy --user nobody";
const TOKEN_FILE: &str = "lib/kuma-dp/credentials/token";

/// A server that looks like SSH: its program is called `sshd`, and it keeps its connections. It echoes on port 2222, and
/// speaks first on port 2223 when the file `speak` appears.
const SSH_SERVER: &str = r#"
import os, socket, threading, time
def session(connection, port):
    while port == 2223 and not os.path.exists("speak"): time.sleep(0.1)
    connection.send(b"hello\n" if port == 2223 else connection.recv(99))
def serve(port):
    server = socket.create_server(("", port))
    while True: threading.Thread(target=session, args=(server.accept()[0], port)).start()
threading.Thread(target=serve, args=(2222,)).start()
serve(2223)
"#;

const SSH_CLIENT: &str = "exec 3<>/dev/tcp/vm.example/2222 4<>/dev/tcp/vm.example/2223; echo connected
    read -u 4 first; echo again >&3; read -u 3 second; echo $first $second";

/// Repeats a command until its output is as wanted. Prints each new output, which explains a timeout.
#[track_caller]
fn wait_for_output(machine: &FleetMachine, command: &str, what: &str, is_wanted: impl Fn(&CommandOutput) -> bool) {
    let mut previous = String::new();
    until(&format!("`{command}` {what}"), || {
        let output = machine.run(command);
        if output.text != previous {
            println!("$ {command}\n{}", output.text);
            previous.clone_from(&output.text);
        }
        is_wanted(&output)
    });
}

/// Waits until the output of a command has all these parts. Line breaks and indentation count as one space.
#[track_caller]
fn assert_prints(machine: &FleetMachine, command: &str, expected: &[&str]) {
    wait_for_output(machine, command, &format!("prints {expected:?}"), |output| {
        let words = output.text.split_whitespace().collect::<Vec<_>>().join(" ");
        expected.iter().all(|part| words.contains(part))
    });
}

/// The watcher of the iptables rules outlives its proxy for a moment. A simulated reboot must wait for it, or it restores the rules.
#[track_caller]
fn wait_for_watcher_exit(machine: &FleetMachine) {
    until("the watcher has exited", || machine.run("pgrep --ns $$ --nslist net -f '^kuma-dp redirect'").code == 1);
}

fn build_mesh_tls(mode: &str) -> Value {
    resource("MeshTLS", "mode", json!({"rules": [{"default": {"mode": mode}}]}))
}

#[track_caller]
fn assert_refused(machine: &FleetMachine, command: &str, reason: &str) {
    let output = machine.run(&format!("timeout 60 {command}"));
    assert!(output.code == 1 && output.text.contains(reason), "expected {reason:?}: {output:?}");
}

#[test]
#[ignore = "long"]
fn a_machine_joins_returns_with_another_address_and_leaves() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let caller = fleet.machine("caller");
    let report = join(&caller, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    assert!(report.contains("closed until the service orders:8080 exists"), "{report}");
    vm.serve("0.0.0.0:8081");
    let orders = token(&cp, "--workload orders");
    let refused = format!("kuma-dp join {orders} {SERVER}");
    assert_refused(&vm, &refused, "listens on 0.0.0.0:8081, so other machines could call it without mTLS");
    let report = join(&vm, &orders, &format!("{SERVER} --allow-direct-access"));
    for expected in ["mesh.local/workload/orders", "127.0.0.1:8081 is reachable", "open without mTLS", "\nReady."] {
        assert!(report.contains(expected), "{expected}: {report}");
    }
    until("the call succeeds", || caller.call(20001).is_ok());
    assert!(!vm.run("cat /proc/[0-9]*/cmdline").text.contains(&orders) && !report.contains(&orders));
    assert_eq!(vm.sh("find lib/kuma-dp/credentials -perm /077"), "");
    assert!(vm.sh(&format!("echo {orders} | kuma-dp join - {SERVER}")).contains("already running"));

    fleet.power_off(&["vm"]);
    vm.sh(&format!("ip address add 10.77.99.2/32 dev eth0; ip address del {}/32 dev eth0", vm.ip()));
    fleet.router().sh("ip route add 10.77.99.2 dev v2");
    vm.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    eprintln!("new address in use after {:?}", until("the call succeeds again", || caller.call(20001).is_ok()));

    cp.stop("cp");
    assert_refused(&vm, "kuma-dp leave", "Nothing was changed");
    assert!(caller.call(20001).is_ok());
    assert!(caller.sh("kuma-dp leave --force").contains("NOT revoked"));
    cp.start_again("cp");
    cp.wait_for_control_plane();
    vm.sh("kuma-dp leave; test ! -e lib/kuma-dp");
    until("the proxy has stopped", || !vm.is_running("dp"));
    assert!(cp.api("/meshes/default/dataplanes/vm.example").is_null());
}

#[test]
#[ignore = "long"]
fn bad_input_is_explained_and_does_not_use_up_the_token() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let twin = fleet.machine("twin");
    let expiring = format!("kuma-dp join {}", token(&cp, "--workload orders --valid-for 1s"));
    let issued = Instant::now();
    let good = token(&cp, "--workload orders --address cp.example");
    let command = format!("kuma-dp join {good}");
    vm.serve("0.0.0.0:7000");
    vm.serve("127.0.0.1:7001");
    vm.serve(format!("{}:7001", vm.ip()).leak());
    for (flags, reason) in [
        ("--service-port 8081 --port 7000", "--port: the proxy cannot listen"),
        ("--service-port 7000 --address 127.0.0.1", "add --allow-direct-access"),
        ("--service-port 7001 --dry-run", "add --allow-direct-access"),
        ("--binary-path /missing", "--binary-path"),
        ("--address 10.1.2.3", "--address"),
        ("--name Not_Valid", "--name"),
        ("--state-dir /etc", "has other files"),
    ] {
        assert_refused(&vm, &format!("{command} {flags}"), reason);
    }
    assert_refused(&vm, &command[..command.len() - 9], "incomplete");
    if vm.run("command -v faketime").code == 0 {
        // Envoy hangs under faketime.
        vm.sh(r#"printf '#!/bin/sh\nLD_PRELOAD= exec envoy "$@"' >bin/plain-envoy; chmod +x bin/plain-envoy"#);
        let late = format!("faketime --exclude-monotonic -f -2d {command} --binary-path plain-envoy");
        assert_refused(&vm, &late, "the clock of this machine");
    } else {
        test_support::skip("needs faketime");
    }
    let global = fleet.global(1, "");
    assert_refused(&vm, &format!("kuma-dp join {}", token(&global, "--zone east")), "`kuma-cp join`");
    fleet.control_plane("foreign", 1, "");
    fleet.dns("cp", &["foreign"]);
    assert_refused(&vm, &command, "does not have the CA");
    fleet.dns("cp", &["cp"]);
    fleet.isolate("vm");
    assert_refused(&vm, &command, "could not reach the control plane");
    fleet.heal();
    until("the token has expired", || issued.elapsed() > seconds(2));
    assert_refused(&vm, &expiring, "expired at");

    // The control plane accepts the token, but the machine cannot store the answer.
    vm.sh(&format!("mkdir {TOKEN_FILE}"));
    assert_refused(&vm, &command, "could not write");
    vm.sh(&format!("rmdir {TOKEN_FILE}"));
    assert_refused(&twin, &command, "already been used");
    assert!(join(&vm, &good, SERVER).contains("Ready, but it gets no calls until the application listens"));

    let other = format!("kuma-dp join {}", token(&cp, "--workload client --address cp.example"));
    assert_refused(&twin, &format!("{other} --name vm.example"), "another machine has joined");
    assert_refused(&vm, &other, "run `kuma-dp leave` first");
    vm.start("second", &format!("{other} --name second --state-dir second"));
    until("a second proxy on the machine is ready", || vm.log("second").contains("\nReady."));
}

#[test]
#[ignore = "long"]
fn a_token_is_renewed_until_the_machine_is_revoked() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let caller = fleet.machine("caller");
    vm.serve("127.0.0.1:8081");
    let orders = token(&cp, "--workload orders --credential-valid-for 30s");
    join(&vm, &orders, SERVER);
    let first = vm.read(TOKEN_FILE);
    join(&caller, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    let traffic = caller.traffic(CallKind::Get, 20001);
    traffic.assert_lossless("the first token expires", Instant::now(), seconds(35));
    assert_ne!(vm.read(TOKEN_FILE), first);

    let restarted = Instant::now();
    cp.stop("cp");
    cp.start_again("cp");
    cp.wait_for_control_plane();
    assert!(vm.sh(&format!("kuma-dp join {orders} {SERVER}")).ends_with("Ready."));
    traffic.assert_lossless("Envoy connects with the renewed token", restarted, restarted.elapsed());

    cp.sh("kumactl revoke machine vm.example --token-only");
    until("the renewal is refused", || vm.log("dp").contains("the token was revoked"));
    until("the machine gets no calls", || caller.call(20001).is_err());
    assert_refused(&vm, &format!("kuma-dp join {orders} {SERVER}"), "revoked");
    vm.start("again", &format!("kuma-dp join {} {SERVER}", token(&cp, "--workload orders")));
    until("a new join token brings it back", || caller.call(20001).is_ok());
}

#[test]
#[ignore = "long"]
fn redirecting_all_traffic_keeps_ssh_and_is_removed_by_leave() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let vm = fleet.machine("vm");
    let other = fleet.machine("other");
    other.serve("127.0.0.1:8081");
    join(&other, &token(&cp, "--workload orders"), &format!("{SERVER} --outbound 20001=web:8081"));
    vm.serve("0.0.0.0:8081");
    vm.write("sshd.py", SSH_SERVER);
    vm.sh("cp $(command -v python3) bin/sshd");
    vm.start("sshd", "sshd sshd.py");
    until("the SSH server listens", || vm.sh("ss -ltn").matches(":222").count() == 2);
    cp.write("ssh.sh", SSH_CLIENT);
    cp.start("ssh", "bash -e ssh.sh");
    until("the sessions are open", || cp.log("ssh").contains("connected"));
    share_programs(&vm);

    let web = token(&cp, "--workload web");
    let flags = format!("{SERVER} --transparent-proxy --redirect-all --binary-path /run/envoy");
    assert!(join(&vm, &web, &flags).contains("2222, 2223"));
    vm.write("speak", "");
    until("the open sessions continue", || cp.log("ssh").contains("hello again"));
    assert!(cp.sh("timeout 10 bash -e ssh.sh").contains("hello again"));
    assert_eq!(vm.sh("curl -sfm9 orders.svc.mesh.local:8080"), "other");
    until("the mesh reaches the application", || other.call(20001).is_ok());
    assert_ne!(cp.run("curl -sfm3 vm.example:8081").code, 0);

    // The rules stay without a proxy, and both commands must still reach the control plane.
    vm.kill("dp");
    join(&vm, &token(&cp, "--workload web"), &flags);
    vm.kill("dp");
    assert!(vm.sh("kuma-dp leave").contains("is revoked"));
    assert!(!vm.sh("iptables-save; cat /etc/passwd").contains("kuma"));
    assert_eq!(cp.sh("curl -sfm9 vm.example:8081"), "vm");
}

#[test]
#[ignore = "long"]
fn each_ingress_that_joins_publishes_its_address() {
    let Some(fleet) = Fleet::new() else { return };
    fleet.zones(&["east", "west"]);
    let [east, west, direct, hidden, caller] =
        ["east", "west", "direct", "hidden", "caller"].map(|name| fleet.machine(name));
    fleet.server("west", "west-1");
    let published = || east.api("/meshes/default/meshzoneaddresses")["total"].clone();
    let ingress = token(&west, "--zone-ingress --uses 2");
    join(&direct, &ingress, "");
    let outbounds = "--outbound 20001=orders@west:8080 --outbound 20002=orders@any:8080 --outbound 20003=orders:8080";
    join(&caller, &token(&east, "--workload client"), outbounds);
    let traffic = caller.traffic(CallKind::Get, 20001);
    until("the multi-zone service answers", || caller.call(20002).is_ok());
    assert!(caller.call(20003).is_err(), "east has no service of this name");

    let started = Instant::now();
    let nat =
        format!("iptables -t nat -A PREROUTING -d 10.88.0.1 -p tcp --dport 443 -j DNAT --to {}:10001", hidden.ip());
    fleet.router().sh(&nat);
    join(&hidden, &ingress, "--advertised-address 10.88.0.1:443");
    until("both are used", || published() == 2 && caller.sh("ss -tn state established").contains("10.88.0.1:443"));
    direct.sh("kuma-dp leave");
    until("the address is withdrawn", || published() == 1);
    fleet.cut("hidden", "west");
    traffic.assert_lossless("the last ingress loses its control plane", started, started.elapsed() + seconds(60));
}

#[test]
#[ignore = "long"]
fn a_machine_is_told_when_its_service_has_another_port() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let reports = [("first", 8080), ("second", 9090)].map(|(name, port)| {
        let machine = fleet.machine(name);
        machine.serve("127.0.0.1:8081");
        join(&machine, &token(&cp, "--workload orders"), &format!("{SERVER} --port {port}"))
    });
    assert!(reports[0].contains("\nReady."), "{}", reports[0]);
    assert!(reports[1].contains("its service has the ports [8080]"), "{}", reports[1]);
}
