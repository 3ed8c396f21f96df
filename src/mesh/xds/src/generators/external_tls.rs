//! TLS from a zone egress to an external service.

use std::net::IpAddr;

use super::tls::{client_params, exact_san, inline_bytes, prefix_san, version_params};
use crate::envoy::core::{DataSource, data_source::Specifier};
use crate::envoy::tls::common_tls_context::ValidationContextType;
use crate::envoy::tls::subject_alt_name_matcher::SanType;
use crate::envoy::tls::tls_parameters::TlsProtocol;
use crate::envoy::tls::{
    CertificateValidationContext, CommonTlsContext, SubjectAltNameMatcher, TlsCertificate, TlsParameters,
    UpstreamTlsContext,
};

/// How the server certificate is verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verify {
    /// By CA and name.
    #[default]
    Secured,
    /// By CA.
    SkipSan,
    /// Not at all, but a client certificate is sent.
    SkipCa,
    /// Not at all.
    SkipAll,
}

/// A server name to accept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerName {
    /// Exactly this name.
    Exact(String),
    /// Names with this prefix.
    Prefix(String),
}

/// The TLS settings of a MeshExternalService, with secrets resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExternalTls {
    pub verify: Verify,
    /// The SNI to send.
    pub server_name: Option<String>,
    /// Additional accepted server names.
    pub subject_alt_names: Vec<ServerName>,
    /// CA of the server, PEM; `None` means the CAs of the system.
    pub ca: Option<Vec<u8>>,
    /// Client certificate chain and key, PEM.
    pub client_certificate: Option<(Vec<u8>, Vec<u8>)>,
    /// Lowest protocol version.
    pub min_version: TlsProtocol,
    /// Highest protocol version; 1.3 when it is left open.
    pub max_version: TlsProtocol,
    /// Whether the server may renegotiate.
    pub allow_renegotiation: bool,
}

/// Why the server cannot be verified as required.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExternalTlsError {
    /// There is no CA.
    #[error("no CA is configured and the zone proxy knows no system CA")]
    NoCa,
}

impl ExternalTls {
    /// The TLS context for the endpoint `address`.
    ///
    /// # Errors
    /// When the server must be verified but there is no CA. It never falls back to an unverified
    /// connection.
    pub(super) fn context(&self, address: &str, system_ca_path: &str) -> Result<UpstreamTlsContext, ExternalTlsError> {
        let dns_name = address.parse::<IpAddr>().is_err().then_some(address);
        let server_name = self.server_name.as_deref().or(dns_name);
        let mut common = CommonTlsContext { tls_params: Some(self.params()), ..Default::default() };
        if self.verify != Verify::SkipAll {
            common.tls_certificates = self.client_certificate.iter().map(certificate).collect();
        }
        if matches!(self.verify, Verify::Secured | Verify::SkipSan) {
            let sans = match self.verify {
                Verify::Secured => self.sans(server_name.unwrap_or(address)),
                Verify::SkipSan | Verify::SkipCa | Verify::SkipAll => Vec::new(),
            };
            common.validation_context_type =
                Some(ValidationContextType::ValidationContext(CertificateValidationContext {
                    trusted_ca: Some(self.trusted_ca(system_ca_path)?),
                    match_typed_subject_alt_names: sans,
                    ..Default::default()
                }));
        }
        Ok(UpstreamTlsContext {
            sni: server_name.unwrap_or_default().to_owned(),
            allow_renegotiation: self.allow_renegotiation && self.verify != Verify::SkipAll,
            common_tls_context: Some(common),
            ..Default::default()
        })
    }

    fn trusted_ca(&self, system_ca_path: &str) -> Result<DataSource, ExternalTlsError> {
        match (&self.ca, system_ca_path) {
            (Some(ca), _) => Ok(inline_bytes(ca)),
            (None, "") => Err(ExternalTlsError::NoCa),
            (None, path) => {
                Ok(DataSource { specifier: Some(Specifier::Filename(path.to_owned())), ..Default::default() })
            }
        }
    }

    /// Accepts each name as a DNS name and as an IP address of the certificate.
    fn sans(&self, host: &str) -> Vec<SubjectAltNameMatcher> {
        let both = [SanType::Dns, SanType::IpAddress];
        let own = both.map(|kind| exact_san(kind, host));
        let others = both.into_iter().flat_map(|kind| {
            self.subject_alt_names.iter().map(move |name| match name {
                ServerName::Exact(text) => exact_san(kind, text),
                ServerName::Prefix(text) => prefix_san(kind, text),
            })
        });
        own.into_iter().chain(others).collect()
    }

    fn params(&self) -> TlsParameters {
        client_params(version_params(self.min_version, self.max_version))
    }
}

fn certificate((chain, key): &(Vec<u8>, Vec<u8>)) -> TlsCertificate {
    TlsCertificate {
        certificate_chain: Some(inline_bytes(chain)),
        private_key: Some(inline_bytes(key)),
        ..Default::default()
    }
}
