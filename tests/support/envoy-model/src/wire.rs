//! The names and requests of the model as xDS has them.

use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use envoy_types::pb::google::rpc::Status;

use crate::message::{Request, Type};

impl Type {
    /// `None` for a type that Envoy does not ask for.
    pub fn from_url(url: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|ty| ty.url() == url)
    }

    fn url(self) -> &'static str {
        match self {
            Self::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            Self::Endpoint => "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            Self::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
            Self::Secret => "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
            Self::Filter => "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig",
            Self::Route => "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
            Self::Runtime => "type.googleapis.com/envoy.service.runtime.v3.Runtime",
        }
    }
}

/// The resources that a listener needs for a filter that is sent apart from it. The routes of an HTTP connection manager are
/// named like its filter chain.
pub fn list_parts(filter: &str) -> impl Iterator<Item = (Type, Arc<str>)> {
    let routes = filter.strip_suffix("/http").map(|chain| (Type::Route, chain.into()));
    [(Type::Filter, filter.into())].into_iter().chain(routes)
}

impl From<Request> for DeltaDiscoveryRequest {
    fn from(request: Request) -> Self {
        let names = |names: Vec<Arc<str>>| names.iter().map(|name| String::from(&**name)).collect();
        let versions = request.initial_versions.into_iter();
        Self {
            type_url: request.ty.url().to_owned(),
            resource_names_subscribe: names(request.subscribe),
            resource_names_unsubscribe: names(request.unsubscribe),
            initial_resource_versions: versions
                .map(|(name, version)| (name.to_string(), format!("{version:016x}")))
                .collect(),
            response_nonce: request.nonce.unwrap_or_default(),
            error_detail: request.error.map(|message| Status { message, ..Status::default() }),
            ..Self::default()
        }
    }
}
