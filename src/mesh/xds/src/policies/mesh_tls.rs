//! MeshTLS: whether inbounds accept plaintext, and the TLS parameters in the mesh.
//! Resource: Kuma `MeshTLS`. Touches: filter chains of inbounds, the inbound passthrough, TLS parameters
//! of clusters.
//!
//! Without a valid policy, inbounds accept only mTLS.

mod other_ports;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::kinds::mesh_tls::TlsConf;
use model::registry;
use policy::Rules;

use super::{Edit, Part, PolicyPlugin, Reads, UnappliedPolicies};
use crate::envoy::core::transport_socket;
use crate::envoy::listener::FilterChainMatch;
use crate::envoy::tls::{TlsParameters, UpstreamTlsContext};
use crate::envoy::{duration, pack, unpack};
use crate::generators::envoy_builders::tls_inspector;
use crate::generators::inbound::{self, InboundListener};
use crate::generators::tls::{
    MESH_ALPN, TlsIdentity, client_params, protocol_version, transport_socket, version_params,
};
use crate::generators::transparent_proxy::{self, IpFamily};
use crate::names;
use crate::policies::ProxyTransition;
use crate::resource_set::{Chain, ListenerResource};

/// How long a permissive port waits for the TLS handshake of a sidecar. This covers one retransmission of TCP. After it the
/// workload gets the bytes as they are: a late sidecar fails its handshake, sends nothing of its application, and tries again.
const HANDSHAKE_WAIT: Duration = Duration::from_millis(300);

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_TLS,
    edits: &[
        (Part::Inbounds, &[Reads::InboundRules]),
        (Part::Passthrough, &[Reads::InboundRules]),
        (Part::OtherPorts, &[Reads::InboundRules]),
        (Part::Outbound, &[]),
    ],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    let Some(identity) = edit.proxy.identity else { return };
    let transition = edit.proxy.transition;
    let mut strict_ports = BTreeSet::new();
    for inbound in edit.proxy.inbounds {
        let conf = conf_of(edit.rules, inbound, edit.unapplied);
        let is_permissive =
            transition.accepts_plaintext || edit.rules.is_permissive(&inbound.address, inbound.port.into());
        let params = transition_params(transition).or_else(|| tls_params(&conf));
        if let Some(listener) = edit.set.listeners.get_mut(&names::inbound(&inbound.section)) {
            protect(listener, is_permissive, identity, edit.proxy.trust_domains, params.as_ref());
        }
        if !is_permissive {
            strict_ports.insert(inbound.port);
        }
    }
    if edit.part == Part::OtherPorts {
        other_ports::protect(edit, identity, &strict_ports);
    } else {
        restrict_passthrough(edit, &strict_ports);
    }
    if let Some(params) = edit.proxy.upstream_tls {
        set_upstream_params(edit, params);
    }
}

fn conf_of(rules: &Rules, inbound: &InboundListener, unapplied: &mut UnappliedPolicies) -> Arc<TlsConf> {
    let rules = rules.inbound(&inbound.address, u32::from(inbound.port));
    rules.and_then(|rules| unapplied.catch_all(rules)).unwrap_or_default()
}

/// The TLS settings of a proxy as a client. MeshTLS sets versions and ciphers for whole meshes, so the proxy uses for
/// its own calls what it requires of its clients.
pub(crate) fn upstream_params(
    rules: &Rules,
    inbounds: &[InboundListener],
    unapplied: &mut UnappliedPolicies,
) -> Option<TlsParameters> {
    if inbounds.is_empty() {
        return tls_params(&*unapplied.read(&rules.without_inbound(), rules.policies.last())?);
    }
    inbounds.iter().rev().find_map(|inbound| tls_params(&conf_of(rules, inbound, unapplied)))
}

/// The TLS settings of both sides of a proxy, while it must work with the old and the new ones of its peers.
pub(crate) fn transition_params(transition: &ProxyTransition) -> Option<TlsParameters> {
    tls_params(&transition.tls.as_ref()?.to_conf())
}

