//! Certificates that the control plane obtains for a gateway by ACME (RFC 8555), with the challenge HTTP-01.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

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
}
