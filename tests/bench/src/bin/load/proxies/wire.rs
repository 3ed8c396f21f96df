//! Converts xDS responses for the model of Envoy. Resources are neither copied nor fully decoded.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use bytes::Bytes;
use envoy_model::{Content, Response, Type, XdsResource};
use prost::Message;

use crate::mesh::check::INBOUND;
use crate::mesh::{Mesh, SYSTEM_NAMESPACE, service_of};

/// A response, and the bytes of each of its resources.
pub(super) struct Received {
    pub(super) response: Response,
    bodies: Vec<Bytes>,
    /// The services whose endpoints it has, and whether they are complete.
    pub(super) services: Vec<(usize, bool)>,
}

/// Decodes the responses of all proxies of a worker, which share names and contents.
pub(super) struct Decoder {
    mesh: Mesh,
    /// The version of each resource that was seen last, by type and name.
    latest: Mutex<[HashMap<Arc<str>, Decoded>; Type::ALL.len()]>,
    plain: Arc<Content>,
    /// A cluster of a service.
    outbound: Arc<Content>,
}

#[derive(Clone)]
struct Decoded {
    resource: XdsResource,
    /// See [`Received::services`].
    service: Option<(usize, bool)>,
}

impl Received {
    /// Names and bytes.
    pub(super) fn resources(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.response.resources.iter().zip(&self.bodies).map(|(resource, body)| (&*resource.name, &**body))
    }
}

impl Decoder {
    pub(super) fn new(mesh: Mesh) -> Self {
        let namespace = if mesh.namespaces > 0 { SYSTEM_NAMESPACE } else { "" };
        let secrets =
            vec!["system_trust_bundle".into(), format!("kri_mid_default_default_{namespace}_identity_").into()];
        let outbound = Content { needs_endpoints: true, secrets, ..Content::default() };
        Self { mesh, latest: Mutex::default(), plain: Arc::default(), outbound: Arc::new(outbound) }
    }

    pub(super) fn decode(&self, message: Bytes) -> Result<Received> {
        let ResponseFields { resources, type_url, nonce, removed } = ResponseFields::decode(message)?;
        let ty = Type::from_url(str::from_utf8(&type_url)?).context("a response has an unknown type")?;
        let removed = removed.into_iter().map(Arc::from).collect();
        let mut response = Response { ty, nonce, resources: Vec::with_capacity(resources.len()), removed };
        let mut bodies = Vec::with_capacity(resources.len());
        let mut services = Vec::new();
        let latest = &mut self.latest.lock().unwrap_or_else(PoisonError::into_inner)[ty as usize];
        for resource in resources {
            let name = str::from_utf8(&resource.name)?;
            let body = resource.any.unwrap_or_default().bytes;
            let version =
                u64::from_str_radix(str::from_utf8(&resource.version)?, 16).context("a version is no hash")?;
            let decoded = match latest.get(name) {
                Some(known) if known.resource.version == version => known.clone(),
                known => {
                    let service = service_of(name).filter(|_| ty == Type::Endpoint);
                    let service = service.map(|service| (service, self.mesh.has_all_instances(service, &body)));
                    let content = self.content(ty, name, &body)?;
                    let name = known.map_or_else(|| name.into(), |known| Arc::clone(&known.resource.name));
                    let decoded =
                        Decoded { resource: XdsResource { name: Arc::clone(&name), version, content }, service };
                    latest.insert(name, decoded.clone());
                    decoded
                }
            };
            response.resources.push(decoded.resource);
            services.extend(decoded.service);
            bodies.push(body);
        }
        Ok(Received { response, bodies, services })
    }

    fn content(&self, ty: Type, name: &str, body: &Bytes) -> Result<Arc<Content>> {
        Ok(match ty {
            Type::Cluster if ClusterFields::decode(&**body)?.eds_config.is_some() => Arc::clone(&self.outbound),
            Type::Listener => Arc::new(self.listener(name, &ListenerFields::decode(body.clone())?)),
            _ => Arc::clone(&self.plain),
        })
    }

    /// The names of accepted identities follow from those of filters.
    fn listener(&self, name: &str, fields: &ListenerFields) -> Content {
        let mut address = DefaultHasher::new();
        address.write(&fields.address);
        let mut secrets = if name == INBOUND { self.outbound.secrets.clone() } else { Vec::new() };
        let mut parts = Vec::new();
        for filter in fields
            .chains
            .iter()
            .flat_map(|chain| &chain.filters)
            .chain(&fields.filters)
            .filter(|it| it.discovery.is_some())
        {
            parts.extend(envoy_model::list_parts(&filter.name));
            secrets.extend(filter.name.strip_suffix("/revocation").map(|chain| format!("{chain}/identities").into()));
        }
        Content { address: Some(address.finish()), secrets, parts, ..Content::default() }
    }
}

/// Of `DeltaDiscoveryResponse`.
#[derive(Message)]
struct ResponseFields {
    #[prost(message, repeated, tag = "2")]
    resources: Vec<ResourceFields>,
    #[prost(bytes = "bytes", tag = "4")]
    type_url: Bytes,
    #[prost(string, tag = "5")]
    nonce: String,
    #[prost(string, repeated, tag = "6")]
    removed: Vec<String>,
}

#[derive(Message)]
struct ResourceFields {
    #[prost(bytes = "bytes", tag = "1")]
    version: Bytes,
    #[prost(message, optional, tag = "2")]
    any: Option<AnyFields>,
    #[prost(bytes = "bytes", tag = "3")]
    name: Bytes,
}

#[derive(Message)]
struct AnyFields {
    #[prost(bytes = "bytes", tag = "2")]
    bytes: Bytes,
}

#[derive(Message)]
struct ClusterFields {
    #[prost(message, optional, tag = "3")]
    eds_config: Option<()>,
}

#[derive(Message)]
struct ListenerFields {
    #[prost(bytes = "bytes", tag = "2")]
    address: Bytes,
    #[prost(message, repeated, tag = "3")]
    chains: Vec<ChainFields>,
    #[prost(message, repeated, tag = "9")]
    filters: Vec<FilterFields>,
}

#[derive(Message)]
struct ChainFields {
    #[prost(message, repeated, tag = "3")]
    filters: Vec<FilterFields>,
}

#[derive(Message)]
struct FilterFields {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "bytes", optional, tag = "5")]
    discovery: Option<Bytes>,
}
