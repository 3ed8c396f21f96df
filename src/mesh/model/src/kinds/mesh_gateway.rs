//! MeshGateway: the ports on which a gateway accepts clients from outside the mesh. Kuma 3.0 does not have this kind; the names of
//! the fields are those of Kuma 2.14.

mod acme;
pub mod hostname;
mod rules;
#[cfg(test)]
mod tests;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use self::acme::{AcmeIssuer, MeshGatewayStatus};
pub use self::rules::SHUTDOWN_DELAY_MAX;
use super::data_source::NamedSecret;
use super::duration::GoDuration;
use super::proto_json::is_default;
use super::registered::with_status;
use super::text_enum::text_enum;
use super::tls_version::TlsVersion;
use crate::codec::Codec;
use crate::{Kind, registry};

/// The name of a gateway's listener in Envoy is this and its port.
pub const GATEWAY_LISTENER: &str = "self_gateway_dp_";
/// On Kubernetes, the Deployment and the Service of a Gateway have its name with this suffix.
pub const INFRASTRUCTURE_SUFFIX: &str = "-kuma";
/// The annotation that chooses the type of that Service.
pub const SERVICE_TYPE: &str = "gateways.kuma.io/service-type";

/// On a route, it says that other routes may take some of its requests.
pub const SHARED_ROUTE_LABEL: &str = "gateways.kuma.io/shared";
/// The headers in which a gateway passes on the verified address of a client.
pub const ADDRESS_HEADERS: [&str; 2] = ["x-forwarded-for", "x-real-ip"];
/// The default shutdown delay covers three failed probes at the common interval of three seconds.
pub const DEFAULT_SHUTDOWN_DELAY: Duration = Duration::from_secs(10);

/// Accepts clients from outside the mesh. Its instances are the proxies whose label `gateways.kuma.io/name` has its name.
/// Not in Kuma 3.0.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["conf"]))]
pub struct MeshGateway {
    /// On Kubernetes, the namespace of its instances. Any Pod there can get its private keys. Default: only machines.
    pub instance_namespace: Option<String>,
    /// The configuration of each instance.
    pub conf: GatewayConf,
}

/// What each instance does.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["listeners"]))]
pub struct GatewayConf {
    /// The ports and hostnames. Listeners with different hostnames can share a port.
    pub listeners: Vec<GatewayListener>,
    /// The CA for the listeners that have `tls.acme`.
    pub acme: Option<AcmeIssuer>,
    /// The client certificate and its key for the backends of routes that have `tls`.
    pub backend_certificate: Option<NamedSecret>,
    /// How long a stopping instance accepts connections after its health check has begun to fail. Default: `10s`.
    pub shutdown_delay: Option<GoDuration>,
}

text_enum! {
    /// What clients of a listener send.
    pub enum GatewayProtocol {
        /// HTTP without TLS.
        Http = "HTTP",
        /// HTTP in TLS.
        Https = "HTTPS",
        /// Anything in TLS.
        Tls = "TLS",
        /// Anything.
        Tcp = "TCP",
    }
}

/// A port, or one hostname on it.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayListener {
    /// The name by which `sectionName` of a policy refers to the listener. Default: its port.
    pub name: Option<String>,
    /// The port, on all addresses of the machine or Pod.
    #[schemars(range(min = 1, max = 65535), extend("format" = "int32"))]
    pub port: u16,
    /// `HTTP` and `HTTPS` take MeshHTTPRoutes. `TLS` and `TCP` take MeshTCPRoutes.
    pub protocol: GatewayProtocol,
    /// A name such as `shop.example.com` or `*.example.com`. The most specific listener of a port gets a request. Default: all names.
    pub hostname: Option<String>,
    /// Required for `HTTPS` and `TLS`.
    pub tls: Option<GatewayTls>,
    /// Requires a header of the PROXY protocol, and takes the address of the client from it. Only a load balancer may reach the port.
    #[serde(default, skip_serializing_if = "is_default")]
    pub proxy_protocol: bool,
    /// The number of HTTP proxies before the gateway that append to `X-Forwarded-For`. Default: 0, and the header is replaced.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trusted_hops: u32,
    /// The addresses or ranges of the proxies before the gateway. Only they may set `X-Forwarded-For` or, with `proxyProtocol`, connect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trusted_proxies: Vec<String>,
    /// Limits of each instance.
    pub resources: Option<GatewayLimits>,
}

/// Limits of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayLimits {
    /// Further connections are closed. With TLS, each server name has this limit.
    #[schemars(range(min = 1))]
    pub connection_limit: u32,
}

