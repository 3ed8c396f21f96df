//! One mesh has all outages at the same time, each at its own port.

use std::collections::BTreeSet;

use fleet::resources::{allow_all, identity, resource};
use fleet::{CallKind, CallTraffic, Fleet, FleetMachine, seconds, until};
use serde_json::{Value, json};
use test_support::poll_blocking;
use tokio::time::Instant;

use super::observe::{Fault, Switch, await_findings, await_green, list_findings};

/// The name of a port of `orders`, what its application does, and what `check` must say. See [`break_policies`] for the others.
const OUTAGES: [(&str, Fault, &str); 19] = [
    (
        "errors",
        Fault::Errors(1),
        "ApplicationErrors + only at instance orders-2 (1 of 2) + GET /orders.Orders/List, status 500",
    ),
    ("down", Fault::Exit, "ApplicationDown"),
    ("tcp-down", Fault::Exit, "ApplicationDown"),
    ("hang", Fault::Hang, "NoResponse"),
    ("close", Fault::Close, "ConnectionReset"),
    ("garbage", Fault::Garbage, "WrongProtocol"),
    ("firewall", Fault::None, "CannotConnect"),
    ("tcp-firewall", Fault::None, "RetriesHideFailures + at instance orders-2"),
    ("denied", Fault::None, "CallsNewlyDenied + no MeshTrafficPermission allows"),
    ("tcp-denied", Fault::None, "CallsNewlyDenied + from client"),
    (
        "intended",
        Fault::None,
        "warning + CallsDenied + from client, client-2 + denied by MeshTrafficPermission intended",
    ),
    ("route", Fault::None, "NoRoute + status 404"),
    ("health", Fault::None, "HealthCheckFailed + MeshHealthCheck health"),
    ("breaker", Fault::Hang, "CircuitBreakerOpen + MeshCircuitBreaker breaker sets connectionLimits.maxRequests to 1"),
    ("limit", Fault::None, "RateLimited + MeshRateLimit limit"),
    ("timeout", Fault::Hang, "CallTimeout + sets http.requestTimeout to 300ms + MeshTimeout timeout was created"),
    ("abort", Fault::None, "FaultInjected + MeshFaultInjection abort"),
    ("delay", Fault::None, "CallsSlow + MeshFaultInjection delay"),
    ("empty", Fault::None, ""),
];
const FIRST_PORT: u16 = 8001;

fn find_port(name: &str) -> u16 {
    OUTAGES.iter().zip(FIRST_PORT..).find(|(outage, _)| outage.0 == name).expect("the port exists").1
}

fn at_server(kind: &str, port: &str, default: Value) -> Value {
    let target = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "orders"}, "sectionName": port});
    resource(kind, port, json!({"targetRef": target, "rules": [{"default": default}]}))
}

fn at_caller(kind: &str, port: &str, mut item: Value) -> Value {
    item["targetRef"] =
        json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "orders"}, "sectionName": port});
    resource(kind, port, json!({"to": [item]}))
}

fn permit(port: &str, action: &str, workload: &str) -> Value {
    let id = |name| format!("spiffe://default.default.mesh.local/workload/{name}");
    let both = [workload, "client-2"].map(|name| json!({"spiffeID": {"type": "Exact", "value": id(name)}}));
    at_server("MeshTrafficPermission", port, json!({action: both}))
}

fn backend(kind: &str, name: &str, port: u16) -> Value {
    json!({"kind": kind, "labels": {"kuma.io/display-name": name}, "port": port})
}

fn break_policies() -> Vec<Value> {
    let rule = |path, default| json!({"rules": [{"matches": [{"path": {"type": "PathPrefix", "value": path}}], "default": default}]});
    let health = json!({"interval": "1s", "unhealthyThreshold": 1, "failTrafficOnPanic": true, "http": {"path": "/", "expectedStatuses": [204]}});
    vec![
        permit("denied", "allow", "clinet"),
        permit("tcp-denied", "allow", "clinet"),
        permit("intended", "deny", "client"),
        at_caller("MeshHTTPRoute", "route", rule("/beta", json!({}))),
        sandbox::resources::service("nobody", "http", &json!({"app": "nobody"})),
        at_caller("MeshHTTPRoute", "empty", rule("/", json!({"backendRefs": [backend("MeshService", "nobody", 80)]}))),
        at_caller("MeshHealthCheck", "health", json!({"default": health})),
        at_caller("MeshCircuitBreaker", "breaker", json!({"default": {"connectionLimits": {"maxRequests": 1}}})),
        at_caller("MeshTimeout", "timeout", json!({"default": {"http": {"requestTimeout": "300ms"}}})),
        at_server("MeshRateLimit", "limit", json!({"local": {"http": {"requestRate": {"num": 1, "interval": "10s"}}}})),
        at_server("MeshFaultInjection", "abort", json!({"http": [{"abort": {"httpStatus": 418, "percentage": 100}}]})),
        at_server("MeshFaultInjection", "delay", json!({"http": [{"delay": {"value": "5s", "percentage": 100}}]})),
    ]
}

