//! Closes a TCP port that a policy for tokens or authorization services names. Neither can be checked there.
//!
//! A policy without a `sectionName` leaves TCP ports open, because it often selects databases beside HTTP services. Its author
//! has to accept that with `skipTcpPorts`.

use super::Edit;
use crate::names;
use crate::resource_set::Chain;

/// Envoy closes each connection of a filter chain without filters.
pub(super) fn close_named_tcp_ports(edit: &mut Edit<'_>) {
    for inbound in edit.proxy.inbounds.iter().filter(|inbound| !inbound.protocol.is_http()) {
        let rules = edit.rules.inbound(&inbound.address, inbound.port.into());
        if rules.is_some_and(|rules| rules.find_naming_port().is_some())
            && let Some(listener) = edit.set.listeners.get_mut(&names::inbound(&inbound.section))
        {
            listener.chains = vec![Chain::default()];
        }
    }
}
