//! Splits one filter chain.

use prost::{Message, Name};

use super::identities::AcceptedIdentities;
use super::{http, rate_limits, renewal, request_checks, revocation};
use crate::bootstrap::ProxyMetadata;
use crate::encode::encode;
use crate::envoy::core::ExtensionConfigSource;
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::listener::filter::ConfigType;
use crate::envoy::listener::{Filter, FilterChain};
use crate::envoy::network::local_ratelimit::v3::LocalRateLimit;
use crate::envoy::network::rbac::v3::Rbac;
use crate::envoy::network::set_filter_state::v3::Config as SetFilterState;
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::{Any, Struct, is_packed, pack, required_ads_source};
use crate::generators::envoy_builders::name_extension;
use crate::names::{ACCEPTED_IDENTITIES, part_of};
use crate::proxy_config::{ChainGrants, ContentHash, EncodedResource, ResourceType};
use crate::resource_set::{CallerRules, Chain, NetworkFilter, Origin, route_config_mut};

/// Marks a chain with the content of its listener.
pub(super) const MARK_LISTENER: &str = "listener.";
/// Marks a chain with the denials that no runtime key can express.
pub(super) const MARK_DENIALS: &str = "denials.";

/// Makes Envoy drain the chain when `content` changes.
pub(super) fn mark(chain: &mut FilterChain, kind: &str, content: &[u8]) {
    let key = format!("{kind}{}", ContentHash::from_content(content));
    chain.metadata.get_or_insert_default().filter_metadata.insert(key, Struct::default());
}

/// The resources of one chain.
pub(super) struct ChainSplit<'a> {
    listener: &'a str,
    origin: Origin,
    /// `None` unless permissions apply to this chain.
    callers: Option<&'a CallerRules>,
    /// Starts the names of the resources. It stays while the chain takes the same connections, so that a draining version of the
    /// chain gets changes too, and never those of another chain.
    name: String,
    pub(super) encoded: Vec<EncodedResource>,
    pub(super) identities: Option<AcceptedIdentities>,
    pub(super) grants: Option<ChainGrants>,
    pub(super) has_moved_http: bool,
}

impl<'a> ChainSplit<'a> {
    /// `has_one_tls_chain` says whether exactly one chain of the listener terminates TLS.
    pub(super) fn new(
        listener: &'a str,
        origin: Origin,
        chain: &Chain,
        callers: Option<&'a CallerRules>,
        has_one_tls_chain: bool,
    ) -> Self {
        let callers = callers.filter(|_| chain.terminates_tls() && count_rbac_filters(chain) == 1);
        // The mTLS chain of an HTTP port has one name in both TLS modes. So permissions also reach a proxy that has rejected a new mode.
        let is_http = chain.filters.iter().any(|filter| matches!(filter, NetworkFilter::Hcm(_)));
        let ignores_match = origin == Origin::Inbound && is_http && callers.is_some() && has_one_tls_chain;
        let matched = chain.chain.filter_chain_match.as_ref().filter(|_| !ignores_match);
        let mut identity = matched.map(Message::encode_to_vec).unwrap_or_default();
        identity.extend(chain.chain.name.bytes());
        identity.extend(chain.terminates_tls().then_some(u8::from(callers.is_some())));
        let name = if identity.is_empty() {
            listener.to_owned()
        } else {
            part_of(listener, ContentHash::from_content(&identity))
        };
        Self {
            listener,
            origin,
            callers,
            name,
            encoded: Vec::new(),
            identities: None,
            grants: None,
            has_moved_http: false,
        }
    }

    /// Returns what stays in the listener.
    pub(super) fn split(&mut self, mut whole: Chain, proxy: &ProxyMetadata) -> FilterChain {
        let is_http = whole.hcm_mut().is_some();
        if !is_http && whole.tcp_proxy_mut().is_none() {
            return whole.pack();
        }
        let Chain { mut chain, filters } = whole;
        if let Some(rules) = self.callers {
            let (grants, denials) = revocation::collect_grants(self.listener, &self.name, &chain, is_http, rules);
            if !denials.is_empty() {
                mark(&mut chain, MARK_DENIALS, denials.as_bytes());
            }
            chain.filters.push(self.move_filter("revocation", pack(&revocation::build_filter(&grants)), None));
            self.identities = AcceptedIdentities::take(&mut chain, part_of(&self.name, ACCEPTED_IDENTITIES));
            self.grants = Some(grants);
        }
        let mut slots = 0..self.count_slots();
        let mut handshake = self.identities.as_ref().map(|accepted| accepted.hash).unwrap_or_default();
        for filter in filters {
            if !matches!(filter, NetworkFilter::Other(_)) {
                chain.filters.extend(slots.by_ref().map(|slot| self.fill_slot(slot, pack(&SetFilterState::default()))));
            }
            chain.filters.push(match filter {
                NetworkFilter::Hcm(hcm) => self.move_http(hcm, handshake, proxy),
                NetworkFilter::TcpProxy(tcp) => self.move_filter("tcp", pack::<TcpProxy>(&tcp), None),
                NetworkFilter::Other(filter) => match config_of(&filter) {
                    Some(config) if self.callers.is_some() && is_packed::<Rbac>(config) => {
                        self.move_filter("permissions", config.clone(), None)
                    }
                    Some(config) if is_optional(config) && !slots.is_empty() => {
                        handshake = handshake.mix(ContentHash::from_content(&config.value));
                        self.fill_slot(slots.next().unwrap_or_default(), config.clone())
                    }
                    Some(_) | None => filter,
                },
            });
        }
        chain
    }

