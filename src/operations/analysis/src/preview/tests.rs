//! Tables of changes, and the calls that they break.

use api_types::MeshEffect;
use call_stats::{CallerHistory, PortSection};
use model::Change;
use serde_json::{Value, json};
use xds::MeshView;

use super::{CallRates, MeshComparison, compare, omit_active_callers, rank_by_rate};
use crate::explain::tests::{
    DOMAIN, ask, identity, inbound, named, permission, proxy, resource, route, select, service, split, trust, with,
    zone_proxy,
};
use crate::observed::list_newly_denied;

/// The mesh also has a service `canary`. A written document with the field `deleted` is deleted.
pub(crate) fn preview(stored: &[Value], written: &[Value]) -> MeshEffect {
    ask(&[&[proxy("canary", 3), service("canary", 3, "http")], stored].concat(), |facts| {
        // It changes nothing, but all proxies are generated in full, and all resources and callers are checked.
        let unused =
            named("MeshOpenTelemetryBackend", "unused", json!({"endpoint": {"address": "10.9.9.9", "port": 4317}}));
        let [found, whole] = [written, &[written, &[unused]].concat()].map(|it| compare_documents(facts.view, it));
        assert_eq!((&found.effect, &found.unapplied), (&whole.effect, &whole.unapplied));
        found.effect
    })
}

fn list_changes(view: &MeshView, written: &[Value]) -> Vec<Change> {
    let change = |document: &Value| {
        let new = resource(document);
        let before = view.resource(&new.key).cloned();
        Change { key: new.key.clone(), before, after: document.get("deleted").is_none().then_some(new) }
    };
    written.iter().map(change).collect()
}

fn compare_documents(view: &MeshView, written: &[Value]) -> MeshComparison {
    let changes = list_changes(view, written);
    let [whole, of_traffic] = [super::PreviewDetail::Everything, super::PreviewDetail::Traffic]
        .map(|detail| compare(view, &changes, detail, |_| Default::default(), |_| true).unwrap());
    let [expected, found] = [&whole.effect, &of_traffic.effect]
        .map(|it| serde_json::json!([it.broken_calls, it.denied_calls, it.unchecked_calls, it.closed_connections]));
    assert_eq!(found, expected, "the effects on traffic depend on the detail");
    whole
}

