//! The dynamic configuration that kuma-dp reads from its own Envoy. One listener on a Unix socket serves
//! documents as direct responses, with their hash as ETag.

use sha2::{Digest, Sha256};

use super::envoy_builders::{added_header, http_connection_manager};
use super::internal_addresses::InternalAddresses;
use crate::envoy::core::{DataSource, data_source::Specifier};
use crate::envoy::listener::Listener;
use crate::envoy::matcher::{StringMatcher, string_matcher::MatchPattern};
use crate::envoy::route::header_matcher::HeaderMatchSpecifier;
use crate::envoy::route::route::Action;
use crate::envoy::route::route_match::PathSpecifier;
use crate::envoy::route::{DirectResponseAction, HeaderMatcher, Route, RouteConfiguration, RouteMatch, VirtualHost};
use crate::envoy::{UInt32Value, pipe};
use crate::names::DYNAMIC_CONFIG;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ListenerResource, NetworkFilter, Origin, ResourceSet};

/// Name of the socket in the working directory of the proxy.
const SOCKET: &str = "kuma-mesh-metric-config.sock";

/// The location of the listener.
#[derive(Clone, Copy, Debug)]
pub struct ListenerLocation<'a> {
    /// Working directory of the proxy; may be empty.
    pub work_dir: &'a str,
    /// Whether the proxy has IPv6.
    pub ipv6: bool,
}

/// A document with its running hash. Documents with the same start clone it, so that the start is hashed once.
#[derive(Clone, Debug, Default)]
pub struct HashedDocument {
    text: String,
    hash: Sha256,
    /// How many bytes its placeholders may add.
    pub(crate) spare_len: usize,
}

impl HashedDocument {
    /// This document followed by `end`.
    #[must_use]
    pub fn with(&self, end: &str) -> Self {
        Self { text: [&self.text, end].concat(), hash: self.hash.clone().chain_update(end), spare_len: self.spare_len }
    }
}

impl From<String> for HashedDocument {
    fn from(text: String) -> Self {
        Self { hash: Sha256::new_with_prefix(&text), text, spare_len: 0 }
    }
}

/// Serves `body` under `/<name>`. The listener is created if necessary.
pub fn add(set: &mut ResourceSet, place: ListenerLocation<'_>, name: &str, body: impl Into<HashedDocument>) {
    let body = body.into();
    if !set.listeners.contains_key(DYNAMIC_CONFIG) {
        set.add_listener(listener(place));
    }
    let Some(routes) = set.listeners.get_mut(DYNAMIC_CONFIG).and_then(|l| l.route_configs_mut().next()) else {
        return;
    };
    let len = u32::try_from(body.text.len() + body.spare_len).unwrap_or(u32::MAX);
    let longest = routes.max_direct_response_body_size_bytes.map_or(0, |max| max.value).max(len);
    routes.max_direct_response_body_size_bytes = Some(UInt32Value { value: longest });
    if let Some(host) = routes.virtual_hosts.first_mut() {
        host.routes.extend(routes_of(name, body));
    }
}

fn listener(place: ListenerLocation<'_>) -> ListenerResource {
    let path = if place.work_dir.is_empty() { SOCKET.to_owned() } else { format!("{}/{SOCKET}", place.work_dir) };
    let routes = RouteConfiguration {
        virtual_hosts: vec![VirtualHost {
            name: DYNAMIC_CONFIG.to_owned(),
            domains: vec!["*".to_owned()],
            ..Default::default()
        }],
        ..Default::default()
    };
    let internal = InternalAddresses::loopback().for_proxy(place.ipv6);
    let hcm = http_connection_manager(DYNAMIC_CONFIG, &internal, routes);
    let message = Listener {
        name: DYNAMIC_CONFIG.to_owned(),
        stat_prefix: DYNAMIC_CONFIG.to_owned(),
        address: Some(pipe(&path)),
        ..Default::default()
    };
    let chain = Chain::from_filters(vec![NetworkFilter::Hcm(Box::new(hcm))]);
    ListenerResource::new(Origin::DynamicConfig, Protocol::Http, message, vec![chain])
}

/// Routes that return "304 Not Modified" if the client has the current document, and otherwise the
/// document.
fn routes_of(name: &str, body: HashedDocument) -> [Route; 2] {
    let etag: String = body
        .hash
        .finalize()
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 0xf])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect();
    let path = || RouteMatch { path_specifier: Some(PathSpecifier::Path(format!("/{name}"))), ..Default::default() };
    let seen = HeaderMatcher {
        name: "If-None-Match".to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(etag.clone())),
            ..Default::default()
        })),
        ..Default::default()
    };
    let respond = |status, body: Option<String>| {
        Action::DirectResponse(DirectResponseAction {
            status,
            body: body.map(|text| DataSource { specifier: Some(Specifier::InlineString(text)), ..Default::default() }),
            ..Default::default()
        })
    };
    [
        Route {
            name: format!("{DYNAMIC_CONFIG}_{name}_not_modified"),
            r#match: Some(RouteMatch { headers: vec![seen], ..path() }),
            action: Some(respond(304, None)),
            ..Default::default()
        },
        Route {
            name: format!("{DYNAMIC_CONFIG}_{name}"),
            r#match: Some(path()),
            action: Some(respond(200, Some(body.text))),
            response_headers_to_add: vec![added_header("Etag", &etag)],
            ..Default::default()
        },
    ]
}