    /// The number of positions for the filters that policies add and remove: a connection rate limit, and the filter that
    /// records the caller for routes. An unused position has a filter that does nothing.
    fn count_slots(&self) -> u8 {
        match self.origin {
            Origin::Inbound | Origin::Egress => 2,
            Origin::Ingress | Origin::Gateway => 1,
            _ => 0,
        }
    }

    fn fill_slot(&mut self, slot: u8, config: Any) -> Filter {
        let type_urls = vec![LocalRateLimit::full_name(), SetFilterState::full_name()];
        self.discover(&format!("filter{slot}"), config, ExtensionConfigSource { type_urls, ..Default::default() })
    }

    /// `handshake` is a hash of what applies only when a connection is opened: accepted identities, and optional filters.
    fn move_http(
        &mut self,
        mut hcm: Box<HttpConnectionManager>,
        handshake: ContentHash,
        proxy: &ProxyMetadata,
    ) -> Filter {
        // The chains for the certificates of a gateway's listener share its routes.
        let shared = route_config_mut(&mut hcm).filter(|_| self.origin == Origin::Gateway);
        let name = shared.map_or(&self.name, |routes| &routes.name).clone();
        let Some(mut routes) = http::take_routes(&mut hcm, &name) else { return NetworkFilter::Hcm(hcm).pack() };
        if self.callers.is_some() {
            http::move_permissions(&mut hcm, &mut routes);
        }
        if self.origin == Origin::Inbound {
            request_checks::move_to_routes(&mut hcm, &mut routes, proxy);
        }
        // The other listeners get a chain for each destination. See `MARK_LISTENER`: a new one would drain all others.
        self.has_moved_http = matches!(self.origin, Origin::Inbound | Origin::Outbound)
            && http::is_replaceable(&hcm, self.callers.is_some());
        let filter = if self.has_moved_http {
            http::limit_connection_age(&mut hcm);
            if self.origin == Origin::Inbound {
                rate_limits::move_to_filters(&mut hcm, &mut routes);
                renewal::renew_outdated_connections(&mut hcm, &mut routes, handshake);
            } else {
                renewal::add_hook(&mut hcm);
            }
            self.move_filter(&http::name_role(&hcm), pack(&*hcm), Some(pack(&http::build_fallback(&hcm))))
        } else {
            NetworkFilter::Hcm(hcm).pack()
        };
        self.encoded.push(encode(ResourceType::Route, &name, &routes));
        filter
    }

    /// Envoy closes new connections while it has neither a filter nor its default.
    fn move_filter(&mut self, role: &str, config: Any, default_config: Option<Any>) -> Filter {
        let type_urls = config.type_url.rsplit('/').take(1).map(str::to_owned).collect();
        self.discover(role, config, ExtensionConfigSource { type_urls, default_config, ..Default::default() })
    }

    fn discover(&mut self, role: &str, config: Any, source: ExtensionConfigSource) -> Filter {
        let resource = name_extension(&part_of(&self.name, role), config);
        self.encoded.push(encode(ResourceType::ExtensionConfig, &resource.name, &resource));
        let source = ExtensionConfigSource { config_source: Some(required_ads_source()), ..source };
        Filter { name: resource.name, config_type: Some(ConfigType::ConfigDiscovery(source)) }
    }
}

/// If a patch has added or removed one, the permissions alone no longer say who may call. All of them then stay in the listener.
fn count_rbac_filters(chain: &Chain) -> usize {
    let count = |filter: &NetworkFilter| match filter {
        NetworkFilter::Hcm(hcm) => hcm.http_filters.iter().filter(|filter| http::is_rbac(filter)).count(),
        NetworkFilter::Other(filter) => config_of(filter).is_some_and(is_packed::<Rbac>).into(),
        NetworkFilter::TcpProxy(_) => 0,
    };
    chain.filters.iter().map(count).sum()
}

fn is_optional(config: &Any) -> bool {
    is_packed::<LocalRateLimit>(config) || is_packed::<SetFilterState>(config)
}

fn config_of(filter: &Filter) -> Option<&Any> {
    if let Some(ConfigType::TypedConfig(config)) = &filter.config_type { Some(config) } else { None }
}
