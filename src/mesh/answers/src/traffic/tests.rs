//! Tables of statistics and the traffic that they mean.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use xds::MeshView;

use super::{
    ProxyActivity, ProxySample, RefusedCall, StatsError, StatsReading, TrafficFilter, TrafficSelection, ZoneTraffic,
};
use crate::explain::tests::{ask, permission, proxy, service, with, zone_proxy};

const API: &str = "kri_msvc_m_east__api_80";

/// Lines are separated by `; `. `IN` and `OUT` are the inbound of `api` and the outbound to it.
fn reading(lines: &str) -> StatsReading {
    let lines = lines.replace("; ", "\n").replace("IN", "self_inbound_dp_8080").replace("OUT", API);
    StatsReading::parse(&format!("server.uptime: 9\n{lines}")).unwrap()
}

fn activity(before: &str, after: &str) -> ProxyActivity {
    reading(after).since(&reading(before), Duration::from_secs(1)).unwrap()
}

/// `stats` has the lines of each proxy; `None` for a silent one. Those of the workload `offline` are offline.
fn measure(view: &MeshView, selection: &TrafficSelection, stats: impl Fn(&str) -> Option<&'static str>) -> ZoneTraffic {
    let sample = ProxySample::new(view, selection, |key| !key.name.starts_with("offline"), 1);
    let answer = |name: &str| (name.to_owned(), stats(name).map(|it| activity("", it)).ok_or("timed out".to_owned()));
    let mut traffic = sample.measure(&sample.proxies().iter().map(|it| answer(&it.key.name)).collect());
    traffic.decide(|call| RefusedCall::are_allowed(view, std::slice::from_ref(call))[0]);
    traffic
}

fn measure_api(documents: &[Value], stats: impl Fn(&str) -> Option<&'static str>) -> Value {
    ask(documents, |facts| {
        let selection = TrafficSelection::named(facts.view, "api").unwrap();
        let zones = BTreeMap::from([("east".to_owned(), measure(facts.view, &selection, stats))]);
        json!(super::summarize(facts.view, &selection, &zones, false))
    })
}

/// `expected` has values by their JSON pointers.
#[track_caller]
fn check(found: &Value, expected: Value) {
    for (pointer, value) in expected.as_object().unwrap() {
        assert_eq!(found.pointer(pointer).unwrap_or(&Value::Null), value, "{pointer} in {found}");
    }
}

#[test]
fn counters_of_a_caller_become_rates() {
    let ten = "http.OUT.downstream_rq_total: 10";
    for (before, after, expected) in [
        (
            "http.OUT.downstream_rq_total: 4",
            "",
            json!({"/requests": 6.0, "/errors": 0.0, "/denied": 0.0, "/latency": null}),
        ),
        ("http.OUT.downstream_rq_total: 400", "", json!({"/requests": 10.0})),
        ("", "http.OUT.downstream_rq_5xx: 2; cluster.OUT.upstream_rq_5xx: 2", json!({"/errors": 2.0})),
        (
            "",
            "cluster.OUT.upstream_rq_retry: 5; cluster.OUT.retry.upstream_rq_5xx: 5",
            json!({"/errors": 0.0, "/retries": 5.0}),
        ),
        ("", "cluster.OUT.grpc.14: 3; cluster.OUT.grpc.5: 4; cluster.OUT.upstream_rq_5xx: 3", json!({"/errors": 3.0})),
        ("", "http.OUT.downstream_rq_rx_reset: 7; http.OUT.downstream_rq_active: 3", json!({"/errors": 7.0})),
        ("", "http.OUT.downstream_rq_rx_reset: 7; http.OUT.downstream_rq_completed: 10", json!({"/errors": 0.0})),
        (
            "",
            "http.OUT.downstream_rq_4xx: 2; cluster.OUT.upstream_rq_403: 2",
            json!({"/denied": null, "/clientErrors": 2.0}),
        ),
        ("", "http.OUT.downstream_rq_5xx: -1; http.OUT.downstream_rq_5xx: NaN", json!({"/errors": 0.0})),
        (
            "",
            "http.OUT.downstream_rq_time:;   totals=7,0.1:999;   intervals=0,0:90, 25,1:8, 1.2e+06,100000:2",
            json!({"/latency": {"p50Ms": 0, "p95Ms": 25, "p99Ms": 1_200_000}}),
        ),
    ] {
        check(&json!(activity(before, &format!("{ten}; {after}")).sent(&[API], true).0.rates()), expected);
    }
}

#[test]
fn unusable_statistics_are_errors() {
    let many: String = (0..5000).map(|n| format!("http.kri_{n}.downstream_rq_total: 1\n")).collect();
    assert_eq!(StatsReading::parse(&many).unwrap_err(), StatsError::TooLarge);
    assert_eq!(StatsReading::parse("<html>").unwrap_err(), StatsError::Malformed);
    let restarted = reading("server.uptime: 1").since(&reading(""), Duration::from_secs(5));
    assert_eq!(restarted.unwrap_err(), StatsError::Restarted);
}

