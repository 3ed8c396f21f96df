//! MeshTCPRoute: routes TCP connections.
//! Resource: Kuma `MeshTCPRoute`. Makes the listener, clusters and endpoints of every outbound that is
//! not HTTP, and of HTTP outbounds that have only MeshTCPRoutes.

use std::sync::Arc;

use model::kinds::mesh_tcp_route::TcpRouteRule;
use model::kinds::target_ref::BackendRef;
use model::{Fault, Kri};
use policy::Rules;

use super::destinations::{Backend, Clusters, OutboundInputs, keep_failover, read_conf};
use crate::generators::outbound::{OutboundListener, Split, tcp_listener};
use crate::protocol::Protocol;
use crate::resource_set::{ListenerResource, ResourceSet};

/// The rules for one outbound.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TcpRules {
    /// The merged rule; `None` without a MeshTCPRoute.
    pub rule: Option<Arc<TcpRouteRule>>,
    /// Namespace of the MeshTCPRoute with the highest precedence.
    pub namespace: String,
    /// Whether the destination also has a MeshHTTPRoute. It has precedence.
    pub has_http_route: bool,
}

impl TcpRules {
    /// The rules of the matching policies for a destination.
    pub fn for_destination(tcp: &Rules, http: &Rules, destination: &Kri, unapplied: &mut Vec<Fault>) -> Self {
        let rule = tcp.to.compute(destination);
        let last = rule.and_then(|rule| rule.origin.last());
        Self {
            rule: rule.and_then(|rule| read_conf(rule, unapplied)),
            namespace: last.map(|origin| origin.policy.kri.namespace.to_string()).unwrap_or_default(),
            has_http_route: http.to.compute(destination).is_some(),
        }
    }
}

pub fn generate(
    inputs: &OutboundInputs<'_>,
    mut rules_of: impl FnMut(&OutboundListener) -> TcpRules,
    set: &mut ResourceSet,
) {
    let mut clusters = Clusters::new(inputs.traits);
    for outbound in inputs.outbounds {
        let Some(port) = inputs.destinations.port(&outbound.destination) else { continue };
        let rules = rules_of(outbound);
        if port.protocol.is_http() && (rules.rule.is_none() || rules.has_http_route) {
            continue;
        }
        let own = Backend { name: outbound.destination.clone(), port, weight: 1, variant: None };
        let splits = splits(&rules, &own, inputs, &mut clusters);
        set.add_listener(tcp_listener(outbound, own.port.protocol, inputs.traits, &splits));
    }
    clusters.finish(inputs, set);
}

/// An outbound listener for the rule of a gateway's route; `None` if none of its backends exists. Adds their clusters to `set`.
pub(crate) fn generate_for_gateway(
    inputs: &OutboundInputs<'_>,
    route: &Kri,
    rule: &TcpRouteRule,
    set: &mut ResourceSet,
) -> Option<ListenerResource> {
    let references = rule.default.backend_refs.iter().flatten().filter(|reference| reference.weight > 0);
    let backends =
        Vec::from_iter(references.filter_map(|it| Backend::resolve(inputs.destinations, &route.namespace, route, it)));
    let first = &backends.first()?.port;
    let mut clusters = Clusters::new(inputs.traits);
    let splits = Vec::from_iter(backends.iter().map(|backend| clusters.split(backend)));
    clusters.finish(inputs, set);
    Some(tcp_listener(&OutboundListener::new("", 0, first.kri.clone()), Protocol::Tcp, inputs.traits, &splits))
}

/// The backends. Those that do not exist are left out. If none is left, connections are rejected; they
/// never go to the original address.
fn splits(rules: &TcpRules, own: &Backend, inputs: &OutboundInputs<'_>, clusters: &mut Clusters<'_>) -> Vec<Split> {
    let refs = rules.rule.as_ref().and_then(|rule| rule.default.backend_refs.as_deref());
    let Some(refs) = refs.filter(|refs| !refs.is_empty()) else {
        return vec![clusters.split(own)];
    };
    let itself = own.name.with_section("");
    let resolve = |reference: &BackendRef| {
        let name = inputs.destinations.resolve(&rules.namespace, &own.name, reference)?;
        // Without a port, the destination itself means the port that is called.
        if name == itself {
            return Some(Backend { weight: reference.weight, ..own.clone() });
        }
        Backend::resolve(inputs.destinations, &rules.namespace, &own.name, reference)
    };
    let mut backends = Vec::from_iter(refs.iter().filter(|reference| reference.weight > 0).filter_map(resolve));
    keep_failover(inputs.destinations, own, &mut backends);
    backends.iter().map(|backend| clusters.split(backend)).collect()
}

#[cfg(test)]
mod tests;
