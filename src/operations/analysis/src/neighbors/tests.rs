//! Small meshes and the neighbors of their service `api`.

use api_types::{CallAccess, Neighbor, PortDecision};
use model::Kri;
use serde_json::{Value, json};

use super::{Neighbors, decide, participants};
use crate::explain::tests::{DOMAIN, ask, named, permission, proxy, service, with, zone_proxy};

const API: &str = "kri_msvc_m_east__api_";

fn neighbors(kri: &str, documents: &[Value]) -> Neighbors {
    let kri = Kri::parse(kri).unwrap();
    ask(documents, |facts| Neighbors::sum(vec![decide(facts.view, &kri, &participants(facts.view, &kri))]))
}

fn find<'a>(all: &'a [Neighbor], name: &str) -> &'a Neighbor {
    all.iter().find(|it| it.party.name == name).unwrap_or_else(|| panic!("no {name} in {all:#?}"))
}

#[test]
fn a_permission_is_offered_only_if_it_would_help() {
    let deny = permission("no", "deny", "/workload/web");
    let one = json!({"kind": "Dataplane", "labels": {"kuma.io/display-name": "api-3"}});
    for (documents, access, is_offered) in [
        (vec![], CallAccess::Allowed, false),
        (vec![deny.clone()], CallAccess::Denied, false),
        (vec![permission("all", "allow", "/other")], CallAccess::NotPermitted, true),
        (vec![proxy("api", 3), with(deny, "spec.targetRef", one)], CallAccess::Mixed, false),
    ] {
        let all = neighbors(API, &documents).callers;
        let web = find(&all, "web");
        assert_eq!((web.access, web.decisions.iter().any(|it| it.missing.is_some())), (access, is_offered));
    }
}

#[test]
fn the_offered_permission_allows_no_other_service() {
    let external = |name| {
        let matched = json!({"type": "HostnameGenerator", "port": 80, "protocol": "http"});
        named(
            "MeshExternalService",
            name,
            json!({"match": matched, "endpoints": [{"address": "192.0.2.1", "port": 80}]}),
        )
    };
    let services = [API, "kri_msvc_m_east__db_", "kri_extsvc_m___pay_", "kri_extsvc_m___mail_"];
    for wanted in services {
        let mut mesh = vec![permission("all", "allow", "/other"), proxy("db", 4), service("db", 4, "tcp")];
        mesh.extend([zone_proxy("ZoneEgress"), external("pay"), external("mail")]);
        let callers = neighbors(wanted, &mesh).callers;
        let missing = find(&callers, "web").decisions.first().unwrap().missing.clone().unwrap();
        let mut rule = json!({"spiffeID": {"type": "Exact", "value": format!("{DOMAIN}/workload/web")}});
        if let Some(name) = missing.sni {
            rule["sni"] = json!({"type": "Exact", "value": name});
        }
        let target = json!({"kind": "Dataplane", "labels": missing.labels, "sectionName": missing.section_name});
        mesh.push(named(
            "MeshTrafficPermission",
            "new",
            json!({"targetRef": target, "rules": [{"default": {"allow": [rule]}}]}),
        ));
        let allowed = services.map(|kri| find(&neighbors(kri, &mesh).callers, "web").access == CallAccess::Allowed);
        assert_eq!(allowed, services.map(|kri| kri == wanted));
    }
}

#[test]
fn a_called_service_without_instances_is_not_reported_as_allowed() {
    let scope = named("MeshScope", "all", json!({"targetRef": {"kind": "Dataplane"}, "default": {"mode": "All"}}));
    let all = neighbors(API, &[scope, service("web", 1, "http"), service("gone", 5, "http")]).callees;
    assert_eq!(["web", "gone"].map(|name| find(&all, name).access), [CallAccess::Allowed, CallAccess::Unknown]);
}

#[test]
fn a_zone_cannot_propose_a_permission_for_another_zone() {
    let sent_by_west = |claimed: &str| {
        let mut answer = neighbors(API, &[permission("all", "allow", "/other")]);
        for caller in &mut answer.callers {
            let forged = |it: &PortDecision| PortDecision { zone: claimed.to_owned(), ..it.clone() };
            caller.decisions = caller.decisions.iter().map(forged).collect();
        }
        find(&answer.confined_to("west").callers, "web").decisions.first().cloned()
    };
    assert_eq!(sent_by_west("east"), None);
    assert_eq!(sent_by_west("west").unwrap().missing.unwrap().labels["kuma.io/zone"], "west");
}
