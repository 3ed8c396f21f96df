//! Compares all users of [`PortPermissions`] with a plain reading of random policies, for both protocols.

use model::kinds::mesh_traffic_permission::{PermissionEntry, RequestConditions, TrafficPermissionConf};
use policy::permissions::{MeshCaller, PermissionRequest, PortPermissions};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use serde_json::json;

use super::super::matcher::{build_enforced, build_shadow};
use super::{IDS, NAMES, accepts, allows_request, any_match, read_permissions, reference};
use crate::envoy::listener::{FilterChain, FilterChainMatch};
use crate::resource_set::CallerRules;
use crate::split::collect_grants;

const METHODS: [&str; 2] = ["GET", "PUT"];

/// A rule; `None` is an invalid one.
type Rule = Option<TrafficPermissionConf>;

fn any_entry() -> impl Strategy<Value = PermissionEntry> {
    (option::weighted(0.9, any_match()), option::of(0..METHODS.len())).prop_map(|(caller, method)| {
        let method = method.or(caller.is_none().then_some(0)).map(|index| METHODS[index].to_owned());
        let request = RequestConditions { method, ..Default::default() };
        PermissionEntry { caller: caller.unwrap_or_default(), request, include_plaintext: None }
    })
}

fn any_rule() -> impl Strategy<Value = Rule> {
    let list = |len_max| option::of(vec(any_entry(), 0..=len_max));
    let conf = (list(1), list(3), list(2)).prop_map(|(deny, allow, allow_with_shadow_deny)| TrafficPermissionConf {
        deny,
        allow_with_shadow_deny,
        allow,
    });
    option::weighted(0.95, conf)
}

fn read_rules(rules: &[Rule]) -> PortPermissions {
    read_permissions(rules.iter().map(|rule| rule.as_ref().map_or(json!("invalid"), |conf| json!(conf))).collect())
}

/// The decision that the manual describes. Without a method, the port is TCP.
fn is_allowed(rules: &[Rule], id: &str, name: &str, method: Option<&str>) -> bool {
    let Some(mut confs) = rules.iter().cloned().collect::<Option<Vec<_>>>() else { return false };
    for conf in &mut confs {
        let has_method = |entry: &PermissionEntry| entry.request.method.as_deref().is_none_or(|it| Some(it) == method);
        conf.allow.iter_mut().chain(&mut conf.allow_with_shadow_deny).for_each(|list| list.retain(has_method));
        conf.deny.iter_mut().for_each(|list| list.retain(|entry| method.is_none() || has_method(entry)));
    }
    reference(&confs, id, name)
}

/// Whether an open connection of the caller has a runtime key, without which it is closed.
fn has_runtime_key(permissions: &PortPermissions, caller: MeshCaller<'_>, is_http: bool) -> bool {
    let server_names = Vec::from_iter(caller.server_name.map(str::to_owned));
    let filter_chain_match = Some(FilterChainMatch { server_names, ..Default::default() });
    let chain = FilterChain { filter_chain_match, ..Default::default() };
    let rules = CallerRules { permissions: permissions.clone(), trust_domains: None };
    let (grants, _) = collect_grants("listener", "chain", &chain, is_http, &rules);
    grants.callers.values().any(|callers| caller.matches(callers) == Some(true))
}

proptest! {
    #[test]
    fn filters_handshakes_runtime_keys_and_decisions_agree(rules in vec(any_rule(), 0..4), is_http in any::<bool>()) {
        let for_http = read_rules(&rules);
        let permissions = for_http.with_protocol(is_http);
        let enforced = build_enforced(&permissions);
        let shadow = build_shadow(&permissions);
        let mut without_audit = rules.clone();
        without_audit.iter_mut().flatten().for_each(|conf| conf.allow_with_shadow_deny = None);
        let methods = if is_http { METHODS.map(Some).to_vec() } else { vec![None] };
        for (id, name) in IDS.into_iter().flat_map(|id| NAMES.map(|name| (id, name))) {
            let caller = MeshCaller { spiffe_id: id, server_name: Some(name) };
            for &method in &methods {
                let expected = is_allowed(&rules, id, name, method);
                let request = method.map(|method| PermissionRequest { method, path: "/", claims: None });
                prop_assert_eq!(permissions.decide(caller, request).may_allow(), expected);
                prop_assert_eq!(allows_request(&enforced, id, name, method), expected);
                prop_assert_eq!(
                    allows_request(shadow.as_ref().unwrap_or(&enforced), id, name, method),
                    is_allowed(&without_audit, id, name, method)
                );
                if !is_http {
                    prop_assert_eq!(accepts(&for_http, id, Some(name)), expected);
                }
                if expected {
                    prop_assert!(has_runtime_key(&for_http, caller, is_http));
                    // A scope knows neither the protocol, nor the request, nor the server name.
                    let in_scope = for_http.decide(MeshCaller { server_name: None, ..caller }, None);
 prop_assert!(in_scope.may_allow());
                }
            }
        }
    }
}
