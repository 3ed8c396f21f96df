//! The objects of the Gateway API that are read.

use model::{Kind, registry};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use serde_with::skip_serializing_none;

use crate::objects::{ObjectMeta, or_default};

/// The API group of routes.
pub(super) const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
/// The API group of MeshServices.
pub(super) const KUMA_GROUP: &str = "kuma.io";

/// The kinds of routes that are translated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub enum GatewayRouteKind {
    /// An HTTPRoute.
    #[default]
    #[serde(rename = "HTTPRoute")]
    Http,
    /// A GRPCRoute.
    #[serde(rename = "GRPCRoute")]
    Grpc,
    /// A TLSRoute.
    #[serde(rename = "TLSRoute")]
    Tls,
    /// A TCPRoute.
    #[serde(rename = "TCPRoute")]
    Tcp,
}

impl GatewayRouteKind {
    pub const ALL: [Self; 4] = [Self::Http, Self::Grpc, Self::Tls, Self::Tcp];

    /// Whether it routes requests. The others route connections, and only those of Gateways.
    pub fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Grpc)
    }

    pub(super) fn policy_kind(self) -> Kind {
        if self.is_http() { registry::MESH_HTTP_ROUTE } else { registry::MESH_TCP_ROUTE }
    }

    /// The value of `kind`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Http => "HTTPRoute",
            Self::Grpc => "GRPCRoute",
            Self::Tls => "TLSRoute",
            Self::Tcp => "TCPRoute",
        }
    }

    /// The resource name in API paths.
    pub fn plural(self) -> &'static str {
        match self {
            Self::Http => "httproutes",
            Self::Grpc => "grpcroutes",
            Self::Tls => "tlsroutes",
            Self::Tcp => "tcproutes",
        }
    }
}

/// An HTTPRoute, or another route. A GRPCRoute differs in its matches, and the rules of the others have only backends.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HttpRouteView {
    /// Its kind. Custom resources have this field in lists too.
    pub kind: GatewayRouteKind,
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "or_default")]
    pub spec: HttpRouteSpec,
    /// What controllers say about it.
    #[serde(deserialize_with = "or_default")]
    pub status: HttpRouteStatus,
}

/// The spec of an HTTPRoute.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRouteSpec {
    /// The destinations whose requests it routes.
    #[serde(deserialize_with = "or_default")]
    pub parent_refs: Vec<ParentObject>,
    #[serde(deserialize_with = "or_default")]
    pub rules: Vec<HttpRouteRuleView>,
    /// The hosts that it serves at Gateways. They mean nothing for a Service.
    #[serde(deserialize_with = "or_default")]
    pub hostnames: Vec<String>,
    /// Whether it is also attached to the default Gateways.
    pub use_default_gateways: Option<String>,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// A destination whose requests a route takes over.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ParentObject {
    /// Its API group; `gateway.networking.k8s.io` if absent.
    pub group: Option<String>,
    /// Its kind; `Gateway` if absent.
    pub kind: Option<String>,
    /// Its namespace; that of the route if absent.
    pub namespace: Option<String>,
    pub name: String,
    /// The name of one of its ports.
    pub section_name: Option<String>,
    /// The number of one of its ports.
    pub port: Option<u16>,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

impl ParentObject {
    /// Kind, namespace and name, if it is an object of the Gateway API.
    pub fn resolve<'a>(&'a self, own_namespace: &'a str) -> Option<(&'a str, &'a str, &'a str)> {
        let kind = self.kind.as_deref().unwrap_or("Gateway");
        let namespace = self.namespace.as_deref().unwrap_or(own_namespace);
        self.group.as_deref().is_none_or(|group| group == GATEWAY_GROUP).then_some((kind, namespace, &self.name))
    }
}

/// A rule of an HTTPRoute. Matches and filters look almost as in a MeshHTTPRoute.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpRouteRuleView {
    /// The requests that it applies to.
    #[serde(deserialize_with = "or_default")]
    pub matches: Vec<Value>,
    /// Changes of the request or response.
    #[serde(deserialize_with = "or_default")]
    pub filters: Vec<Value>,
    /// Where it sends requests.
    #[serde(deserialize_with = "or_default")]
    pub backend_refs: Vec<BackendObject>,
    /// Its name, which has no effect on requests.
    pub name: Option<String>,
    /// Its timeouts, as in a MeshHTTPRoute.
    pub timeouts: Option<Value>,
    /// Its retries, as in a MeshHTTPRoute.
    pub retry: Option<Value>,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// A destination of a rule.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct BackendObject {
    /// Its API group; that of Kubernetes' core if absent.
    pub group: Option<String>,
    /// Its kind; `Service` if absent.
    pub kind: Option<String>,
    /// Its namespace; that of the route if absent.
    pub namespace: Option<String>,
    pub name: String,
    pub port: Option<u16>,
    /// Its share of the requests; 1 if absent.
    pub weight: Option<u32>,
    /// What it changes in its share of the requests.
    #[serde(deserialize_with = "or_default")]
    pub filters: Vec<Value>,
    /// Fields that are not known here.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// What controllers say about an HTTPRoute.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HttpRouteStatus {
    /// One entry for each parent and controller.
    #[serde(deserialize_with = "or_default")]
    pub parents: Vec<Value>,
}

/// A permission for routes of other namespaces.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReferenceGrantView {
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "or_default")]
    pub spec: ReferenceGrantSpec,
}

impl ReferenceGrantView {
    /// Whether objects of a kind and namespace may refer to the object with this group, kind, namespace and name.
    pub(super) fn permits(&self, from: (&str, &str), kind: (&str, &str), (namespace, name): (&str, &str)) -> bool {
        self.metadata.namespace == namespace
            && self.spec.from.iter().any(|own| own.group == GATEWAY_GROUP && (&*own.kind, &*own.namespace) == from)
            && self
                .spec
                .to
                .iter()
                .any(|own| (&*own.group, &*own.kind) == kind && own.name.as_ref().is_none_or(|own| own == name))
    }
}

/// What a ReferenceGrant permits.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReferenceGrantSpec {
    /// The objects that may refer.
    #[serde(deserialize_with = "or_default")]
    pub from: Vec<ReferenceFrom>,
    /// The objects that they may refer to.
    #[serde(deserialize_with = "or_default")]
    pub to: Vec<ReferenceTo>,
}

/// Objects that may refer to others.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReferenceFrom {
    /// Their API group.
    pub group: String,
    pub kind: String,
    /// Their namespace.
    pub namespace: String,
}

/// Objects that may be referred to.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReferenceTo {
    /// Their API group.
    pub group: String,
    pub kind: String,
    /// Only the one of this name.
    pub name: Option<String>,
}