#[test]
fn the_filter_selects_only_what_is_used() {
    let filter = regex::Regex::new(&StatsReading::filter(true)).unwrap();
    for (name, is_selected) in [
        ("cluster.kri_extsvc_m___api.example.com_443.upstream_rq_403", true),
        ("self_inbound_dp_main.rbac.denied", true),
        ("cluster.kri_msvc_m___api_80.external.upstream_rq_time", false),
        ("http.system_envoy_admin.downstream_rq_total", false),
    ] {
        assert_eq!(filter.is_match(name), is_selected, "{name}");
    }
}

#[test]
fn a_403_is_a_denial_only_without_a_permission() {
    let refused = "http.OUT.downstream_rq_total: 3; http.OUT.downstream_rq_4xx: 3; cluster.OUT.upstream_rq_403: 3";
    let documents = [proxy("batch", 3), permission("no", "deny", "/workload/batch")];
    check(
        &measure_api(&documents, |name| Some(if name == "api-2" { "" } else { refused }))["callers"],
        json!({"/0/dataplane": "batch-3", "/0/port": API, "/0/traffic/denied": 3.0, "/0/traffic/clientErrors": 0.0,
            "/1/caller": "web", "/1/traffic/denied": 0.0, "/1/traffic/clientErrors": 3.0}),
    );
}

#[test]
fn what_was_not_read_is_not_zero() {
    let failing = Some("http.OUT.downstream_rq_total: 3; http.OUT.downstream_rq_5xx: 3");
    for (api, web, expected) in [
        (Some(""), Some(""), json!({"/services/0/traffic/errors": 0.0, "/partial": false, "/proxies/offline": 1})),
        (None, Some(""), json!({"/services/0/traffic": null, "/partial": true, "/silentProxies/0/name": "api-2"})),
        (None, failing, json!({"/services/0/traffic/errors": 3.0, "/services/0/measuredAt": "callers"})),
        (Some(""), failing, json!({"/services/0/traffic/errors": 3.0, "/services/0/measuredAt": "both"})),
    ] {
        check(&measure_api(&[proxy("offline", 3)], |name| if name == "api-2" { api } else { web }), expected);
    }
}

#[test]
fn a_proxy_speaks_only_for_itself_and_zone_proxies_are_no_callers() {
    let claims = "http.OUT.downstream_rq_total: 3; http.IN.downstream_rq_5xx: 9";
    check(
        &measure_api(&[zone_proxy("ZoneIngress")], |name| Some(if name == "api-2" { "" } else { claims })),
        json!({"/services/0/traffic/errors": 0.0, "/callers/0/caller": "web", "/callers/1": null}),
    );
}

#[test]
fn a_zone_speaks_only_for_itself() {
    ask(&[], |facts| {
        let selection = TrafficSelection::named(facts.view, "api").unwrap();
        let stats = |_: &str| Some("http.IN.downstream_rq_total: 4");
        let mut zones =
            BTreeMap::from(["east", "west"].map(|zone| (zone.to_owned(), measure(facts.view, &selection, stats))));
        let negative = json!({"callers": [{"caller": "web", "port": API, "tally": {"errors": -5.0}}]});
        zones.insert("north".to_owned(), serde_json::from_value(negative).unwrap());
        check(
            &json!(super::summarize(facts.view, &selection, &zones, true)),
            json!({"/services/0/traffic/requests": 4.0, "/callers/0/zone": "north", "/callers/0/traffic/errors": 0.0}),
        );
    });
}

fn instance(workload: &str, number: usize) -> Value {
    let named = with(proxy(workload, 1), "name", json!(format!("{workload}-{number}")));
    with(named, "spec.networking.address", json!(format!("10.1.{}.{}", number / 250, number % 250 + 1)))
}

#[test]
fn a_sample_has_every_service_and_estimates_all_instances() {
    let services = (10..250).map(|n| service(&format!("s{n}"), n, "http"));
    let documents: Vec<_> = services.chain((0..1200).map(|n| instance(&format!("s{}", 10 + n % 240), n))).collect();
    ask(&documents, |facts| {
        let selection = TrafficSelection::matching(facts.view, &TrafficFilter::default());
        let traffic = measure(facts.view, &selection, |_| Some("http.IN.downstream_rq_total: 2"));
        check(
            &json!(super::summarize(facts.view, &selection, &[("east".to_owned(), traffic)].into(), false)),
            json!({"/sampled": true, "/partial": false, "/proxies/total": 1202, "/proxies/asked": 442,
                "/services/0/traffic/requests": 10.0, "/services/239/traffic/requests": 10.0}),
        );
    });
}

#[test]
fn permitted_workloads_are_read_when_there_are_too_many() {
    let mut documents: Vec<_> =
        (0..1200).map(|n| instance(&format!("{}{n}", if n < 50 { "web" } else { "job" }), n)).collect();
    documents.push(permission("all", "allow", "/workload/web"));
    let found = measure_api(&documents, |name| {
        Some(if name.starts_with("web") { "http.OUT.downstream_rq_total: 1" } else { "" })
    });
    check(&found, json!({"/partial": true, "/proxies/asked": 1000, "/callers/50/traffic/requests": 1.0}));
}
