//! The model of Envoy, with encoded messages.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use envoy_model::{Content, Envoy, RefusalReason, Request, Response, Type, XdsResource};
use envoy_types::pb::google::protobuf::StringValue;
use memchr::memmem;
use prost::Message;

use super::control_plane::{LAYER, PASSTHROUGH, SERVICES, TYPES, address_of, name_service, parse_type};
use crate::messages::read_content;
use crate::messages::{DiscoveryRequest, DiscoveryResponse, ResourceId};

pub(super) struct EncodedEnvoy {
    pub(super) model: Envoy,
    pub(super) rejects_passthrough: bool,
    passthrough: Bytes,
}

impl Default for EncodedEnvoy {
    fn default() -> Self {
        Self { model: Envoy::new().with_runtime(LAYER), rejects_passthrough: false, passthrough: Bytes::new() }
    }
}

impl EncodedEnvoy {
    pub(super) fn connect(&mut self) -> Vec<Bytes> {
        self.model.connect().into_iter().map(encode_request).collect()
    }

    pub(super) fn receive(&mut self, encoded: Bytes) -> Vec<Bytes> {
        let response = DiscoveryResponse::decode(encoded).unwrap();
        let ty = parse_type(&response.type_url);
        let resources = response.resources.iter().map(|resource| self.read_resource(ty, resource)).collect();
        let removed = response.removed.into_iter().map(Arc::from).collect();
        let requests = self.model.receive(&Response { ty, nonce: response.nonce, resources, removed });
        requests.into_iter().map(encode_request).collect()
    }

    fn read_resource(&mut self, ty: Type, resource: &Bytes) -> XdsResource {
        let ResourceId { name, version } = ResourceId::read(resource);
        let mut content = Content { needs_endpoints: ty == Type::Cluster, ..Content::default() };
        let mut version = version.parse().unwrap();
        if name == PASSTHROUGH && self.rejects_passthrough {
            content.fault = Some(RefusalReason::Unusable);
            // The model takes a listener with the same version for unchanged.
            version += 1;
        } else if name == PASSTHROUGH {
            self.passthrough = resource.clone();
        } else if ty == Type::Listener {
            content.parts = vec![(Type::Filter, format!("{name}/http").into()), (Type::Route, name.as_str().into())];
        } else if ty == Type::Route {
            content.clusters = vec![read_content::<StringValue>(resource).unwrap().value.into()];
        }
        XdsResource { name: name.into(), version, content: Arc::new(content) }
    }

    /// Whether a listener is active at this address, and has all that its calls need.
    pub(super) fn serves(&self, address: SocketAddr) -> bool {
        let name = name_service((0..SERVICES).find(|service| address_of(*service) == address).unwrap());
        self.model.version(Type::Listener, &name).is_some()
            && self.model.version(Type::Route, &name).is_some()
            && self.model.version(Type::Filter, &format!("{name}/http")).is_some()
            && !self.model.dead_ends().iter().any(|(listener, _)| **listener == name)
    }

    pub(super) fn holds(&self, address: SocketAddr) -> bool {
        memmem::find(&self.passthrough, address.ip().to_string().as_bytes()).is_some()
    }

    pub(super) fn list_resources(&self) -> impl Iterator<Item = (Type, Arc<str>, u64)> {
        TYPES
            .into_iter()
            .flat_map(|(ty, _)| self.model.has(ty).into_iter().map(move |(name, version)| (ty, name, version)))
    }
}

fn encode_request(request: Request) -> Bytes {
    let list = |names: Vec<Arc<str>>| names.iter().map(ToString::to_string).collect();
    let versions = request.initial_versions.iter().map(|(name, version)| (name.to_string(), version.to_string()));
    let encoded = DiscoveryRequest {
        node: None,
        type_url: TYPES.iter().find(|(ty, _)| *ty == request.ty).unwrap().1.to_owned(),
        initial_versions: versions.collect(),
        subscribe: list(request.subscribe),
        unsubscribe: list(request.unsubscribe),
        nonce: request.nonce.unwrap_or_default(),
        error: request.error.map(|_| Vec::new()),
    };
    encoded.encode_to_vec().into()
}
