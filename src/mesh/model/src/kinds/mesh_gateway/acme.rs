//! Certificates that the control plane obtains for a gateway by ACME (RFC 8555), with the challenge HTTP-01.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{GatewayConf, GatewayListener, MeshGateway};
use crate::Resource;
use crate::kinds::data_source::NamedSecret;

/// On Kubernetes, the name of a Secret may become the value of a label.
const PLAIN_NAME_LEN_MAX: usize = 63;
const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// A CA that issues certificates by ACME.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AcmeIssuer {
    /// You agree to the terms of service of the CA. Must be true.
    pub accept_terms_of_service: bool,
    /// The URL of the CA's directory. Default: that of Let's Encrypt.
    #[schemars(pattern(r"^https://\S+$"))]
    pub directory: Option<String>,
    /// An address at which the CA can reach you.
    pub email: Option<String>,
    /// The CAs in PEM that verify the server of a private directory. Default: those of the control plane's system.
    pub ca_certificates: Option<String>,
}

impl AcmeIssuer {
    pub fn directory(&self) -> &str {
        self.directory.as_deref().unwrap_or(LETS_ENCRYPT)
    }
}

/// The state of ACME. The control plane at which the MeshGateway was created writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshGatewayStatus {
    /// The responses with which all instances answer the CA at the moment, by token.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub acme_challenges: BTreeMap<String, String>,
    /// Why the last order failed, by the name of the Secret.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub acme_errors: BTreeMap<String, String>,
    /// The hostnames of the routes at listeners without an exact hostname, by the first Secret of these listeners.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub acme_hostnames: BTreeMap<String, BTreeSet<String>>,
}

impl MeshGatewayStatus {
    /// The Secret and the hostname of each certificate that is ordered for the routes of a listener.
    fn list_route_certificates<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (String, &'a str)> {
        self.acme_hostnames.get(prefix).into_iter().flatten().map(move |hostname| {
            let name = format!("{prefix}.{hostname}");
            let shorten =
                || crate::names::synced_name("", &format!("{:.40}", name.replace('.', "-")), &[prefix, hostname]);
            (if name.len() > PLAIN_NAME_LEN_MAX { shorten() } else { name }, hostname.as_str())
        })
    }
}

impl GatewayListener {
    /// The name of its first Secret, if ACME provides its certificates.
    fn acme_secret(&self) -> Option<&str> {
        self.tls.as_ref().filter(|tls| tls.acme)?.certificates.first().map(NamedSecret::name)
    }

    /// The same, if each hostname of its routes gets a certificate. The name is then only the start of those of the Secrets.
    pub fn acme_secret_prefix(&self) -> Option<&str> {
        self.acme_secret().filter(|_| self.hostname().starts_with('*'))
    }
}

impl GatewayConf {
    /// The hostnames of the certificates that come from ACME, by the name of their Secret.
    pub fn list_acme_certificates<'a>(&'a self, status: &'a MeshGatewayStatus) -> BTreeMap<String, BTreeSet<&'a str>> {
        let mut by_secret = BTreeMap::<_, BTreeSet<_>>::new();
        for listener in &self.listeners {
            let certificates = match listener.acme_secret_prefix() {
                Some(prefix) => Vec::from_iter(status.list_route_certificates(prefix)),
                None => Vec::from_iter(listener.acme_secret().map(|name| (name.to_owned(), listener.hostname()))),
            };
            for (secret, hostname) in certificates {
                by_secret.entry(secret).or_default().insert(hostname);
            }
        }
        by_secret
    }
}

impl MeshGateway {
    /// The spec of a resource, in which the listeners name the Secrets that ACME provides for their routes.
    pub fn with_route_certificates(resource: &Resource) -> Option<Cow<'_, Self>> {
        let spec = resource.spec::<Self>()?;
        if spec.conf.listeners.iter().all(|listener| listener.acme_secret_prefix().is_none()) {
            return Some(Cow::Borrowed(spec));
        }
        let status = resource.status::<MeshGatewayStatus>();
        let mut resolved = spec.clone();
        for (listener, written) in resolved.conf.listeners.iter_mut().zip(&spec.conf.listeners) {
            let Some((tls, prefix)) = listener.tls.as_mut().zip(written.acme_secret_prefix()) else { continue };
            let ordered = status.into_iter().flat_map(|status| status.list_route_certificates(prefix));
            tls.certificates.remove(0);
            // The other certificates come first, so that one of them remains the default.
            tls.certificates.extend(ordered.map(|(secret, _)| NamedSecret::new(secret)));
        }
        Some(Cow::Owned(resolved))
    }
}
