//! What a client of a gateway connects to.

use std::collections::BTreeSet;
use std::fmt;

use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, GatewayProtocol};

use crate::explain::generated::host_port;
use crate::explain::names::ExplainError;

/// A URL with the scheme `http`, `https`, `tls` or `tcp`. It is displayed without its path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GatewayUrl {
    pub(crate) port: u16,
    pub(crate) host: String,
    pub(super) scheme: String,
    /// The path and the query; may be empty.
    pub(super) target: String,
}

/// Why a client does not get as far as a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the instances have no MeshGateway")]
    NoGateway,
    #[error("the gateway has no listener for this port and hostname")]
    NoListener,
    #[error("the listener on this port has another protocol")]
    OtherProtocol,
    #[error("the listener has no usable certificate for this hostname")]
    NoCertificate,
    #[error("the connection is closed: a route, its backend or a Secret is missing")]
    Closed,
}

impl GatewayUrl {
    pub(crate) fn new(listener: &GatewayListener, host: &str) -> Self {
        let scheme = listener.protocol.as_str().to_ascii_lowercase();
        Self { scheme, host: host.to_owned(), port: listener.port, target: String::new() }
    }

    pub(crate) fn parse(text: &str) -> Result<Self, ExplainError> {
        const EXPECTED: &str = "a URL such as https://shop.example.com/cart or tcp://db.example.com:5432";
        Self::split(text).ok_or_else(|| ExplainError::Invalid(format!("to: expected {EXPECTED}, got {text:?}")))
    }

    fn split(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split('#').next()?.split_once("://")?;
        let default_port = match scheme {
            "http" => "80",
            "https" | "tls" => "443",
            "tcp" => "",
            _ => return None,
        };
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) =
            authority.rsplit_once(':').filter(|_| !authority.ends_with(']')).unwrap_or((authority, default_port));
        let host = host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
        let target = if target.starts_with('?') { format!("/{target}") } else { target.to_owned() };
        (!host.is_empty() && !host.contains('@')).then_some(Self {
            scheme: scheme.to_owned(),
            host,
            port: port.parse().ok()?,
            target,
        })
    }

    /// The listener that accepts the client, or why there is none.
    pub(crate) fn find_listener<'a>(&self, conf: &'a GatewayConf) -> Result<&'a GatewayListener, Refusal> {
        let listener = conf.find_listener(self.port, &self.host).ok_or(Refusal::NoListener)?;
        let uses_tls = matches!(&*self.scheme, "https" | "tls");
        let fits = listener.protocol == GatewayProtocol::Tcp || listener.uses_tls() == uses_tls;
        if fits { Ok(listener) } else { Err(Refusal::OtherProtocol) }
    }
}

impl fmt::Display for GatewayUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, host_port(&self.host, self.port))
    }
}

/// The URLs of these listeners, for a message.
pub(crate) fn list_urls<'a>(listeners: impl IntoIterator<Item = &'a GatewayListener>) -> String {
    let urls = BTreeSet::from_iter(listeners.into_iter().map(|it| GatewayUrl::new(it, it.hostname()).to_string()));
    if urls.is_empty() { "none".to_owned() } else { model::shortened(Vec::from_iter(urls).join(", ")) }
}
