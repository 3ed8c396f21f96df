//! The PKI secrets engine. Issuers exist since Vault 1.11.

use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::api::client::{Envelope, VaultClient};
use crate::api::error::VaultError;

/// An issuer of a secrets engine. It is displayed as its path in the API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerPath {
    pub mount: String,
    /// A name, an ID, or `default`.
    pub issuer: String,
}

impl fmt::Display for IssuerPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/issuer/{}", self.mount.trim_end_matches('/'), self.issuer.trim_end_matches('/'))
    }
}

/// The certificates of an issuer, in PEM.
#[derive(Debug, Deserialize)]
pub struct VaultIssuer {
    pub certificate: String,
    /// That certificate and its issuers, as far as Vault has them.
    pub ca_chain: Vec<String>,
}

/// A CA that can issue only the SPIFFE IDs of one trust domain.
#[derive(Debug)]
pub struct IntermediateRequest<'a> {
    pub csr_pem: &'a str,
    /// It is also the common name.
    pub trust_domain: &'a str,
    pub organizational_unit: &'a str,
    /// From now on.
    pub lifetime: Duration,
    /// How long before now it becomes valid. Vault refuses a start before that of the issuer.
    pub backdate: Duration,
}

/// A signed CA.
#[derive(Debug, Deserialize)]
pub struct SignedIntermediate {
    /// In PEM.
    pub certificate: String,
    /// The certificate of the issuer that has signed it, in PEM.
    pub issuing_ca: String,
    /// Vault's warnings, such as that it does not know a name constraint.
    #[serde(skip)]
    pub warnings: Vec<String>,
}

impl VaultClient {
    /// Reads an issuer. That needs no permission.
    ///
    /// # Errors
    /// If Vault does not answer, or has no such issuer.
    pub async fn read_issuer(&self, issuer: &IssuerPath) -> Result<VaultIssuer, VaultError> {
        Ok(self.send::<Envelope<_>>(&format!("{issuer}/json"), None).await?.data)
    }

    /// Has an issuer sign a CA. Vault may shorten its lifetime.
    ///
    /// # Errors
    /// If Vault does not answer, or refuses.
    pub async fn sign_intermediate(
        &self,
        issuer: &IssuerPath,
        request: &IntermediateRequest<'_>,
    ) -> Result<SignedIntermediate, VaultError> {
        let body = json!({
            "csr": request.csr_pem,
            "common_name": request.trust_domain,
            "ou": request.organizational_unit,
            "exclude_cn_from_sans": true,
            "uri_sans": format!("spiffe://{}", request.trust_domain),
            "ttl": format!("{}s", request.lifetime.as_secs()),
            "not_before_duration": format!("{}s", request.backdate.as_secs()),
            "max_path_length": 0,
            "permitted_uri_domains": request.trust_domain,
            // A type of name without a constraint is unrestricted. No real name is below `invalid` (RFC 6761).
            "permitted_dns_domains": "invalid",
            "permitted_email_addresses": "invalid",
            "permitted_ip_ranges": "0.0.0.0/32",
        });
        let Envelope { data, warnings } = self.send(&format!("{issuer}/sign-intermediate"), Some(body)).await?;
        Ok(SignedIntermediate { warnings: warnings.iter().flatten().map(|it| self.sanitize(it)).collect(), ..data })
    }
}