fn bank(cp: &FleetMachine, has_tls: bool) -> Value {
    let matched = json!({"type": "HostnameGenerator", "port": 80, "protocol": "http"});
    let endpoint = json!({"address": cp.ip(), "port": 80});
    resource(
        "MeshExternalService",
        "bank",
        json!({"match": matched, "endpoints": [endpoint], "tls": {"enabled": has_tls}}),
    )
}

/// Starts the mesh, and waits until its calls work. They begin with those to the ports of [`OUTAGES`].
fn start_mesh(fleet: &Fleet, cp: &FleetMachine, switch: &Switch) -> Vec<CallTraffic> {
    cp.serve("0.0.0.0:80");
    let mut of_egress = allow_all();
    of_egress["spec"]["targetRef"] = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "egress"}});
    cp.apply(
        &[&[identity("identity"), of_egress, bank(cp, false)][..], &OUTAGES.map(|it| permit(it.0, "allow", "client"))]
            .concat(),
    );
    for machine in ["orders-1", "orders-2"] {
        let inbounds = OUTAGES.map(|(name, fault, _)| {
            let port = find_port(name);
            let protocol = if name.starts_with("tcp") { "tcp" } else { "http" };
            switch.serve(&fleet.machine(machine), port + 1000, if (machine, name) == ("orders-1", "errors") { Fault::None } else { fault });
            json!({"name": name, "port": port, "serviceAddress": "127.0.0.1", "servicePort": port + 1000, "protocol": protocol})
        });
        fleet.server_with("cp", machine, &inbounds);
    }
    fleet.egress("cp", "egress");
    let backends = [
        &OUTAGES.map(|it| backend("MeshService", "orders", find_port(it.0)))[..],
        &[backend("MeshExternalService", "bank", 80)],
    ]
    .concat();
    let client = fleet.client("cp", "client", &backends);
    until("both instances are ready", || ["orders-1", "orders-2"].iter().all(|name| fleet.machine(name).is_ready()));
    let mut load: Vec<_> = (20001..).take(backends.len()).map(|port| client.traffic(CallKind::Get, port)).collect();
    fleet.token("cp", "second", "--workload client-2 --valid-for 24h");
    let outbound = json!({"port": 20001, "backendRef": backend("MeshService", "orders", find_port("intended"))});
    let second =
        fleet.proxy("cp", "second", "client-2", json!({"outbound": [outbound]}), "").traffic(CallKind::Get, 20001);
    // The usual latency comes from whole buckets.
    load[0].tally(Instant::now(), seconds(10));
    await_green(cp);
    load.push(second);
    load
}

fn break_everything(fleet: &Fleet, cp: &FleetMachine, switch: &Switch) {
    cp.apply(&[break_policies(), vec![bank(cp, true)]].concat());
    switch.set(true);
    let only_second = format!("{} -d {}", find_port("tcp-firewall"), fleet.machine("orders-2").ip());
    for rule in [find_port("firewall").to_string(), only_second] {
        fleet.router().sh(&format!("iptables -I FORWARD -p tcp --dport {rule} -j DROP"));
    }
}

