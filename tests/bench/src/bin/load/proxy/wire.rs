//! Between Envoy's messages and those of the model of Envoy.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use envoy_model::{Content, Request, Response, Type};
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource};
use envoy_types::pb::google::rpc::Status;
use prost::Message;

use crate::proxy::{CLUSTER, ENDPOINT, LISTENER, SECRET};

const TYPES: [(&str, Type); 4] =
    [(CLUSTER, Type::Cluster), (ENDPOINT, Type::Endpoint), (LISTENER, Type::Listener), (SECRET, Type::Secret)];

/// The type with this URL; `None` when the model does not ask for it.
pub(crate) fn type_of(url: &str) -> Option<Type> {
    TYPES.into_iter().find(|(known, _)| *known == url).map(|(_, ty)| ty)
}

/// The version behind its text, which is a hash.
pub(crate) fn version(text: &str) -> u64 {
    u64::from_str_radix(text, 16).unwrap_or_default()
}

/// A request on the wire.
pub(crate) fn request(request: Request) -> DeltaDiscoveryRequest {
    let names = |names: Vec<Arc<str>>| names.iter().map(|name| name.to_string()).collect();
    let versions = request.initial_versions.into_iter();
    let ty = TYPES.into_iter().find(|(_, ty)| *ty == request.ty);
    DeltaDiscoveryRequest {
        type_url: ty.map_or_else(String::new, |(url, _)| url.to_owned()),
        resource_names_subscribe: names(request.subscribe),
        resource_names_unsubscribe: names(request.unsubscribe),
        initial_resource_versions: versions.map(|(name, v)| (name.to_string(), format!("{v:016x}"))).collect(),
        response_nonce: request.nonce.unwrap_or_default(),
        error_detail: request.error.map(|message| Status { code: 13, message, ..Status::default() }),
        ..DeltaDiscoveryRequest::default()
    }
}

/// The only part of a listener that is decoded.
#[derive(Clone, PartialEq, Message)]
struct ListenerAddress {
    #[prost(bytes = "vec", tag = "2")]
    address: Vec<u8>,
}

/// What resources mean to a proxy, by their names: decoding all of them would cost more than the control plane
/// that is measured.
#[derive(Debug)]
pub(crate) struct Contents {
    plain: Arc<Content>,
    /// A cluster of a destination.
    outbound: Arc<Content>,
    secrets: Vec<Arc<str>>,
}

impl Contents {
    /// Of a proxy whose listeners and clusters name these secrets.
    pub(crate) fn new(secrets: &[String]) -> Self {
        let secrets: Vec<Arc<str>> = secrets.iter().map(|name| name.as_str().into()).collect();
        let outbound = Content { needs_endpoints: true, secrets: secrets.clone(), ..Content::default() };
        Self { plain: Arc::default(), outbound: Arc::new(outbound), secrets }
    }

    /// The response as the model reads it; `None` when it is of a type that was not asked for.
    pub(crate) fn response(&self, response: &DeltaDiscoveryResponse) -> Option<Response> {
        let ty = type_of(&response.type_url)?;
        let resource = |r: &Resource| envoy_model::XdsResource {
            name: r.name.as_str().into(),
            version: version(&r.version),
            content: self.content(ty, r),
        };
        Some(Response {
            ty,
            nonce: response.nonce.clone(),
            resources: response.resources.iter().map(resource).collect(),
            removed: response.removed_resources.iter().map(|name| name.as_str().into()).collect(),
        })
    }

    fn content(&self, ty: Type, resource: &Resource) -> Arc<Content> {
        match ty {
            // Clusters of destinations, and only they, are named by an identifier and take endpoints.
            Type::Cluster if resource.name.starts_with("kri_") => Arc::clone(&self.outbound),
            Type::Listener => {
                let body = resource.resource.as_ref().map(|any| any.value.as_slice()).unwrap_or_default();
                let address = ListenerAddress::decode(body).ok().map(|listener| {
                    let mut hasher = DefaultHasher::new();
                    listener.address.hash(&mut hasher);
                    hasher.finish()
                });
                Arc::new(Content { address, secrets: self.secrets.clone(), ..Content::default() })
            }
            Type::Cluster | Type::Endpoint | Type::Secret => Arc::clone(&self.plain),
        }
    }
}
