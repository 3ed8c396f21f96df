//! Where the keys of an issuer come from.

use std::time::Duration;

use identity::client_tls::Trust;
use model::kinds::mesh_request_authentication::JwtRule;
use oidc::{ProviderClient, ProviderError};

/// Policies with the same source share its requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeySource {
    issuer: String,
    jwks_uri: Option<String>,
    ca_cert: Option<String>,
    pub(crate) interval: Duration,
}

impl From<&JwtRule> for KeySource {
    fn from(rule: &JwtRule) -> Self {
        let JwtRule { issuer, jwks_uri, ca_cert, .. } = rule.clone();
        Self { issuer, jwks_uri, ca_cert, interval: rule.interval() }
    }
}

impl KeySource {
    /// The JSON Web Key Set.
    pub(crate) async fn fetch(&self) -> Result<String, ProviderError> {
        let trust = self.ca_cert.clone().map_or(Trust::System, Trust::Pem);
        let client = ProviderClient::new(self.jwks_uri.as_ref().unwrap_or(&self.issuer), &trust)?;
        let url = match &self.jwks_uri {
            Some(url) => url.clone(),
            None => client.discover().await?.jwks_uri,
        };
        Ok(client.fetch_keys(&url).await?.to_json())
    }
}