#[test]
fn check_names_each_cause_within_thirty_seconds() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, "");
    let switch = Switch::default();
    let _load = start_mesh(&fleet, &cp, &switch);
    break_everything(&fleet, &cp, &switch);
    let of_ports =
        OUTAGES.iter().filter(|it| !it.2.is_empty()).map(|(port, _, texts)| format!("to orders:{port}  + {texts}"));
    let others =
        ["NoInstance + from client to nobody:80", "TlsHandshakeFailed + to bank@external:80 + WRONG VERSION NUMBER"];
    await_findings(&cp, of_ports.chain(others.map(str::to_owned)).collect());

    for (command, code, text) in [
        ("check", 1, "Remedy: check that it runs, and that no firewall"),
        ("explain request --from client --to orders:firewall", 0, "Allowed by the configuration, but such calls FAIL"),
        ("top service orders", 0, "orders > nobody:80"),
        ("top service bank --errors", 0, "/orders.Orders/List"),
        ("delete meshtrafficpermission errors", 0, "calls/s"),
    ] {
        let output = cp.run(&format!("kumactl {command}"));
        println!("{}", output.text);
        assert!(output.code == code && output.text.contains(text), "{command}");
    }
}

/// Runs Prometheus with the shipped alerts. They fire without their delay.
fn start_prometheus(cp: &FleetMachine) {
    let mut rules: Value =
        model::yaml::read(include_str!("../../../../../deploy/monitoring/alerts.yaml")).expect("valid rules");
    for group in rules["groups"].as_array_mut().expect("valid rules") {
        group["rules"].as_array_mut().expect("valid rules").iter_mut().for_each(|rule| rule["for"] = "0s".into());
    }
    cp.write("role.yaml", include_str!("../../../../../deploy/monitoring/prometheus-role.yaml"));
    cp.sh("kumactl apply -f role.yaml && kumactl generate user-token --name prometheus --valid-for 1h > token");
    let job = json!({
        "job_name": "kuma-control-plane", "scheme": "https", "static_configs": [{"targets": ["localhost:5682"]}],
        "tls_config": {"insecure_skip_verify": true}, "authorization": {"credentials_file": "token"},
    });
    let global = json!({"scrape_interval": "1s", "evaluation_interval": "1s"});
    cp.write("alerts.yaml", &rules.to_string());
    cp.write(
        "prometheus.yaml",
        &json!({"global": global, "rule_files": ["alerts.yaml"], "scrape_configs": [job]}).to_string(),
    );
    cp.start("prometheus", "prometheus --config.file=prometheus.yaml --web.listen-address=127.0.0.1:9090");
}

#[test]
#[ignore = "long"]
fn an_alert_fires_for_each_outage_with_the_service_and_the_cause_of_top() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, "");
    start_prometheus(&cp);
    let switch = Switch::default();
    let _load = start_mesh(&fleet, &cp, &switch);
    break_everything(&fleet, &cp, &switch);
    let list = |items: &Value| items.as_array().cloned().unwrap_or_default();
    let list_unalerted = || {
        let alerts: Value =
            serde_json::from_str(&cp.get(9090, "/api/v1/alerts").unwrap_or_default()).unwrap_or_default();
        let alerts = Vec::from_iter(list(&alerts["data"]["alerts"]).into_iter().map(|mut it| it["labels"].take()));
        let fires = |labels: Value| {
            let wanted = labels.as_object().unwrap();
            alerts.iter().any(|alert| wanted.iter().all(|(name, value)| alert[name] == *value))
        };
        let failing = OUTAGES.iter().map(|it| it.0).filter(|port| !["tcp-firewall", "delay", "empty"].contains(port));
        let ports = failing.map(|port| ("orders", Some(port))).chain([("nobody", None), ("bank", None)]);
        let edges =
            ["orders", "nobody", "bank"].map(|it| list(&cp.api(&format!("/meshes/default/_traffic/{it}"))["callers"]));
        let is_alerted = |(service, port): &(&str, Option<&str>)| {
            let own = edges.iter().flatten().filter(|it| it["service"]["name"] == *service);
            own.filter(|it| port.is_none_or(|port| it["port"] == port)).any(|edge| {
                let cause = &edge["traffic"]["causes"][0]["label"];
                let name = &edge["service"]["displayName"];
                fires(json!({"alertname": "KumaCallsFail", "service": name, "port": edge["port"], "cause": cause}))
            })
        };
        // These two fail no call.
        let codes = ["RetriesHideFailures", "CallsSlow"].into_iter();
        let silent = codes
            .filter(|code| !fires(json!({"service": "kri_msvc_default_default__orders_", "code": code})))
            .map(|code| (code, None));
        Vec::from_iter(ports.filter(|it| !is_alerted(it)).chain(silent))
    };
    let waited = poll_blocking("all alerts", seconds(90), list_unalerted, Vec::is_empty);
    waited.unwrap_or_else(|error| {
        panic!("{error}\n{:?}\n{}", cp.get(9090, "/api/v1/alerts"), cp.run("kumactl top service orders").text)
    });
}