/// Replaces the filter chains of an inbound by those for mTLS and, if it is permissive, for plaintext.
fn protect<'a>(
    listener: &mut ListenerResource,
    is_permissive: bool,
    identity: &TlsIdentity,
    trust_domains: impl IntoIterator<Item = &'a String>,
    params: Option<&TlsParameters>,
) {
    let Some(mut secured) = std::mem::take(&mut listener.chains).into_iter().next() else { return };
    let context = identity.downstream(trust_domains.into_iter().map(String::as_str), params.cloned());
    let plain = is_permissive.then(|| secured.clone());
    // The TLS of the application itself is not inspected.
    let passed_through = Chain::from_filters(vec![inbound::tcp_filter(listener.name())]);
    secured.chain.transport_socket = Some(transport_socket(&context));
    listener.chains = match plain {
        Some(plain) => {
            listener.listener.listener_filters.push(tls_inspector());
            wait_for_first_bytes(listener);
            vec![
                matching(plain, "raw_buffer", &[]),
                matching(passed_through, "tls", &[]),
                matching(secured, "tls", &[MESH_ALPN]),
            ]
        }
        None => vec![secured],
    };
}

/// Serves a silent client as one without a sidecar: it may wait for the greeting of the server. No client of HTTP does, so these
/// ports keep Envoy's long timeout.
fn wait_for_first_bytes(ListenerResource { listener, protocol, .. }: &mut ListenerResource) {
    listener.continue_on_listener_filters_timeout = true;
    listener.listener_filters_timeout = (!protocol.is_http()).then(|| duration(HANDSHAKE_WAIT));
}

fn matching(mut chain: Chain, transport: &str, alpn: &[&str]) -> Chain {
    chain.chain.filter_chain_match = Some(FilterChainMatch {
        transport_protocol: transport.to_owned(),
        application_protocols: alpn.iter().map(|&protocol| protocol.to_owned()).collect(),
        ..Default::default()
    });
    chain
}

/// All inbounds share one passthrough. If one of them is strict, it is open only for the ports of the permissive ones.
/// The port of an inbound arrives there at every other address of the machine, and would skip mTLS and permissions.
fn restrict_passthrough(edit: &mut Edit<'_>, strict_ports: &BTreeSet<u16>) {
    let Some(inputs) = edit.proxy.passthrough else { return };
    let strict = !strict_ports.is_empty();
    let ports = strict.then(|| edit.proxy.inbounds.iter().map(|inbound| inbound.port).collect());
    let inputs = transparent_proxy::TransparentProxyInputs { strict_inbound_ports: ports, ..inputs.clone() };
    for family in [IpFamily::V4, IpFamily::V6] {
        let listener = transparent_proxy::inbound_listener(family, &inputs, strict_ports);
        if edit.set.listeners.contains_key(listener.name()) {
            edit.set.add_listener(listener);
        }
    }
}

fn set_upstream_params(edit: &mut Edit<'_>, params: &TlsParameters) {
    for (destination, cluster) in edit.set.outbound_clusters_mut() {
        if destination.kind == registry::MESH_EXTERNAL_SERVICE {
            continue;
        }
        let Some(socket) = &mut cluster.cluster.transport_socket else { continue };
        let Some(transport_socket::ConfigType::TypedConfig(config)) = &mut socket.config_type else { continue };
        let Some(mut context) = unpack::<UpstreamTlsContext>(config) else { continue };
        context.common_tls_context.get_or_insert_default().tls_params = Some(client_params(params.clone()));
        *config = pack(&context);
    }
}

/// The configured versions and ciphers; `None` without any.
fn tls_params(conf: &TlsConf) -> Option<TlsParameters> {
    if conf.tls_version.is_none() && conf.tls_ciphers.is_none() {
        return None;
    }
    let versions = conf.tls_version.as_ref();
    let [min, max] = [versions.and_then(|range| range.min.as_ref()), versions.and_then(|range| range.max.as_ref())];
    let ciphers = conf.tls_ciphers.iter().flatten().filter(|cipher| cipher.is_known());
    Some(TlsParameters {
        cipher_suites: ciphers.map(|cipher| cipher.as_str().to_owned()).collect(),
        ..version_params(protocol_version(min), protocol_version(max))
    })
}

#[cfg(test)]
mod tests;
