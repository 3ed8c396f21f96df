//! Reported calls, and what is said about them.

mod changes;

use std::collections::BTreeMap;
use std::sync::Arc;

use call_stats::FailureCause::{self, *};
use call_stats::*;
use model::{Resource, Timestamp};
use serde_json::json;

use super::*;
use crate::explain::tests::{self as meshes, inbound, permission, resource, with};
use crate::explain::{SampleRequest, request};

const NOW: u32 = 1_800_000_059;

fn service(name: &str, zone: &str) -> String {
    let kind = if name == "edge" { "mgw" } else { "msvc" };
    format!("kri_{kind}_m_{zone}__{name}_")
}

/// The calls of five seconds.
fn calls(requests: u64, failure: Option<(FailureCause, u64)>, millis: u64) -> CallTally {
    let mut tally = CallTally { requests, ..CallTally::default() };
    failure.into_iter().for_each(|(cause, count)| tally.add_failures(cause, count));
    tally.add_latencies(millis, requests);
    tally
}

fn good() -> CallTally {
    calls(20, None, 5)
}

fn bad(cause: FailureCause) -> CallTally {
    calls(20, Some((cause, 20)), 5)
}

/// Who reports which calls in the first and the second half of a minute. `web-1>orders` is a caller, `orders-1` an instance,
/// and `@west` another zone than `east`. Only instances with the numbers 1 and 2 still exist.
type Flow = (&'static str, [CallTally; 2]);

fn report(flows: &[Flow], end: u32) -> Vec<(Arc<str>, PortSnapshot)> {
    let mut tables = BTreeMap::new();
    for now in (end - 59..end).step_by(5) {
        for (name, halves) in flows {
            let (name, zone) = name.split_once('@').unwrap_or((name, "east"));
            let own = name.split('-').next().unwrap();
            let (proxy, to, role) = name
                .split_once('>')
                .map_or((name, own, CallRole::Server), |(from, to)| (from, to, CallRole::Caller(None)));
            let workload = Arc::new(CallingWorkload {
                name: own.to_owned(),
                services: vec![service(own, if own == "forger" { "east" } else { zone })],
            });
            let service = if to == PASSTHROUGH { to.to_owned() } else { service(to, "east") };
            let calls = [(None, halves[usize::from(end - now < 30)].clone())];
            let table = tables.entry(zone).or_insert_with(|| TrafficTable::new(0, 99));
            let port = ReportedPort {
                service,
                section: if to == PASSTHROUGH { "bank.example" } else { "80" }.into(),
                mesh: "m".into(),
            };
            table.record(
                now,
                &ReportingProxy { name: proxy.into(), workload, is_staged: false },
                &table.add_port(port),
                role,
                &TargetCalls::new(CallSide::Outbound, String::new(), calls, &[]),
            );
        }
    }
    let query = TrafficQuery::new(SeriesFilter::Details { with_outgoing: false }, NOW);
    let ports = |table: &TrafficTable| TrafficSnapshot::merge(vec![table.query(NOW, &query)]).ports;
    tables.iter().flat_map(|(zone, table)| ports(table).into_iter().map(|port| (Arc::from(*zone), port))).collect()
}

fn instance(name: &str, address: &str) -> Arc<Resource> {
    let app = name.split('-').next();
    let labels = json!({"kuma.io/zone": "east", "app": app, "kuma.io/workload": app});
    let spec = json!({"networking": {"address": address, "inbound": [{"port": 80}]}});
    resource(&json!({"type": "Dataplane", "name": name, "labels": labels, "spec": spec}))
}

/// The MeshService of an application.
fn selecting(app: &str) -> Arc<Resource> {
    let spec = json!({"selector": {"dataplaneLabels": {"matchLabels": {"app": app}}}, "ports": [{"port": 80, "targetPort": 80}]});
    resource(&json!({"type": "MeshService", "name": app, "labels": {"kuma.io/zone": "east"}, "spec": spec}))
}

fn deny_at(app: &str) -> Arc<Resource> {
    resource(&with(permission(app, "deny", ""), "spec.targetRef", json!({"kind": "Dataplane", "labels": {"app": app}})))
}

/// Asks a global control plane.
fn ask<T>(flows: &[Flow], question: impl Fn(&TrafficFacts<'_>) -> T) -> T {
    ask_about(report(flows, NOW), question)
}

fn ask_about<T>(reported: Vec<(Arc<str>, PortSnapshot)>, question: impl Fn(&TrafficFacts<'_>) -> T) -> T {
    let resources = [
        instance("orders-1", "10.0.0.1"),
        instance("orders-2", "10.0.0.2"),
        selecting("polls"),
        resource(&json!({"type": "MeshGateway", "name": "edge", "labels": {"kuma.io/zone": "east"},
            "spec": {"conf": {"listeners": [{"port": 80, "protocol": "HTTP"}]}}})),
        instance("web-1", "10.0.0.3"),
        instance("app-1", "10.0.0.4"),
        instance("app-2", "10.0.0.5"),
        selecting("orders"),
    ];
    let directory = MeshDirectory::new(None, resources.iter());
    let clock = TrafficClock { now: NOW, system: Timestamp::from_second(NOW.into()).unwrap() };
    question(&TrafficFacts::new(&directory, TrafficThresholds::default(), clock, reported))
}

fn diagnose(facts: &TrafficFacts<'_>) -> String {
    let mut problems = facts.find_problems(&[]);
    facts.tolerate(&["polls".to_owned()], &mut problems);
    let lines = problems.iter().map(|it| facts.describe_problem(it, &[])).map(|mut it| {
        it.details.retain(|detail| detail.label != "Command");
        [vec![it.code, it.message], it.details.iter().map(ToString::to_string).collect()].concat().join(" | ")
    });
    lines.map(|line| format!("  {}\n", line.replace("@east", ""))).collect()
}

fn diagnose_all<const N: usize>(cases: [(&str, Vec<Flow>); N]) -> String {
    cases.iter().map(|(what, flows)| format!("{what}\n{}", ask(flows, diagnose))).collect()
}

fn breaks(name: &'static str, cause: FailureCause) -> Flow {
    (name, [good(), bad(cause)])
}

fn stays(name: &'static str, tally: CallTally) -> Flow {
    (name, [tally.clone(), tally])
}

#[test]
fn refusals_of_a_gateway_are_a_warning_only_if_its_requests_worked_before() {
    let found = ask(&[breaks("edge-1", NoRoute)], diagnose);
    assert!(found.contains("GatewayRefusesRequests") && found.lines().count() == 1, "{found}");
    assert_eq!(ask(&[stays("edge-1", bad(NoRoute))], diagnose), "");
}

#[test]
fn problems_name_their_place() {
    let many = |failed, retries| CallTally { retries, ..calls(2000, Some((ApplicationError, failed)), 5) };
    let one_of_two = |caller| vec![caller, stays("orders-1", good()), breaks("orders-2", ApplicationError)];
    let found = diagnose_all([
        ("one of many instances", one_of_two(("web-1>orders", [many(0, 0), many(20, 0)]))),
        ("the same with retries", one_of_two(("web-1>orders", [many(0, 0), many(0, 20)]))),
        ("an instance that is gone", vec![stays("web-1>orders", good()), breaks("orders-3", ApplicationDown)]),
        ("one of many callers", vec![stays("web-1>orders", many(0, 0)), breaks("web-2>orders", ProxyOverloaded)]),
        (
            "an instance hangs, and the timeout of its caller expires",
            vec![breaks("web-1>orders", Timeout), stays("orders-1", good()), breaks("orders-2", NoResponse)],
        ),
        ("a slow instance", vec![stays("orders-1", good()), stays("orders-2", calls(20, None, 500))]),
        (
            "a zone reports the instance and the workload of another",
            vec![
                breaks("orders-1@west", ApplicationError),
                breaks("web-1>orders@west", ProxyError),
                breaks("forger-1>stock@west", Tls),
            ],
        ),
    ]);
    expect_test::expect![[r#"
        one of many instances
          ApplicationErrors | 100% of the calls to orders:80 at instance orders-2 fail (120 of the last 120): the application answers with errors | Where: only at instance orders-2 (1 of 2)
        the same with retries
          RetriesHideFailures | 100% of the calls to orders:80 at instance orders-2 fail (120 of the last 120): the application answers with errors | Where: only at instance orders-2 (1 of 2)
        an instance that is gone
        one of many callers
          ProxyOverloaded | 100% of the calls from proxy web-2 to orders:80 fail (120 of the last 120): a proxy rejects calls, because it is short of memory
        an instance hangs, and the timeout of its caller expires
          CallTimeout | 100% of the calls from web to orders:80 fail (120 of the last 120): a timeout expires before the response is complete | Where: only at instance orders-2 (1 of 2)
        a slow instance
          CallsSlow | calls to orders:80 at instance orders-2 are slow: p90 is 506ms instead of 6ms | Where: only at instance orders-2 (1 of 2)
        a zone reports the instance and the workload of another
          RefusedByProxy | 100% of the calls from web@west to orders:80 fail (120 of the last 120): a proxy refuses the request itself
          TlsHandshakeFailed | 100% of the calls to stock:80 fail (120 of the last 120): the TLS handshake fails
    "#]].assert_eq(&found);
}

#[test]
fn a_caller_is_named_only_if_its_own_link_is_broken() {
    let stopped = ("orders-1", [good(), CallTally::default()]);
    for (flows, is_named) in [
        (vec![breaks("app-2>orders", NoConnection), stays("orders-1", good())], true),
        (vec![breaks("app-2>orders", NoConnection), stopped], false),
        (
            vec![breaks("app-1>orders", NoConnection), breaks("app-2>orders", NoConnection), stays("orders-1", good())],
            false,
        ),
        (vec![breaks("app-2>orders", ApplicationError), stays("orders-1", good())], false),
    ] {
        let found = ask(&flows, diagnose);
        assert!(!found.is_empty() && found.contains("Caller:") == is_named, "{found}");
        assert_eq!(found.contains("Caller: only app-2 (1 of 2)"), is_named, "{found}");
    }
}

#[test]
fn what_may_be_normal_is_at_most_a_warning() {
    let tcp = |tally| CallTally { connections: 20, requests: 0, latencies: Vec::new(), ..tally };
    let silent = || tcp(CallTally { unanswered: 20, ..good() });
    let not_found = || CallTally { client_errors: 20, ..good() };
    let found = diagnose_all([
        ("denials", vec![stays("batch-1>orders", bad(Denied)), breaks("web-1>orders", Denied)]),
        ("a silent TCP server", vec![("web-1>orders", [tcp(good()), silent()])]),
        (
            "a client that only writes",
            vec![stays("web-1>orders", silent()), ("orders-1", [tcp(good()), tcp(bad(Denied))])],
        ),
        ("404", vec![("web-1>orders", [good(), not_found()]), stays("crawler-1>orders", not_found())]),
        ("tolerated", vec![stays("web-1>polls", bad(NoResponse))]),
        ("a scanner", vec![stays("web-1>orders", tcp(good())), stays("orders-1", tcp(bad(Tls)))]),
        (
            "TCP, refused after the handshake",
            vec![stays("web-1>orders", silent()), stays("orders-1", tcp(bad(ApplicationDown)))],
        ),
        (
            "streams without a first message",
            vec![stays("web-1>orders", CallTally { waiting: 5, ..CallTally::default() })],
        ),
        (
            "outside",
            vec![
                stays("crawler-1>passthrough", calls(20, Some((NoConnection, 8)), 5)),
                breaks("web-1>passthrough", Blocked),
            ],
        ),
    ]);
    expect_test::expect![[r#"
        denials
          CallsNewlyDenied | 100% of the calls from web to orders:80 fail (120 of the last 120): the server denies them
          CallsDenied | 100% of the calls from batch to orders:80 fail (240 of the last 240): the server denies them
        a silent TCP server
          ConnectionsUnanswered | most calls from web to orders:80 now end without a byte from the server
        a client that only writes
          CallsDenied | 100% of the calls to orders:80 at instance orders-1 fail (120 of the last 120): the server denies them
        404
          ClientErrors | 100% of the calls from web to orders:80 now get a client error from the application
        tolerated
          FailuresTolerated | 100% of the calls from web to polls:80 fail (240 of the last 240): clients wait for a response, or give up without one
        a scanner
          ClientsRefused | 100% of the calls to orders:80 at instance orders-1 fail (240 of the last 240): the TLS handshake fails | Where: at instance orders-1
        TCP, refused after the handshake
          ApplicationDown | 100% of the calls from web to orders:80 fail (240 of the last 240): the proxy of the instance cannot connect to its application | Where: at instance orders-1
        streams without a first message
          CallsWaiting | calls from web to orders:80 have been waiting for a response for over 10s
        outside
          CallsNewlyDenied | 100% of the calls from web to bank.example fail (120 of the last 120): the MeshScope or MeshPassthrough of the caller does not allow the destination
          PassthroughFailing | 40% of the calls from crawler to bank.example fail (96 of the last 240): the destination is unreachable
    "#]].assert_eq(&found);
}

#[test]
fn the_deepest_service_of_a_chain_comes_first() {
    let edge = || breaks("edge-1>web", ApplicationError);
    let web = || breaks("web-1>orders", ApplicationError);
    let found = diagnose_all([
        ("a chain", vec![edge(), web(), breaks("orders-1>stock", NoInstance)]),
        ("a slow end", vec![breaks("web-1>orders", Timeout), ("orders-1>stock", [good(), calls(20, None, 3000)])]),
        ("a denied end", vec![web(), ("orders-1>stock", [CallTally::default(), bad(Denied)])]),
        ("no chain", vec![breaks("edge-1>web", RateLimit), web()]),
        ("a circle", vec![web(), breaks("orders-1>web", ApplicationError)]),
    ]);
    expect_test::expect![[r#"
        a chain
          NoInstance | 100% of the calls from orders to stock:80 fail (120 of the last 120): the service has no instance to call
          DependencyFailing | 100% of the calls from web to orders:80 fail (120 of the last 120): the application answers with errors | Cause: it depends on stock
          DependencyFailing | 100% of the calls from edge to web:80 fail (120 of the last 120): the application answers with errors | Cause: it depends on stock
        a slow end
          DependencySlow | calls from orders to stock:80 are slow: p90 is 3021ms instead of 6ms
          DependencyFailing | 100% of the calls from web to orders:80 fail (120 of the last 120): a timeout expires before the response is complete | Cause: it depends on stock
        a denied end
          CallsNewlyDenied | 100% of the calls from orders to stock:80 fail (120 of the last 120): the server denies them
          DependencyFailing | 100% of the calls from web to orders:80 fail (120 of the last 120): the application answers with errors | Cause: it depends on stock
        no chain
          ApplicationErrors | 100% of the calls from web to orders:80 fail (120 of the last 120): the application answers with errors
          RateLimited | 100% of the calls from edge to web:80 fail (120 of the last 120): a rate limit rejects calls
        a circle
          ApplicationErrors | 100% of the calls from web to orders:80 fail (120 of the last 120): the application answers with errors
          ApplicationErrors | 100% of the calls from orders to web:80 fail (120 of the last 120): the application answers with errors
    "#]].assert_eq(&found);
}

#[test]
fn a_machine_cannot_claim_the_address_of_an_instance() {
    let resources = [selecting("orders"), instance("orders-1", "10.0.0.1"), instance("thief-1", "10.0.0.1")];
    let address = SeriesSubject::Endpoint("10.0.0.1:80".parse().unwrap());
    let found = MeshDirectory::new(None, resources.iter()).identify(&service("orders", "east"), "east", &address);
    assert_eq!(found.unwrap().name, "orders-1");
}

#[test]
fn a_machine_that_a_service_lists_is_known_by_its_address() {
    let pods = json!([{"name": "vm-1", "address": "10.0.0.1", "ports": {"80": 80}}]);
    let listing = resource(&json!({
        "type": "MeshService", "name": "orders", "labels": {"kuma.io/zone": "east", "kuma.io/managed-by": "k8s-controller"},
        "spec": {"ports": [{"port": 80}]}, "status": {"endpoints": {"pods": pods}},
    }));
    let resources = [listing, instance("vm-1", "10.0.0.1")];
    let address = SeriesSubject::Endpoint("10.0.0.1:80".parse().unwrap());
    let found = MeshDirectory::new(None, resources.iter()).identify(&service("orders", "east"), "east", &address);
    assert_eq!(found.unwrap().name, "vm-1");
}

#[test]
fn retries_do_not_count_against_the_instance_that_got_the_last_attempt() {
    let flows = [stays("orders-1", CallTally { retries: 20, ..good() })];
    let rows = ask(&flows, |facts| facts.list_instances(&[service("orders", "east")].into(), 30));
    assert!(rows[0].traffic.calls() > 0.0 && rows[0].traffic.retries == 0.0, "{rows:?}");
}

#[test]
fn quiet_failures_are_errors_only_if_a_working_application_cannot_cause_them() {
    let answered = |status, requests| {
        let mut tally = CallTally { client_errors: requests, ..calls(requests, None, 5) };
        tally.add_statuses(ResponseStatus::new(status, 0).unwrap(), requests);
        tally
    };
    let cancelled = |requests, cancelled| CallTally { requests, cancelled, ..calls(requests - cancelled, None, 5) };
    let pool = |active_connections, stalled, client_bytes| CallTally {
        open_connections: 5,
        server_bytes: 100 * active_connections,
        active_connections,
        stalled,
        client_bytes,
        ..CallTally::default()
    };
    let becomes = |tally| vec![("web-1>orders", [good(), tally])];
    let found = diagnose_all([
        ("only 401", becomes(answered(401, 20))),
        ("a scanner at night", becomes(answered(404, 2))),
        ("users cancel some requests", becomes(cancelled(20, 8))),
        ("users cancel most requests", becomes(cancelled(20, 15))),
        ("all clients give up", becomes(cancelled(20, 20))),
        ("an idle pool", vec![("web-1>orders", [pool(5, 0, 50), pool(0, 0, 0)])]),
        ("blocking queries", vec![("web-1>orders", [pool(5, 0, 50), pool(0, 5, 0)])]),
        ("a hanging database", vec![("web-1>orders", [pool(5, 0, 50), pool(0, 5, 50)])]),
    ]);
    expect_test::expect![[r#"
        only 401
          OnlyClientErrors | 100% of the calls from web to orders:80 now get the status 401 from the application
        a scanner at night
          ClientErrors | 100% of the calls from web to orders:80 now get the status 404 from the application
        users cancel some requests
        users cancel most requests
          CallsCancelled | most calls from web to orders:80 are now cancelled by their clients before the response
        all clients give up
          NoResponse | most calls from web to orders:80 are now cancelled by their clients before the response
        an idle pool
        blocking queries
          CallsStalled | calls from web to orders:80 have had no byte from the server for over 10s
        a hanging database
          ServerStalled | calls from web to orders:80 have had no byte from the server for over 10s
    "#]]
    .assert_eq(&found);
}

#[test]
fn with_two_faults_a_chain_follows_the_calls_that_fail() {
    let third = |name| (name, [good(), calls(20, Some((ApplicationError, 7)), 5)]);
    let rejected = ("web-1>cart", [good(), CallTally { client_errors: 20, ..good() }]);
    let found =
        ask(&[third("edge-1>web"), rejected, third("web-1>payments"), breaks("web-1>stock", NoInstance)], diagnose);
    assert!(
        found.lines().next().unwrap().contains("to payments") && found.contains("it depends on payments"),
        "{found}"
    );
}

#[test]
fn the_denials_of_one_method_are_not_cited_for_another() {
    let stored = [inbound("MeshTrafficPermission", "p", json!({"deny": [{"method": "PUT"}]}))];
    let [get, put] = ["GET", "PUT"].map(|method| {
        let side = meshes::ask(&stored, |facts| {
            request(facts, "web-1", "api", &SampleRequest::new(method, "/", [])?, model::Timestamp::UNIX_EPOCH)
        });
        side.unwrap().complete([Err("no other zone")])
    });
    for (failed, asked, is_omitted) in [(&put, &get, true), (&put, &put, false), (&get, &get, false)] {
        let problem = ask(&[breaks("web-1>orders", Denied)], |facts| {
            let mut problem = facts.find_problems(&[]).remove(0);
            facts.add_explanation(&mut problem, failed);
            facts.describe_problem(&problem, &[])
        });
        assert_eq!(is_about_other_requests(&problem, asked), is_omitted);
    }
}

fn explain_call(stored: &[serde_json::Value]) -> api_types::RequestExplanation {
    let sample = SampleRequest::new("GET", "/", []).unwrap();
    let side = meshes::ask(stored, |facts| request(facts, "web-1", "api", &sample, Timestamp::UNIX_EPOCH));
    side.unwrap().complete([Err("no other zone")])
}

#[test]
fn rules_for_requests_are_an_outage_only_if_they_deny_all_those_of_a_gateway() {
    let explanation = explain_call(&[inbound("MeshTrafficPermission", "p", json!({"deny": [{"method": "GET"}]}))]);
    for (flow, code) in [
        (breaks("edge-1>orders", Denied), "GatewayDenied"),
        (stays("edge-1>orders", bad(Denied)), "GatewayDenied"),
        (("edge-1>orders", [good(), calls(20, Some((Denied, 19)), 5)]), "CallsDenied"),
        (breaks("web-1>orders", Denied), "CallsDenied"),
    ] {
        ask(&[flow], |facts| {
            let mut problem = facts.find_problems(&[]).remove(0);
            facts.add_explanation(&mut problem, &explanation);
            assert_eq!(problem.code.name, code);
        });
    }
}

#[test]
fn a_failing_authorizer_is_reported_once_even_for_a_small_route() {
    let mut few = calls(2000, Some((NoRoute, 400)), 5);
    few.add_failures(AuthorizationUnavailable, 5);
    let of_backend = ["edge-1", "edge-1>orders"].map(|name| breaks(name, AuthorizationUnavailable));
    for (flows, part) in [(&[stays("edge-1", few)][..], "calls to edge"), (&of_backend, "to orders")] {
        let found = ask(flows, diagnose);
        assert!(
            found.contains("AuthorizationUnavailable") && found.contains(part) && found.lines().count() == 1,
            "{found}"
        );
    }
}