text_enum! {
    /// Who decrypts a connection.
    pub enum GatewayTlsMode {
        /// The gateway.
        Terminate = "TERMINATE",
        /// The application.
        Passthrough = "PASSTHROUGH",
    }
}

/// The TLS settings of a listener.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayTls {
    /// With `PASSTHROUGH`, the application decrypts the connection; this needs the protocol `TLS`. Default: `TERMINATE`.
    pub mode: Option<GatewayTlsMode>,
    /// Secrets with a certificate chain and its key in PEM. A client gets the one for its server name, or else the first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<NamedSecret>,
    /// The oldest version that clients may use: `TLS10`, `TLS11`, `TLS12` or `TLS13`. Default: `TLS12`.
    pub min_version: Option<TlsVersion>,
    /// The control plane obtains and renews a certificate for the hostname, and stores it in the first Secret of `certificates`.
    /// Without an exact hostname, each hostname of the routes gets a certificate, in a Secret named `SECRET.HOSTNAME`.
    #[serde(skip_serializing_if = "is_default")]
    pub acme: bool,
    /// Asks clients for a certificate.
    pub client_validation: Option<ClientValidation>,
}

text_enum! {
    /// Which clients may connect.
    pub enum ClientValidationMode {
        /// Those with a valid certificate.
        Required = "Required",
        /// Also those without a certificate.
        Optional = "Optional",
        /// All.
        InsecureAllowAny = "InsecureAllowAny",
    }
}

/// How client certificates are verified.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClientValidation {
    /// A Secret with the trusted CAs in PEM.
    pub ca: NamedSecret,
    /// `Optional` accepts clients without a certificate, and `InsecureAllowAny` also invalid ones. Default: `Required`.
    pub mode: Option<ClientValidationMode>,
}

impl GatewayConf {
    /// `shutdownDelay` with its default.
    pub fn shutdown_delay(&self) -> Duration {
        self.shutdown_delay.map_or(DEFAULT_SHUTDOWN_DELAY, GoDuration::to_std)
    }

    /// The listener that gets the requests for a hostname, which may be a wildcard.
    pub fn find_listener(&self, port: u16, name: &str) -> Option<&GatewayListener> {
        let covering = self.listeners.iter().filter(|it| it.port == port && hostname::covers(it.hostname(), name));
        covering.max_by_key(|it| hostname::rank(it.hostname()))
    }

    /// The Secrets with a certificate and its key.
    pub fn list_certificates(&self) -> impl Iterator<Item = &NamedSecret> {
        let of_listeners = self.listeners.iter().flat_map(|it| &it.tls).flat_map(|tls| &tls.certificates);
        of_listeners.chain(&self.backend_certificate)
    }

    /// The Secrets with the CAs of clients.
    pub fn list_client_cas(&self) -> impl Iterator<Item = &NamedSecret> {
        self.listeners.iter().filter_map(|it| Some(&it.tls.as_ref()?.client_validation.as_ref()?.ca))
    }
}

impl GatewayListener {
    /// The name by which policies select it: its name, else its port.
    pub fn section_name(&self) -> String {
        self.name.clone().unwrap_or_else(|| self.port.to_string())
    }

    /// Its hostname, or [`hostname::ANY`].
    pub fn hostname(&self) -> &str {
        self.hostname.as_deref().unwrap_or(hostname::ANY)
    }

    pub fn is_http(&self) -> bool {
        matches!(self.protocol, GatewayProtocol::Http | GatewayProtocol::Https)
    }

    /// The ranges of the proxies whose `X-Forwarded-For` counts.
    pub fn forwarding_proxies(&self) -> &[String] {
        if self.proxy_protocol { &[] } else { &self.trusted_proxies }
    }

    /// Whether its clients begin with a TLS handshake.
    pub fn uses_tls(&self) -> bool {
        matches!(self.protocol, GatewayProtocol::Https | GatewayProtocol::Tls)
    }

    /// Its TLS settings, if the gateway decrypts its connections.
    pub fn terminated_tls(&self) -> Option<&GatewayTls> {
        self.tls.as_ref().filter(|tls| tls.mode != Some(GatewayTlsMode::Passthrough))
    }

    /// The kind of the routes that it takes.
    pub fn route_kind(&self) -> Kind {
        if self.is_http() { registry::MESH_HTTP_ROUTE } else { registry::MESH_TCP_ROUTE }
    }
}

pub(crate) const CODEC: Codec = with_status::<MeshGateway, MeshGatewayStatus>();
