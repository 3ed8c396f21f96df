//! Keeps inbound connections away from the listeners for direct access.
//!
//! Envoy chooses a listener by the original destination alone. If a peer names a second address of this machine, the listener
//! for it would take inbound connections for that address, and then its own, without end.

use envoy_types::pb::envoy::extensions::filters::listener::set_filter_state::v3::Config;
use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::FilterStateInput;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::envoy::listener::{ListenerFilter, listener_filter};
use crate::envoy::pack;
use crate::generators::envoy_builders::filter_state_value;
use crate::generators::envoy_builders::predicate::{choose_chain, extension, single};
use crate::resource_set::{ListenerResource, Origin, ResourceSet};

/// Key in the filter state of a connection.
const REDIRECT_PORT: &str = "kuma.redirect_port";
const CHAIN: &str = "outbound";

/// Has the listeners serve only connections that were redirected to `port`. Those whose chains a patch has changed stay as
/// they are. A network filter would be too late: Envoy connects before the first data arrives.
pub(crate) fn serve_only_outbound(port: u16, set: &mut ResourceSet) {
    let listeners = set.listeners.values_mut().filter(|listener| listener.origin == Origin::DirectAccess);
    for ListenerResource { listener, chains, .. } in listeners {
        if let ([only], None) = (&mut chains[..], &listener.filter_chain_matcher) {
            CHAIN.clone_into(&mut only.chain.name);
            listener.listener_filters.push(note_redirect_port());
            listener.filter_chain_matcher = Some(chain_for_port(port));
        }
    }
}

/// A matcher cannot read the port at which a connection arrived, but it can read the filter state.
fn note_redirect_port() -> ListenerFilter {
    let port = filter_state_value(REDIRECT_PORT, "envoy.string", "%DOWNSTREAM_DIRECT_LOCAL_PORT%");
    ListenerFilter {
        name: "envoy.filters.listener.set_filter_state".to_owned(),
        config_type: Some(listener_filter::ConfigType::TypedConfig(pack(&Config { on_accept: vec![port] }))),
        ..Default::default()
    }
}

/// Connections at other ports get no chain, and are closed.
fn chain_for_port(port: u16) -> Matcher {
    let noted = extension("port", &FilterStateInput { key: REDIRECT_PORT.to_owned(), ..Default::default() });
    choose_chain([(single(noted, MatchPattern::Exact(port.to_string())), CHAIN)])
}
