//! Finds the MeshExternalAuthorizations whose services cannot be asked, or that no port applies.

use std::collections::BTreeMap;

use model::Fault;
use model::FaultReason::{NoAuthorizationService, NoMatch};
use model::registry::MESH_EXTERNAL_AUTHORIZATION;
use policy::{InboundRule, Shadow};

use crate::policies::authorizers::AuthorizationCheck;
use crate::view::{DataplaneEntry, MeshView, Touched};

pub(super) fn check(view: &MeshView, found: &mut Vec<Fault>) {
    let Some(all) = view.policies().rules_for(MESH_EXTERNAL_AUTHORIZATION) else { return };
    // For each policy, whether a port applies it, and its first failure.
    let mut results = BTreeMap::<_, (bool, Option<String>)>::new();
    let mut selected = Touched::None;
    for policy in view.policies().for_kind(MESH_EXTERNAL_AUTHORIZATION).into_iter().flat_map(|set| set.policies()) {
        view.dataplanes.touch_selected(policy, &mut selected);
    }
    for entry in view.list_touched(&selected) {
        let rules = all.rules(&entry.subject, Shadow::Excluded);
        for inbound in entry.list_inbounds().iter().filter(|inbound| inbound.protocol.is_http()) {
            let Some(own) = rules.inbound(&inbound.address, inbound.port.into()) else { continue };
            let checks = view.list_authorization_checks(entry, inbound.port.into(), own);
            for (index, rule) in own.rules.iter().enumerate() {
                let (is_applied, failure) = results.entry(rule.origin.policy.resource.key.clone()).or_default();
                if let Some(check) = checks.iter().find(|check| check.rule == index && failure.is_none()) {
                    (*is_applied, *failure) = (true, describe_failure(view, entry, rule, check));
                }
            }
        }
    }
    for (key, (is_applied, failure)) in results {
        found.extend(failure.map(|message| Fault::new(&key, NoAuthorizationService, message)));
        if !is_applied {
            let message = "no request is checked, because spec.targetRef selects only the port of the authorization \
                           service; for a service in the same workload, use localPort";
            found.push(Fault::new(&key, NoMatch, message));
        }
    }
}

fn describe_failure(
    view: &MeshView,
    entry: &DataplaneEntry,
    rule: &InboundRule,
    check: &AuthorizationCheck,
) -> Option<String> {
    let why = view.find_authorization_failure(entry, check)?;
    let effect = if why.lets_requests_pass(rule) { "are not checked" } else { "fail" };
    Some(format!(
        "spec.rules[{}]: requests to proxies such as {} {effect}: {why}",
        rule.origin.rule_index,
        entry.name()
    ))
}