/// The rollback that `check` advises for the calls to a port of `orders`.
fn find_rollback(cp: &FleetMachine, port: &str) -> Option<String> {
    let report = cp.api("/check");
    let items = report["findings"].as_array()?.iter().flat_map(|it| it["items"].as_array()).flatten();
    let own = items.filter(|it| it["message"].as_str().is_some_and(|it| it.contains(&format!("to orders:{port} "))));
    let details = own.flat_map(|it| it["details"].as_array()).flatten();
    details.filter_map(|it| it["text"].as_str()).find(|it| it.starts_with("kumactl rollback ")).map(str::to_owned)
}

#[test]
#[ignore = "long"]
fn each_advised_rollback_repairs_its_calls_and_changes_no_others() {
    const REPAIRED: [&str; 7] = ["denied", "tcp-denied", "route", "health", "limit", "abort", "delay"];
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, "");
    let load = start_mesh(&fleet, &cp, &Switch::default());
    // A limit is blamed only if calls worked before, and older calls are kept by the minute.
    load[0].tally(Instant::now(), seconds(60));
    // The applications work, so the timeout and the circuit breaker fail no call.
    let mut broken = BTreeSet::from_iter(REPAIRED.into_iter().chain(["intended", "empty"]));
    let list_broken = || {
        let from = Instant::now();
        let results = OUTAGES.iter().zip(&load).map(|(outage, calls)| (outage.0, calls.tally(from, seconds(1))));
        BTreeSet::from_iter(results.filter(|(_, it)| !it.failed.is_empty() || it.slowest > seconds(4)).map(|it| it.0))
    };
    cp.apply(&break_policies());
    until("the calls fail", || list_broken() == broken);
    for port in REPAIRED {
        let command = poll_blocking(port, seconds(60), || find_rollback(&cp, port), Option::is_some);
        let command = command.unwrap_or_else(|error| panic!("{error}\n{}", cp.run("kumactl check").text)).unwrap();
        cp.sh(&command);
        until(&command, || !list_broken().contains(port));
        broken.remove(port);
        assert_eq!(list_broken(), broken, "{command}");
    }
    assert_eq!(find_rollback(&cp, "intended"), None);
}

#[test]
fn background_errors_and_a_rolling_deployment_are_no_problem_but_a_crash_is() {
    let Some(fleet) = Fleet::new() else { return };
    let cp = fleet.control_plane("cp", 1, "");
    let switch = Switch::default();
    cp.apply(&[identity("identity"), allow_all()]);
    switch.set(true);
    let start = |number: usize| {
        let name = format!("orders-{number}");
        switch.serve(&fleet.machine(&name), 9000, Fault::Errors(100));
        fleet.machine(&name).export("KUMA_DATAPLANE_DRAIN_TIME", "3s");
        let inbound = |(port, protocol)| json!({"port": port, "serviceAddress": "127.0.0.1", "servicePort": 9000, "protocol": protocol});
        fleet.server_with("cp", &name, &[(80, "http"), (81, "tcp")].map(inbound))
    };
    let old = [1, 2, 3].map(start);
    let client = fleet.client("cp", "client", &[80, 81].map(|port| backend("MeshService", "orders", port)));
    let _load = [20001, 20001, 20001, 20001, 20001, 20001, 20002].map(|port| client.traffic(CallKind::Get, port));
    await_green(&cp);
    let passes_until = |what: &str, is_done: &dyn Fn() -> bool| {
        until(what, || {
            let found = list_findings(&cp);
            assert!(!found.iter().any(|line| line.starts_with("\"error\"")), "{found:#?}");
            is_done()
        });
    };
    for (old, number) in old.iter().zip(4..) {
        let new = start(number);
        passes_until("the new instance is ready", &|| new.is_ready());
        old.signal("dp", nix::sys::signal::Signal::SIGTERM);
        passes_until("the old one has stopped", &|| !old.is_running("dp"));
    }
    let failures = || cp.api("/check")["traffic"]["failuresPerSecond"].as_f64();
    passes_until("ten calls have failed", &|| failures() > Some(10.0 / 60.0));

    client.kill("dp");
    await_findings(&cp, vec!["ProxyLost + proxy default/client had calls".to_owned()]);
}
