//! The authorization services that MeshExternalAuthorizations and the routes of gateways name, once they are resolved.

use model::Kri;
use model::kinds::mesh_external_authorization::{AuthorizationProtocol, ExternalAuthorizationConf};
use policy::InboundRule;
use policy::backend::Unresolved;

use crate::generators::authorization::name_local_cluster;

/// Where a proxy finds an authorization service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Authorizer {
    /// A port of a destination.
    Service(Kri),
    /// A port at `127.0.0.1`.
    Local(u16, AuthorizationProtocol),
}

impl Authorizer {
    pub(crate) fn name_cluster(&self) -> String {
        match self {
            Self::Service(port) => port.to_string(),
            Self::Local(port, protocol) => name_local_cluster(*port, protocol),
        }
    }
}

/// Why a proxy cannot ask an authorization service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum AuthorizerError {
    #[error("the rule is invalid")]
    Invalid,
    #[error("backendRef is not usable: {0}")]
    Unresolved(#[from] Unresolved),
    #[error("backendRef.port must be a port of the service")]
    NoPort,
    #[error("the port of the service must have the protocol {0}")]
    WrongProtocol(&'static str),
    #[error("the service has no instance that is ready")]
    NoInstance,
    #[error("no MeshTrafficPermission lets {0} call the service")]
    NotPermitted(String),
}

impl AuthorizerError {
    /// Whether `failOpen` of the rule applies. With HTTP, a proxy takes the 403 of a missing permission for a decision.
    pub fn lets_requests_pass(&self, rule: &InboundRule) -> bool {
        rule.conf.typed::<ExternalAuthorizationConf>().is_ok_and(|conf| {
            let is_grpc = conf.protocol == AuthorizationProtocol::Grpc;
            conf.fail_open == Some(true)
                && (*self == Self::NoInstance || is_grpc && matches!(self, Self::NotPermitted(_)))
        })
    }
}

/// A rule of a MeshExternalAuthorization that applies to an inbound.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AuthorizationCheck {
    /// The index of the rule among those of the inbound.
    pub rule: usize,
    /// With an error, all requests fail, also with `failOpen`.
    pub authorizer: Result<Authorizer, AuthorizerError>,
}