/// Each case has the stored resources, a write, and the start of what it does to the calls of `caller` to `api`.
fn check(caller: &str, cases: Vec<(Vec<Value>, Value, &str)>) {
    let mut wrong = Vec::new();
    for (number, (stored, written, expected)) in cases.into_iter().enumerate() {
        let MeshEffect { broken_calls, unchecked_calls, .. } = preview(&stored, &[written]);
        let own = broken_calls
            .items
            .iter()
            .filter(|it| it.service == "api:80" && it.callers.items.iter().any(|it| it.name == caller));
        let own = own.map(|it| format!("{}% [{}] {}", it.percent, it.requests.items.join(", "), it.message));
        let found: Vec<_> = own.chain(unchecked_calls).collect();
        if found.len() != usize::from(!expected.is_empty()) || !found.concat().starts_with(expected) {
            wrong.push(format!("case {number}: expected {expected:?}, found {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

pub(crate) fn deleted(document: Value) -> Value {
    with(document, "deleted", json!(true))
}

fn lock(dataplane: &str) -> Value {
    with(permission("lock", "deny", ""), "spec.targetRef", select("Dataplane", dataplane))
}

fn backends(name: &str) -> Value {
    json!({"backendRefs": [with(select("MeshService", name), "port", json!(80))]})
}

fn route_by(rules: &[(&Value, &str)]) -> Value {
    let rules: Vec<_> =
        rules.iter().map(|(wanted, to)| json!({"matches": [wanted], "default": backends(to)})).collect();
    named("MeshHTTPRoute", "r", json!({"to": [{"targetRef": select("MeshService", "api"), "rules": rules}]}))
}

#[test]
fn a_route_breaks_the_calls_that_its_backends_do_not_take() {
    let canary = |weight| split(&[("api", 100 - weight), ("canary", weight)]);
    let tcp = || vec![service("api", 2, "tcp"), service("canary", 3, "tcp"), lock("canary-3")];
    let tcp_route = |to| {
        let to = json!({"targetRef": select("MeshService", "api"), "rules": [{"default": backends(to)}]});
        named("MeshTCPRoute", "r", json!({"to": [to]}))
    };
    let redirect = json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]});
    let cases = vec![
        (vec![], canary(10), ""),
        (vec![], route("/", redirect), ""),
        (vec![lock("canary-3")], canary(0), ""),
        (vec![lock("canary-3")], canary(10), "10% [] backend canary:80: denied by MeshTrafficPermission lock"),
        (vec![lock("canary-3"), canary(10)], canary(50), "50% [] backend canary:80: denied"),
        (vec![lock("canary-3"), canary(50)], canary(10), ""),
        (vec![canary(100)], lock("canary-3"), "100% [] backend canary:80: denied"),
        (vec![canary(100)], lock("api-2"), ""),
        (vec![canary(100), lock("api-2")], deleted(canary(100)), "100% [] denied"),
        (vec![canary(10)], deleted(proxy("canary", 3)), "10% [] backend canary:80: no endpoints"),
        (vec![service("db", 4, "http")], split(&[("db", 1)]), "100% [] backend db:80: no endpoints"),
        (vec![], split(&[("api", 3), ("typo", 1)]), "25% [] status 500: a backend does not exist"),
        (vec![lock("api-2")], split(&[("typo", 1)]), ""),
        (tcp(), tcp_route("canary"), "100% [] backend canary:80: denied"),
        (tcp(), tcp_route("typo"), "100% [] the route closes the connection"),
    ];
    check("web", cases);
}

#[test]
fn each_type_of_match_is_tried_and_described() {
    let path = |kind, value| json!({"path": {"type": kind, "value": value}});
    let header = |kind, value| json!({"headers": [{"name": "x", "type": kind, "value": value}]});
    let presence = |kind| json!({"headers": [{"name": "x", "type": kind}]});
    let query = |kind, value| json!({"queryParams": [{"name": "q", "type": kind, "value": value}]});
    let rest = path("RegularExpression", ".*");
    for (wanted, words) in [
        (path("Exact", "/"), "/"),
        (path("PathPrefix", "/b"), "/b, /b/*"),
        (path("RegularExpression", r"^/(a|bc)/\d{2,}"), r"^/(a|bc)/\d{2,}"),
        (header("Exact", "1"), "/* if header x is 1"),
        (header("Prefix", "1"), "/* if header x starts with 1"),
        (header("RegularExpression", "v[0-9]+"), "/* if header x matches v[0-9]+"),
        (presence("Present"), "/* if header x is present"),
        (presence("Absent"), "/* if header x is absent"),
        (query("RegularExpression", "a.*"), "/* if query parameter q matches a.*"),
        (with(query("Exact", "1"), "method", json!("GET")), "/* if the method is GET and query parameter q is 1"),
    ] {
        let failing = format!("100% [{words}] status 500");
        let cases = vec![
            (vec![], route_by(&[(&wanted, "api")]), "100% [other requests] status 404"),
            (vec![], route_by(&[(&wanted, "canary"), (&rest, "api")]), ""),
            (vec![], route_by(&[(&wanted, "typo"), (&rest, "api")]), &failing),
        ];
        check("web", cases);
    }
    let testers = header("Exact", "1");
    let beta = path("Exact", "/b");
    let stored = || vec![route_by(&[(&testers, "api")])];
    let cases = vec![
        (stored(), route_by(&[(&testers, "api"), (&beta, "typo")]), "100% [/b] status 500"),
        (stored(), route_by(&[(&beta, "api")]), "100% [/* if header x is 1] status 404"),
    ];
    check("web", cases);
}

#[test]
fn permissions_tls_scopes_and_deletions_break_calls() {
    let tls = |mode| inbound("MeshTLS", "tls", json!({"mode": mode}));
    let plaintext = || vec![identity(json!({"kuma.io/workload": "api"})), tls("Permissive")];
    let with_port = |number, name| {
        let port = json!({"port": number, "name": name, "targetPort": 8080, "appProtocol": "http"});
        with(service("api", 2, "http"), "spec.ports", json!([port]))
    };
    let renamed = with(proxy("other", 1), "name", json!("web-1"));
    let cases = vec![
        (vec![], deleted(permission("all", "allow", "")), "100% [] denied: no MeshTrafficPermission"),
        (vec![], permission("all", "allow", "/workload/web"), ""),
        (vec![permission("all", "allow", "/workload/web")], renamed, "100% [] denied"),
        (vec![proxy("api", 4)], lock("api-4"), "50% [] denied"),
        (vec![proxy("api", 4)], deleted(proxy("api", 4)), ""),
        (plaintext(), tls("Strict"), "100% [] denied: the call is in plaintext"),
        (vec![tls("Permissive")], tls("Strict"), ""),
        (vec![], trust("other"), "100% [] the TLS handshake fails"),
        (
            vec![],
            named("MeshScope", "s", json!({"default": {"mode": "Matched"}})),
            "100% [] out of scope by MeshScope s",
        ),
        (vec![], deleted(service("api", 2, "http")), "100% [] the service or its port no longer exists"),
        (vec![with_port(80, "a")], with_port(80, "b"), ""),
        (vec![with_port(80, "a")], with_port(81, "a"), "100% [] the service or its port no longer exists"),
    ];
    check("web", cases);
    check("clients without a proxy", vec![(plaintext(), tls("Strict"), "100% [] denied"), (vec![], lock("api-2"), "")]);
}

#[test]
fn other_zones_are_covered_as_far_as_they_are_known() {
    let in_west = |document| with(document, "labels", json!({"kuma.io/zone": "west", "kuma.io/origin": "global"}));
    let address = || in_west(named("MeshZoneAddress", "w", json!({"address": "10.1.0.1", "port": 10001})));
    let db = |state| with(in_west(service("db", 4, "http")), "spec.state", json!(state));
    let mut backend = backends("db");
    backend["backendRefs"][0]["labels"]["kuma.io/zone"] = json!("west");
    let to_db = || route("/", backend.clone());
    let cases = vec![
        (vec![db("Available"), address()], to_db(), "calls that go to db@west:80: zone west decides"),
        (vec![db("Unavailable"), address()], to_db(), "100% [] backend db@west:80: no endpoints"),
        (vec![db("Available"), address(), to_db()], deleted(address()), "100% [] backend db@west:80: no endpoints"),
        (vec![db("Available"), address(), to_db()], lock("api-2"), ""),
    ];
    check("web", cases);
    let cases = vec![
        (vec![db("Available"), zone_proxy("ZoneIngress")], lock("api-2"), "100% [] denied"),
        (vec![db("Available")], lock("api-2"), ""),
    ];
    check("spiffe://m.east.mesh.local/workload/db", cases);
}

#[test]
fn the_busiest_calls_come_first_before_lists_are_shortened() {
    let idle: Vec<_> = (10..120).map(|number| proxy(&format!("idle{number}"), number)).collect();
    let mut broken = preview(&idle, &[permission("no", "deny", "")]).broken_calls;
    let rates = CallRates::from([(("web".to_owned(), "kri_msvc_m_east__canary_".to_owned()), 12.5)]);
    rank_by_rate(&mut broken, Some(&rates));
    let found: Vec<_> = broken.items.iter().map(|it| (&*it.service, it.calls_per_second)).collect();
    assert_eq!(found, [("canary:80", Some(12.5)), ("api:80", Some(0.0))]);
    let callers = &broken.items[0].callers;
    assert_eq!((&*callers.items[0].name, callers.items.len(), callers.total), ("web", 100, 113));

    rank_by_rate(&mut broken, None);
    assert!(broken.items[0].service == "api:80" && !json!(broken).to_string().contains("callsPerSecond"));
}

#[test]
fn closed_connections_pair_proxies_with_their_ports() {
    let db = with(proxy("db", 4), "spec.networking.inbound", json!([{"port": 5432}]));
    let closed = preview(&[db], &[inbound("MeshTLS", "tls", json!({"mode": "Permissive"}))]).closed_connections;
    let of_port = closed.iter().filter(|it| it.subjects.items.concat().contains("5432"));
    assert_eq!(of_port.flat_map(|it| &it.proxies.items).collect::<Vec<_>>(), ["db-4"], "{closed:?}");
}

#[test]
fn a_preview_names_the_requests_that_become_denied() {
    let deny = json!({"deny": [{"method": "PUT", "path": {"type": "Prefix", "value": "/a"}}]});
    let issuers = json!({"jwtRules": [{"issuer": "https://login.example", "audiences": ["a"]}]});
    for (kind, conf, expected) in [
        ("MeshTrafficPermission", deny, "for requests such as PUT /a, PUT /a/*: denied by"),
        ("MeshRequestAuthentication", issuers, "for requests such as * /* without a token: denied"),
    ] {
        let effect = preview(&[], &[inbound(kind, "new", conf)]);
        let denied = effect.denied_calls.items;
        assert!(denied.iter().any(|it| it.partial && it.message.starts_with(expected)), "{denied:?}");
        assert!(effect.allowed_calls.items.is_empty());
    }
}

#[test]
fn a_preview_shows_no_matchers_of_envoy() {
    let jwt_rule = json!({"issuer": "https://login.example", "audiences": ["a"], "outputClaimToHeaders": [{"header": "x-user", "claim": "sub"}]});
    let tokens = |name| inbound("MeshRequestAuthentication", name, json!({"jwtRules": [jwt_rule]}));
    let deny = inbound("MeshTrafficPermission", "new", json!({"deny": [{"path": {"type": "Prefix", "value": "/a"}}]}));
    for stored in [vec![], vec![tokens("a")], vec![tokens("a"), tokens("b")]] {
        for written in [deny.clone(), tokens("new"), deleted(permission("all", "allow", ""))] {
            for difference in preview(&stored, &[written]).groups.items.iter().flat_map(|it| &it.differences.items) {
                let text = json!(difference).to_string();
                assert!(!text.contains("malformed-spiffe-id") && !text.contains("matcher"), "{text}");
            }
        }
    }
}

#[test]
fn only_an_idle_caller_is_also_named_with_its_last_call() {
    for (rate, seen) in [(0.0, 1), (2.0, 0)] {
        let mut effect = preview(&[], &[lock("api-2")]);
        effect.denied_callers = ask(&[], |before| {
            let port = before.view.dataplane("api-2").unwrap().identify_port(PortSection::Inbound("8080".to_owned()));
            let mut history = CallerHistory::default();
            history.add(port, format!("{DOMAIN}/workload/web"), 60);
            let MeshComparison { after, servers, .. } = compare_documents(before.view, &[lock("api-2")]);
            list_newly_denied([before.view, &after], &servers, |is_wanted| {
                history.ports.retain(|port, _| is_wanted(port));
                history
            })
        });
        let rates = CallRates::from([(("web".to_owned(), "kri_msvc_m_east__api_".to_owned()), rate)]);
        rank_by_rate(&mut effect.broken_calls, Some(&rates));
        omit_active_callers(&mut effect);
        assert_eq!(effect.denied_callers.total, seen);
    }
}

fn permit(server: &str, callers: &[&str]) -> Value {
    let allow =
        callers.iter().map(|it| json!({"spiffeID": {"type": "Exact", "value": format!("{DOMAIN}/workload/{it}")}}));
    let document = inbound("MeshTrafficPermission", server, json!({"allow": Vec::from_iter(allow)}));
    with(document, "spec.targetRef", json!({"kind": "Dataplane", "labels": {"kuma.io/workload": server}}))
}

/// A mesh in which proxies get only the services that permit them.
fn scoped_mesh() -> Vec<Value> {
    vec![
        permission("all", "allow", "/nobody"),
        named("MeshScope", "s", json!({"default": {"mode": "Permitted"}})),
        permit("api", &["web", "guest"]),
        proxy("web", 5),
        proxy("api", 6),
    ]
}

fn small_changes() -> [Value; 4] {
    [
        with(proxy("api", 2), "spec.networking.address", json!("10.0.1.2")),
        proxy("api", 7),
        permit("api", &["web", "canary"]),
        with(service("api", 8, "http"), "name", json!("second")),
    ]
}

#[test]
fn small_changes_have_the_effects_that_a_comparison_of_everything_finds() {
    let routed = vec![split(&[("api", 1), ("canary", 1)]), permit("canary", &["web"])];
    let by_instance = vec![identity(json!({"kuma.io/display-name": "api-2"}))];
    let to_all = |kind, conf| named(kind, "t", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]}));
    let others = [
        deleted(proxy("canary", 3)),
        with(proxy("web", 1), "spec.networking.address", json!("10.0.1.1")),
        with(proxy("other", 1), "name", json!("web-1")),
        permit("api", &["canary"]),
        permit("canary", &["api"]),
        inbound("MeshTimeout", "t", json!({"http": {"requestTimeout": "7s"}})),
        to_all("MeshTimeout", json!({"connectionTimeout": "7s"})),
        to_all("MeshRetry", json!({"tcp": {"maxConnectAttempt": 7}})),
    ];
    for stored in [vec![], routed, by_instance, vec![zone_proxy("ZoneIngress")]] {
        for written in small_changes().into_iter().chain(others.clone()) {
            preview(&[scoped_mesh(), stored.clone()].concat(), &[written]);
        }
    }
}

