//! Generated permissions and audit mode in small meshes.

use api_types::ObservedPermissions;
use call_stats::{CallerHistory, PortSection, WorkloadPort};
use model::labels::Site;
use serde_json::{Value, json};
use xds::MeshView;

use super::*;
use crate::explain::tests::{DOMAIN, ask, named, permission, proxy, with};

/// `web`, `job` and a client without a proxy have called `api`.
fn record(view: &MeshView, section: &PortSection) -> CallerHistory {
    let mut history = CallerHistory::default();
    for caller in [format!("{DOMAIN}/workload/web"), format!("{DOMAIN}/workload/job"), "10.1.1.1".to_owned()] {
        history.add(view.dataplane("api-2").unwrap().identify_port(section.clone()), caller, 60);
    }
    history
}

fn inbound_port() -> PortSection {
    PortSection::Inbound("8080".to_owned())
}

fn generate(documents: &[Value], section: &PortSection, reporting: CallerReporting) -> ObservedPermissions {
    let zone = ask(documents, |facts| {
        review_callers(facts.view, record(facts.view, section), &FailoverCallers::default(), |_| reporting)
    });
    generate_permissions(&Site::Global, &[("east".to_owned(), zone)].into())
}

#[test]
fn only_callers_that_are_still_allowed_get_a_permission() {
    let stored = [permission("block", "deny", "/workload/job"), permission("old", "allow", "/workload/old")];
    let report = generate(&stored, &inbound_port(), CallerReporting::Active);
    let labels = json!({"kuma.io/workload": "api", "kuma.io/zone": "east"});
    let allow = json!([{"spiffeID": {"type": "Exact", "value": format!("{DOMAIN}/workload/web")}}]);
    let target = json!({"kind": "Dataplane", "labels": labels, "sectionName": "8080"});
    assert_eq!(report.policies[0].spec, json!({"targetRef": target, "rules": [{"default": {"allow": allow}}]}));
    assert_eq!(Vec::from_iter(report.unused.iter().map(|it| &it.name)), ["old"]);
    assert_eq!([&report.without_identity[0].caller, &report.idle_ports[0]], ["10.1.1.1", "web@east:8080"]);
    assert_eq!((report.policies.len(), report.restricted.len(), report.gaps.len()), (1, 1, 0));
}

#[test]
fn proxies_that_do_not_report_make_the_policies_incomplete() {
    for reporting in [CallerReporting::Offline, CallerReporting::Unsupported] {
        assert!(generate(&[], &inbound_port(), reporting).gaps[0].contains("api-2"));
    }
}

#[test]
fn generated_permissions_leave_no_caller_of_a_pod_in_audit_mode() {
    let labels = json!({"kuma.io/workload": "default", "k8s.kuma.io/service-account": "default", "app": "api",
        "k8s.kuma.io/namespace": "shop", "kuma.io/zone": "east"});
    for (section, server) in [(inbound_port(), "api.shop:8080"), (PortSection::OtherPorts, "api.shop:*")] {
        let mut stored =
            vec![with(proxy("api", 2), "labels", labels.clone()), permission("all", "allowWithShadowDeny", "")];
        let audit =
            |stored: &[Value]| ask(stored, |facts| list_audited(facts.view, record(facts.view, &section), None, None));
        assert_eq!(Vec::from_iter(audit(&stored).items.iter().map(|it| &it.server)), [server; 2]);
        let policies = generate(&stored, &section, CallerReporting::Active).policies;
        stored.extend(policies.into_iter().map(|it| named("MeshTrafficPermission", &it.name, it.spec)));
        assert_eq!(audit(&stored).total, 0);
    }
}

