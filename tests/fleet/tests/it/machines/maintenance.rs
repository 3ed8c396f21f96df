//! An operator drains an instance under traffic, stops and starts its proxy, and returns it to service.

use fleet::{CallKind, Fleet, FleetMachine, seconds, until};
use tokio::time::Instant;

use super::{SERVER, TRANSPARENT, assert_prints, assert_refused, join, share_programs, standalone, token};
use crate::lockouts::check_says;

/// Opens a connection to the outbound of `db`, prints the response to one request, and keeps the connection open.
const DB_CLIENT: &str =
    r"exec 3<>/dev/tcp/127.0.0.1/20002; printf 'GET / HTTP/1.1\r\nhost: db\r\n\r\n' >&3; exec cat <&3";

/// Runs a command that must succeed, and returns all of its output.
#[track_caller]
fn run_and_print(machine: &FleetMachine, command: &str) -> String {
    let output = machine.run(command);
    println!("$ {command}\n{}", output.text);
    assert_eq!(output.code, 0);
    output.text
}

/// Sends a request to the server for proxies with the token of `machine`, and returns the body followed by the status.
fn post_as_machine(machine: &FleetMachine, path: &str) -> String {
    let header = "authorization: $(cat lib/kuma-dp/credentials/token)";
    machine.sh(&format!("curl -sk -X POST -w '%{{http_code}}' -H \"{header}\" 'https://cp.example:5678/{path}'"))
}

#[test]
#[ignore = "long"]
fn a_drained_instance_gets_no_calls_until_it_is_undrained() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [first, second, caller] = ["orders-1", "orders-2", "caller"].map(|name| fleet.machine(name));
    let orders = token(&cp, "--workload orders --uses 3");
    for machine in [&first, &second] {
        machine.serve("127.0.0.1:8081");
        join(machine, &orders, &format!("{SERVER} --name {}", machine.name()));
    }
    join(&caller, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    let traffic = caller.traffic(CallKind::Post, 20001);
    let started = Instant::now();
    let assert_drained = |what: &str, duration| {
        let results = traffic.assert_lossless(what, Instant::now(), duration);
        assert!(!results.answered.contains_key("orders-1"), "{what}: {results:?}");
    };
    until("the first instance gets calls", || caller.call(20001).as_deref() == Ok("orders-1"));

    let report = run_and_print(&cp, "kumactl drain instance orders-1 --reason 'kernel update' --timeout 30s");
    assert!(report.contains("no open connections"));
    assert_refused(&cp, "kumactl drain instance orders-2 --reason too", "last ready instance of the service orders");
    assert_refused(&second, "kuma-dp drain --reason too", "or use --force");
    assert_refused(&first, "kuma-dp undrain", "only `kumactl undrain instance orders-1` ends that");
    assert!(post_as_machine(&first, "drain?node=default.orders-2&reason=theft&force=true").ends_with("403"));
    assert!(run_and_print(&cp, "kumactl get proxies").contains("Drained"));

    first.stop("dp");
    assert_drained("the proxy is stopped for longer than the deregistration delay", seconds(15));
    check_says(&cp, &["InstanceDrained: Dataplane default/orders-1", "kernel update"]);
    let check = cp.run("kumactl check").text;
    assert!(!check.contains("ProxyOffline") && !check.contains("InstanceNotReady"), "{check}");
    let is_healthy =
        || cp.api("/meshes/default/dataplanes/orders-1")["networking"]["inbound"][0]["health"]["ready"] == true;
    first.start("dp", "kuma-dp run --state-dir /var/lib/kuma-dp");
    until("the probe passes again", is_healthy);
    assert_drained("the proxy has restarted", seconds(2));

    first.stop("dp");
    first.sh("rm -r lib/kuma-dp");
    first.start("dp", &format!("kuma-dp join {orders} {SERVER} --name orders-1"));
    until("the probe of the reinstalled machine passes", is_healthy);
    assert_drained("the machine has joined again", seconds(2));

    until("the proxy is recorded as connected", || !cp.sh("kumactl get proxies").contains("offline"));
    run_and_print(&cp, "kumactl undrain instance orders-1");
    until("the instance gets calls again", || caller.call(20001).as_deref() == Ok("orders-1"));
    assert!(run_and_print(&first, "kuma-dp drain --reason reboot").contains("No connection is open"));
    check_says(&cp, &["drained on its machine: reboot"]);
    assert!(run_and_print(&first, "kuma-dp undrain").contains("in service again"));
    traffic.assert_lossless("the whole maintenance", started, started.elapsed());
    assert!(!cp.run("kumactl check").text.contains("InstanceDrained"));
}