#[test]
fn the_cost_of_a_small_change_does_not_grow_with_the_mesh() {
    let measure = |others: u8, caller: &str, written: &Value| {
        let others = (100..100 + others).flat_map(|number| {
            let name = format!("other{number}");
            [proxy(&name, number), service(&name, number, "http"), permit(&name, &[caller])]
        });
        ask(&Vec::from_iter(others.chain(scoped_mesh())), |facts| {
            compare_documents(facts.view, std::slice::from_ref(written));
            facts.view.counters()
        })
    };
    // Except for a new service, the other outbounds of the callers do not count either.
    for (written, caller) in small_changes().iter().zip(["web", "web", "web", "guest"]) {
        assert_eq!(measure(2, caller, written), measure(40, caller, written), "{written}");
    }
}

#[test]
fn calls_are_measured_only_for_the_services_that_a_limit_had_or_gets() {
    let timeout = |target: Value| {
        named("MeshTimeout", "t", json!({"to": [{"targetRef": target, "default": {"idleTimeout": "1s"}}]}))
    };
    let to = |name| timeout(select("MeshService", name));
    let inbound = named("MeshTimeout", "t", json!({"rules": [{"default": {"idleTimeout": "1s"}}]}));
    for (written, expected) in [
        (vec![to("canary")], Some("api canary")),
        (vec![deleted(to("canary"))], Some("api")),
        (vec![timeout(json!({"kind": "Mesh"}))], None),
        (vec![inbound], None),
        (vec![to("api"), proxy("web", 9)], None),
    ] {
        let found = ask(&[service("canary", 3, "http"), to("api")], |facts| {
            let changes = list_changes(facts.view, &written);
            super::list_limited_services([facts.view, &facts.view.fold(&changes).0], &changes)
        });
        let names = found.map(|all| Vec::from_iter(all.iter().map(|it| model::Kri::parse(it).unwrap().name)).join(" "));
        assert_eq!(names.as_deref(), expected, "{written:?}");
    }
}
