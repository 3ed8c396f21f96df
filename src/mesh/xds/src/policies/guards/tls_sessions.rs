//! Turns off the resumption of TLS sessions, which has two risks:
//!
//! - Envoy does not check the certificate of a resumed session, so a client could connect after it has expired.
//! - Envoy sends the ticket of one endpoint, unencrypted, to the next endpoint of that cluster. A server chooses both the
//!   ticket and that address, and could so have Envoy write commands to any port. No option of Envoy prevents only that.
//!
//! `policies.resumeTls12Sessions` accepts these risks where TLS is limited to version 1.2. Sessions of TLS 1.3 are never
//! resumed: Envoy cannot limit their lifetime, and they save little, because each still needs a key exchange.

use prost::{Message, Name};

use crate::envoy::cluster::Cluster;
use crate::envoy::core::{TransportSocket, transport_socket};
use crate::envoy::tls::downstream_tls_context::SessionTicketKeysType;
use crate::envoy::tls::tls_parameters::TlsProtocol;
use crate::envoy::tls::{CommonTlsContext, DownstreamTlsContext, UpstreamTlsContext};
use crate::envoy::{UInt32Value, pack, seconds, unpack};
use crate::resource_set::{Origin, ResourceSet};

/// How long a session can be resumed, and so outlast a certificate. One full handshake in this time costs next to nothing.
const SESSION_LIFETIME_S: i64 = 10;

/// Restricts resumption in listeners and clusters, unless a patch has configured it.
pub(crate) fn restrict(resumes_tls12: bool, set: &mut ResourceSet) {
    let may_resume = |common: Option<&CommonTlsContext>| {
        let params = common.and_then(|common| common.tls_params.as_ref());
        resumes_tls12 && params.is_some_and(|params| params.tls_maximum_protocol_version() == TlsProtocol::TlSv12)
    };
    edit_contexts(server_sockets(set), |context: &mut DownstreamTlsContext| {
        if context.session_ticket_keys_type.is_some() {
            return;
        }
        context.disable_stateful_session_resumption = true;
        if may_resume(context.common_tls_context.as_ref()) {
            context.session_timeout.get_or_insert(seconds(SESSION_LIFETIME_S));
        } else {
            context.session_ticket_keys_type = Some(SessionTicketKeysType::DisableStatelessSessionResumption(true));
        }
    });
    edit_contexts(client_sockets(set), |context: &mut UpstreamTlsContext| {
        if !may_resume(context.common_tls_context.as_ref()) {
            context.max_session_keys.get_or_insert(UInt32Value { value: 0 });
        }
    });
}

fn server_sockets(set: &mut ResourceSet) -> impl Iterator<Item = &mut TransportSocket> {
    set.listeners
        .values_mut()
        .filter(|listener| {
            matches!(listener.origin, Origin::Inbound | Origin::Egress | Origin::Prometheus | Origin::Transparent)
        })
        .flat_map(|listener| &mut listener.chains)
        .flat_map(|chain| &mut chain.chain.transport_socket)
}

fn client_sockets(set: &mut ResourceSet) -> impl Iterator<Item = &mut TransportSocket> {
    let clusters = set.clusters.values_mut().filter(|cluster| cluster.origin != Origin::ProxyTemplateModifications);
    clusters.flat_map(|resource| {
        let Cluster { transport_socket: own, transport_socket_matches: matches, .. } = &mut resource.cluster;
        own.iter_mut().chain(matches.iter_mut().flat_map(|matched| &mut matched.transport_socket))
    })
}

fn edit_contexts<'a, T: Message + Name + Default>(
    sockets: impl Iterator<Item = &'a mut TransportSocket>,
    edit: impl Fn(&mut T),
) {
    for socket in sockets {
        if let Some(transport_socket::ConfigType::TypedConfig(config)) = &mut socket.config_type
            && let Some(mut context) = unpack::<T>(config)
        {
            edit(&mut context);
            *config = pack(&context);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envoy::listener::{FilterChain, Listener};
    use crate::generators::tls::{self, TlsIdentity};
    use crate::protocol::Protocol;
    use crate::resource_set::ListenerResource;

    #[test]
    fn no_tls_session_outlasts_the_certificate_of_its_client() {
        let socket = tls::transport_socket(&TlsIdentity::issued("all").downstream([], None));
        let chain = FilterChain { transport_socket: Some(socket), ..Default::default() };
        for origin in [Origin::Inbound, Origin::Egress] {
            let listener = Listener { filter_chains: vec![chain.clone()], ..Default::default() };
            let mut set = ResourceSet::new();
            set.listeners.insert("in".into(), ListenerResource::unpack(origin, None, Protocol::Tcp, listener));
            restrict(false, &mut set);
            let socket = set.listeners["in"].chains[0].chain.transport_socket.clone().unwrap();
            let Some(transport_socket::ConfigType::TypedConfig(config)) = socket.config_type else { panic!("no TLS") };
            let context = unpack::<DownstreamTlsContext>(&config).unwrap();
            let no_tickets = Some(SessionTicketKeysType::DisableStatelessSessionResumption(true));
            assert_eq!(
                (context.session_ticket_keys_type, context.disable_stateful_session_resumption),
                (no_tickets, true)
            );
        }
    }
}
