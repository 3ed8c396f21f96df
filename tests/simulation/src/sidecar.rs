//! The configuration that a proxy has received, and the part of it that is in use.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use envoy_model::{Envoy, Request, Response, Type, XdsResource};
use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryResponse;

use crate::resources::{Chain, Decoded, LastFilter, Listener, Part, Route};
use crate::tls::{Certificate, HandshakeError, TlsContext, Trust};

/// The model of Envoy decides which version of each resource is in use.
#[derive(Debug)]
pub(crate) struct Sidecar {
    pub(crate) envoy: Envoy,
    /// All versions that have arrived, by type, version and name.
    received: BTreeMap<(Type, u64), BTreeMap<Arc<str>, Decoded>>,
    /// The versions of a cluster and of its last endpoints, if these were removed. Envoy keeps the hosts of a warm cluster then.
    kept_endpoints: BTreeMap<String, (u64, u64)>,
}

impl Sidecar {
    pub(crate) fn new() -> Self {
        Self {
            envoy: Envoy::new().with_runtime(xds::names::GRANTS),
            received: BTreeMap::new(),
            kept_endpoints: BTreeMap::new(),
        }
    }

    /// Applies a response, and returns the requests that follow from it.
    pub(crate) fn receive(&mut self, response: DeltaDiscoveryResponse) -> Result<Vec<Request>> {
        let ty = Type::from_url(&response.type_url).context("a response has an unknown type")?;
        let mut resources = Vec::new();
        for resource in response.resources {
            let name = Arc::<str>::from(resource.name);
            let version = u64::from_str_radix(&resource.version, 16).context("a version is no hash")?;
            let decoded = Decoded::decode(ty, &resource.resource.unwrap_or_default().value)?;
            resources.push(XdsResource { name: Arc::clone(&name), version, content: Arc::new(decoded.to_content()) });
            self.received.entry((ty, version)).or_default().insert(name, decoded);
        }
        for name in response.removed_resources.iter().filter(|_| ty == Type::Endpoint) {
            let [cluster, endpoints] = [Type::Cluster, Type::Endpoint].map(|ty| self.envoy.version_in_use(ty, name));
            self.kept_endpoints.extend(cluster.zip(endpoints).map(|versions| (name.clone(), versions)));
        }
        let removed = response.removed_resources.into_iter().map(Arc::from).collect();
        let requests = self.envoy.receive(&Response { ty, nonce: response.nonce, resources, removed });
        if let Some(error) = requests.iter().find_map(|request| request.error.as_ref()) {
            bail!("Envoy would reject a response: {error}");
        }
        Ok(requests)
    }

    fn find(&self, ty: Type, name: &str) -> Option<&Decoded> {
        self.received.get(&(ty, self.envoy.version_in_use(ty, name)?))?.get(name)
    }

    fn list_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.envoy.list_active_listeners().filter_map(|name| match self.find(Type::Listener, name)? {
            Decoded::Listener(listener) => Some(listener),
            _ => None,
        })
    }

    pub(crate) fn find_listener(&self, address: SocketAddr) -> Option<&Listener> {
        self.list_listeners().find(|listener| listener.address == Some(address))
    }

    pub(crate) fn find_last_filter<'a>(&'a self, chain: &'a Chain) -> Option<&'a LastFilter> {
        match chain.last_filter.as_ref()? {
            Part::Inline(filter) => Some(filter),
            Part::Named(name) => match self.find(Type::Filter, name)? {
                Decoded::Filter(filter) => Some(filter),
                _ => None,
            },
        }
    }

    pub(crate) fn find_route<'a>(&'a self, filter: &'a LastFilter, path: &str) -> Option<&'a Route> {
        let routes = match &filter.routes {
            Part::Inline(routes) => routes,
            Part::Named(name) => match self.find(Type::Route, name)? {
                Decoded::Routes(routes) => routes,
                _ => return None,
            },
        };
        routes.iter().find(|route| route.matches(path))
    }

    /// The TLS context and the endpoints of a cluster.
    pub(crate) fn find_cluster(&self, name: &str) -> Option<(Option<&TlsContext>, &[SocketAddr])> {
        let in_use = self.envoy.version_in_use(Type::Cluster, name);
        let kept = self.kept_endpoints.get(name).filter(|(cluster, _)| Some(*cluster) == in_use);
        let find_kept = || self.received.get(&(Type::Endpoint, kept?.1))?.get(name);
        match (self.find(Type::Cluster, name)?, self.find(Type::Endpoint, name).or_else(find_kept)?) {
            (Decoded::Cluster { tls, .. }, Decoded::Endpoints(endpoints)) => Some((tls.as_ref(), endpoints)),
            _ => None,
        }
    }

    pub(crate) fn find_secrets(&self, context: &TlsContext) -> Result<(&Certificate, &Trust), HandshakeError> {
        match (self.find(Type::Secret, &context.certificate), self.find(Type::Secret, &context.trust)) {
            (Some(Decoded::Certificate(certificate)), Some(Decoded::Trust(trust))) => Ok((certificate, trust)),
            _ => Err(HandshakeError::MissingSecret),
        }
    }

    /// The CAs of all its secrets, in DER.
    pub(crate) fn list_trusted_cas(&self) -> impl Iterator<Item = Vec<u8>> {
        self.envoy.wanted(Type::Secret).iter().flat_map(|name| match self.find(Type::Secret, name) {
            Some(Decoded::Trust(trust)) => trust.list_cas(),
            _ => Vec::new(),
        })
    }
}