#[test]
#[ignore = "long"]
fn instances_that_restart_in_turn_lose_no_call() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let instances = ["orders-1", "orders-2"].map(|name| fleet.machine(name));
    let mut applications = instances.each_ref().map(|machine| machine.serve("127.0.0.1:8081"));
    let orders = token(&cp, "--workload orders --uses 2");
    instances.iter().for_each(|machine| drop(join(machine, &orders, SERVER)));
    let caller = fleet.machine("caller");
    join(&caller, &token(&cp, "--workload client"), "--outbound 20001=orders:8080");
    let traffic = caller.traffic(CallKind::Post, 20001);
    let started = Instant::now();
    for (machine, application) in instances.iter().zip(&mut applications) {
        machine.sh("kuma-dp drain --reason restart");
        application.abort();
        until("the probe fails", || machine.log("dp").contains("the probe of the application fails"));
        // The control plane may not know of that failure yet.
        assert_refused(machine, "kuma-dp undrain --timeout 1s", "still gets no calls");
        *application = machine.serve("127.0.0.1:8081");
        machine.sh("kuma-dp undrain");
    }
    traffic.assert_lossless("both restarts", started, started.elapsed() + seconds(6));
}

#[test]
#[ignore = "long"]
fn a_drain_waits_for_an_open_connection_and_does_not_close_it() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [db, caller] = ["db-1", "caller"].map(|name| fleet.machine(name));
    let application = db.serve("127.0.0.1:8081");
    join(&db, &token(&cp, "--workload db"), "--service-port 8081 --protocol tcp --name db-1");
    join(&caller, &token(&cp, "--workload client"), "--outbound 20002=db:8080");
    until("a call succeeds", || caller.call(20002).is_ok());
    caller.write("client.sh", DB_CLIENT);
    caller.start("client", "bash client.sh");
    until("the connection is open", || caller.log("client").contains("200 OK"));

    let late = cp.run("kumactl drain instance db-1 --reason 'new disk' --force --timeout 3s");
    println!("{}", late.text);
    assert!(late.code == 3 && late.text.contains("db-1 is drained, but") && late.text.contains("1 on port 8080"));
    cp.start("drain", "kumactl drain instance db-1 --reason 'larger disk'");
    until("the command shows the connection", || cp.log("drain").contains("open connections: 1 on port 8080"));
    assert!(caller.call(20002).is_err() && cp.is_running("drain"));
    caller.stop("client");
    until("the command ends", || !cp.is_running("drain"));
    println!("{}", cp.log("drain"));
    assert!(cp.log("drain").contains("no open connections"));
    assert!(run_and_print(&cp, "kumactl inspect proxy db-1").contains("larger disk"));

    application.abort();
    let is_healthy =
        || cp.api("/meshes/default/dataplanes/db-1")["networking"]["inbound"][0]["health"]["ready"] == true;
    until("the probe fails", || !is_healthy());
    cp.expect_kumactl("undrain instance db-1 --timeout 2s", 3, "still gets no calls");
    run_and_print(&cp, "kumactl drain instance db-1 --reason 'new disk'");
    db.stop("dp");
    let uncounted = cp.run("kumactl drain instance db-1 --reason 'new disk' --timeout 10s");
    println!("{}", uncounted.text);
    assert!(
        uncounted.code == 1 && uncounted.text.contains("db-1 is drained, but its open connections cannot be counted")
    );
}

#[test]
#[ignore = "long"]
fn a_drain_finds_connections_from_before_the_join_and_from_before_a_reload() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = standalone(&fleet);
    let [db, caller] = ["db", "caller"].map(|name| fleet.machine(name));
    let open_connection = |daemon: &str, address: &str| {
        caller.write("client.sh", &DB_CLIENT.replace("127.0.0.1/20002", address));
        caller.start(daemon, "bash client.sh");
        until("the connection is open", || caller.log(daemon).contains("200 OK"));
    };
    db.serve("0.0.0.0:8081");
    open_connection("direct", "db.example/8081");
    share_programs(&db);
    let report = join(&db, &token(&cp, "--workload db"), &format!("{TRANSPARENT} --service-port 8081"));
    assert!(report.contains(&format!("Ready, but new connections from {} are refused", caller.ip())), "{report}");
    join(&caller, &token(&cp, "--workload client"), "--outbound 20002=db:8081");
    until("a call succeeds", || caller.call(20002).is_ok());
    open_connection("meshed", "127.0.0.1/20002");

    let on_machine = "kuma-dp drain --reason disk --force --timeout 1s";
    assert_prints(&db, on_machine, &[&format!("still open after 1s: 2 from {}", caller.ip())]);
    let from_outside = "kumactl drain instance db.example --reason disk --force --timeout 1s";
    assert_prints(&cp, from_outside, &["still has open connections: 1 on port 8081, some that bypass the proxy"]);
    caller.stop("direct");
    db.sh("kuma-dp reload");
    assert_prints(&cp, from_outside, &["connections from before the last reload are not counted"]);
}