#[test]
fn a_permission_for_some_requests_is_not_widened() {
    let mut reads = permission("reads", "allow", "/workload/web");
    reads["spec"]["rules"][0]["default"]["allow"][0]["method"] = json!("GET");
    reads["spec"]["targetRef"] = json!({"kind": "Dataplane", "sectionName": "8080"});
    let stored = [reads, permission("all", "allowWithShadowDeny", "")];
    for section in [inbound_port(), PortSection::OtherPorts, PortSection::Inbound("without-instance".to_owned())] {
        let report = generate(&stored, &section, CallerReporting::Active);
        assert!(report.restricted.iter().any(|it| it.caller.ends_with("web")), "{section:?}");
        assert!(report.policies.iter().flat_map(|it| &it.calls).all(|it| it.caller.ends_with("job")), "{section:?}");
    }
}

#[test]
fn a_zone_gets_only_those_callers_of_another_that_it_allows() {
    let review = |stored: &[Value], has_calls: bool, failover: &FailoverCallers| {
        let mut zone = ask(stored, |facts| {
            let history = if has_calls { record(facts.view, &inbound_port()) } else { CallerHistory::default() };
            review_callers(facts.view, history, failover, |_| CallerReporting::Active)
        });
        zone.ports.iter_mut().for_each(|port| port.is_multizone = true);
        zone
    };
    let east = review(&[], true, &FailoverCallers::default());
    let failover = FailoverCallers::collect([&east].into_iter()).unwrap();
    let west = review(&[permission("all", "allow", "/workload/web")], false, &failover);
    let report = generate_permissions(&Site::Global, &[("east".to_owned(), east), ("west".to_owned(), west)].into());
    assert_eq!(Vec::from_iter(report.policies.iter().map(|it| it.calls.len())), [2, 1]);
    assert_eq!(report.restricted[0].server, "api@east:8080 (which fails over to zone west)");
}

#[test]
fn a_proxy_cannot_claim_callers_for_another_identity() {
    for (id, policies) in [(format!("{DOMAIN}/workload/api"), 1), (format!("{DOMAIN}/team/b"), 0), (String::new(), 0)] {
        let zone = ask(&[], |facts| {
            let mut history = CallerHistory::default();
            let port = facts.view.dataplane("api-2").unwrap().identify_port(inbound_port());
            history.add(WorkloadPort { claimed_by: Some(id.clone()), ..port }, format!("{DOMAIN}/team/b"), 60);
            review_callers(facts.view, history, &FailoverCallers::default(), |_| CallerReporting::Active)
        });
        let report = generate_permissions(&Site::Global, &[("east".to_owned(), zone)].into());
        assert_eq!((report.policies.len(), report.restricted.len()), (policies, 1 - policies), "{id}");
    }
}

#[test]
fn only_recent_plaintext_callers_of_permissive_ports_are_named() {
    let permissive = [named("MeshTLS", "open", json!({"rules": [{"default": {"mode": "Permissive"}}]}))];
    let describe = |stored: &[Value], now| {
        ask(stored, |facts| describe_plaintext_callers(facts.view, record(facts.view, &inbound_port()), now))
    };
    assert_eq!(describe(&permissive, 70), ["api:8080 has accepted calls without mTLS from 10.1.1.1 (10s ago)"]);
    assert!(describe(&permissive, 7200).is_empty() && describe(&[], 70).is_empty());
}

#[test]
fn a_plaintext_caller_with_a_dataplane_is_named_only_while_it_bypasses_its_proxy() {
    let permissive = [named("MeshTLS", "open", json!({"rules": [{"default": {"mode": "Permissive"}}]}))];
    ask(&permissive, |facts| {
        let caller = facts.view.dataplane("web-1").unwrap();
        let joined = u32::try_from(caller.resource.meta.creation_time.as_second()).unwrap();
        for (last_call, now, is_named) in [(0, 10, false), (15, 30, false), (25, 30, true), (25, 300, false)] {
            let mut history = CallerHistory::default();
            let port = facts.view.dataplane("api-2").unwrap().identify_port(inbound_port());
            history.add(port, caller.spec.address().to_owned(), joined + last_call);
            let text = describe_plaintext_callers(facts.view, history, joined + now).concat();
            assert_eq!((text.contains("web-1"), text.is_empty()), (is_named, !is_named), "{text}");
        }
    });
}
