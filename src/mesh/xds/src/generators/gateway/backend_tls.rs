//! TLS from a gateway to a backend that serves HTTPS itself.

use model::kinds::mesh_http_route::BackendTls;

use super::buffers::MemoryBudget;
use crate::envoy::ads_source;
use crate::envoy::core::{DataSource, TransportSocket, data_source::Specifier};
use crate::envoy::tls::common_tls_context::ValidationContextType;
use crate::envoy::tls::subject_alt_name_matcher::SanType;
use crate::envoy::tls::{
    CertificateValidationContext, CommonTlsContext, SdsSecretConfig, TlsParameters, UpstreamTlsContext,
};
use crate::generators::tls::{client_params, exact_san, transport_socket};
use crate::names::BACKEND_CERTIFICATE;
use crate::protocol::Protocol;

/// A gateway as the client of its backends.
#[derive(Hash)]
pub(crate) struct BackendClient<'a> {
    /// The name of its MeshGateway.
    pub(crate) gateway: &'a str,
    pub(crate) has_ipv6_address: bool,
    pub(crate) budget: MemoryBudget,
    /// The file with the CAs of its system; empty if it has none.
    pub(crate) system_ca_path: &'a str,
    /// Whether it has the secret [`BACKEND_CERTIFICATE`].
    pub(crate) has_certificate: bool,
}

impl BackendClient<'_> {
    pub(crate) fn build_socket(&self, tls: &BackendTls, protocol: Protocol) -> TransportSocket {
        let names = tls.subject_alt_names.iter().chain(tls.subject_alt_names.is_empty().then_some(&tls.hostname));
        let names = names.map(|name| exact_san(if name.contains(':') { SanType::Uri } else { SanType::Dns }, name));
        let cas = tls
            .ca_certificates
            .clone()
            .map_or_else(|| Specifier::Filename(self.system_ca_path.to_owned()), Specifier::InlineString);
        let validation = CertificateValidationContext {
            trusted_ca: Some(DataSource { specifier: Some(cas), ..Default::default() }),
            match_typed_subject_alt_names: names.collect(),
            ..Default::default()
        };
        let certificate = SdsSecretConfig { name: BACKEND_CERTIFICATE.to_owned(), sds_config: Some(ads_source()) };
        let common = CommonTlsContext {
            tls_params: Some(client_params(TlsParameters::default())),
            alpn_protocols: vec![if protocol == Protocol::Http { "http/1.1" } else { "h2" }.to_owned()],
            tls_certificate_sds_secret_configs: self.has_certificate.then_some(certificate).into_iter().collect(),
            validation_context_type: Some(ValidationContextType::ValidationContext(validation)),
            ..Default::default()
        };
        transport_socket(&UpstreamTlsContext {
            sni: tls.hostname.clone(),
            common_tls_context: Some(common),
            ..Default::default()
        })
    }
}
