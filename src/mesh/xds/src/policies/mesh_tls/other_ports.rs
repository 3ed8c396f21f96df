//! The ports of a Pod that have no inbound, because no Service lists them. Policies for the whole Dataplane apply to them.

use std::collections::BTreeSet;

use super::{matching, wait_for_first_bytes};
use crate::envoy::listener::ListenerFilter;
use crate::generators::envoy_builders::{is_any_port, original_dst, tcp_proxy, tls_inspector};
use crate::generators::tls::{MESH_ALPN, TlsIdentity};
use crate::generators::transparent_proxy::{IpFamily, inbound_listener};
use crate::policies::Edit;
use crate::policies::instance_addresses::tunnel;
use crate::resource_set::{Chain, NetworkFilter};

/// Makes the inbound passthrough accept calls to the address of the Pod. `strict_ports` are those of strict inbounds.
pub(super) fn protect(edit: &mut Edit<'_>, identity: &TlsIdentity, strict_ports: &BTreeSet<u16>) {
    let Some(inputs) = edit.proxy.passthrough else { return };
    let is_permissive = edit.rules.are_other_ports_permissive(!strict_ports.is_empty());
    let inbound_ports: Vec<_> = inputs.strict_inbound_ports.iter().flatten().copied().collect();
    for family in [IpFamily::V4, IpFamily::V6] {
        let mut passthrough = inbound_listener(family, inputs, strict_ports);
        let name = passthrough.name().to_owned();
        if !edit.set.listeners.contains_key(&name) {
            continue;
        }
        // The connections of inbounds pass these filters too, and must not wait twice.
        let inspector = ListenerFilter { filter_disabled: is_any_port(&inbound_ports), ..tls_inspector() };
        passthrough.listener.listener_filters = vec![original_dst(), inspector];
        passthrough.chains.push(tunnel::server_chain(family.version(), identity, edit.proxy.upstream_tls));
        if is_permissive {
            wait_for_first_bytes(&mut passthrough);
            let open = Chain::from_filters(vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, &name)))]);
            // A call to a service that arrives before its inbound is closed, so that the caller tries again.
            passthrough.chains.extend([open, matching(Chain::from_filters(Vec::new()), "", &[MESH_ALPN])]);
        }
        edit.set.add_listener(passthrough);
    }
}
