//! MeshTrafficPermission: access control for inbounds.
//! Resource: Kuma `MeshTrafficPermission`. Touches: the RBAC filter of every filter chain that terminates
//! the mTLS of the mesh, on inbounds, on the other ports of a Pod, and on a zone egress. Plaintext HTTP chains of inbounds get a filter
//! for the denials that name no caller.
//!
//! [`PortPermissions`] defines what the rules mean. This module only translates its denials and grants.

mod conditions;
mod handshake;
mod matcher;

use model::registry;
use policy::InboundRule;
use policy::permissions::{PortPermissions, PortRole};

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::http::rbac::v3::Rbac as HttpRbac;
use crate::envoy::network::rbac::v3::Rbac as NetworkRbac;
use crate::envoy::pack;
use crate::generators::envoy_builders::ensure_tls_inspector;
use crate::generators::tls::SecretSource;
use crate::names::stat_name;
use crate::resource_set::{CallerRules, Chain, FilterStage, ListenerResource, NetworkFilter, Origin, add_http_filter};

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_TRAFFIC_PERMISSION,
    edits: &[(Part::Inbounds, &[Reads::InboundRules]), (Part::OtherPorts, &[Reads::InboundRules])],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    deny_plaintext(edit);
    let Some(identity) = edit.proxy.identity else { return };
    let for_all_ports = edit.rules.for_all_ports();
    let is_leaving = edit.proxy.transition.is_leaving;
    for listener in edit.set.listeners.values_mut().filter(|it| !is_leaving || it.origin == Origin::Egress) {
        let rules: Vec<_> = if matches!(listener.origin, Origin::Inbound | Origin::Egress) {
            let own = listener.address().and_then(|(address, port)| edit.rules.inbound(address, u32::from(port)));
            own.into_iter().flat_map(|own| &own.rules).collect()
        } else if edit.part == Part::OtherPorts {
            for_all_ports.clone()
        } else {
            continue;
        };
        let role = if listener.origin == Origin::Egress { PortRole::ZoneEgress } else { PortRole::Inbound };
        let permissions = PortPermissions::new(rules.iter().copied(), role);
        for (rule, error) in permissions.list_invalid_rules() {
            edit.unapplied.blame(Some(&rule.policy), &error.to_string());
        }
        for why in listener.chains.iter_mut().filter_map(|chain| handshake::restrict(chain, &permissions).err()) {
            let denials = |rule: &&InboundRule| rule.conf.value()["deny"].as_array().map(Vec::len);
            let longest = rules.iter().copied().max_by_key(denials);
            edit.unapplied.blame(longest.map(|rule| &rule.origin.policy), &why.to_string());
        }
        protect(listener, &permissions);
        if listener.chains.iter().any(Chain::terminates_tls) {
            let trust_domains =
                (identity.source == SecretSource::ControlPlane).then(|| edit.proxy.trust_domains.clone());
            edit.set.callers.insert(listener.name().to_owned(), CallerRules { permissions, trust_domains });
        }
    }
}

/// The filter is the first one of [`FilterStage::Authorization`]. That stage is sent with the routes, so no connection is drained.
fn deny_plaintext(edit: &mut Edit<'_>) {
    let is_leaving = edit.proxy.transition.is_leaving;
    let ignores_callers = |chain: &Chain| is_leaving || !chain.terminates_tls();
    for listener in edit.set.listeners.values_mut().filter(|listener| listener.origin == Origin::Inbound) {
        let own = listener.address().and_then(|(address, port)| edit.rules.inbound(address, u32::from(port)));
        let Some(own) = own.filter(|_| listener.chains.iter().any(ignores_callers)) else { continue };
        let permissions = PortPermissions::new(&own.rules, PortRole::Inbound);
        let Some(matcher) = matcher::build_for_plaintext(&permissions) else { continue };
        let filter = pack(&HttpRbac { matcher: Some(matcher), ..Default::default() });
        for hcm in listener.chains.iter_mut().filter(|chain| ignores_callers(chain)).filter_map(Chain::hcm_mut) {
            add_http_filter(hcm, FilterStage::Rbac, filter.clone()).name =
                format!("{}.permissions", FilterStage::Authorization.name());
        }
    }
}

fn protect(listener: &mut ListenerResource, permissions: &PortPermissions) {
    let stat_prefix = format!("{}.", stat_name(listener.name()));
    for chain in listener.chains.iter_mut().filter(|chain| chain.terminates_tls()) {
        let permissions = permissions.with_protocol(chain.hcm_mut().is_some());
        let matcher = Some(matcher::build_enforced(&permissions));
        let shadow_matcher = matcher::build_shadow(&permissions);
        if let Some(hcm) = chain.hcm_mut() {
            let rbac = HttpRbac { matcher, shadow_matcher, ..Default::default() };
            add_http_filter(hcm, FilterStage::Rbac, pack(&rbac));
        } else {
            let rbac = NetworkRbac { matcher, shadow_matcher, stat_prefix: stat_prefix.clone(), ..Default::default() };
            chain.filters.insert(0, NetworkFilter::other("envoy.filters.network.rbac", pack(&rbac)));
        }
    }
    if reads_server_name(permissions) {
        ensure_tls_inspector(&mut listener.listener.listener_filters);
    }
}

fn reads_server_name(permissions: &PortPermissions) -> bool {
    permissions.list_entries().any(|(callers, _)| callers.sni.is_some())
}

#[cfg(test)]
mod tests;
