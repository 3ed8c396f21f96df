//! TLS between clients and a gateway.
//!
//! Each server name has its own filter chain and its own secrets. So a certificate can be added or replaced, also by one in
//! another Secret, without a change to a chain that has connections.

use std::cmp::Reverse;

use identity::gateway_certificate::GatewayCertificate;
use model::kinds::mesh_gateway::{ClientValidationMode, GatewayListener, hostname};

use crate::envoy::core::TransportSocket;
use crate::envoy::tls::certificate_validation_context::TrustChainVerification;
use crate::envoy::tls::common_tls_context::ValidationContextType;
use crate::envoy::tls::downstream_tls_context::SessionTicketKeysType;
use crate::envoy::tls::{
    CertificateValidationContext, CommonTlsContext, DownstreamTlsContext, SdsSecretConfig, Secret, secret,
};
use crate::envoy::{BoolValue, ads_source};
use crate::generators::identity::certificate_secret;
use crate::generators::tls::{inline_bytes, protocol_version, transport_socket};
use crate::names::{self, part_of};
use crate::resource_set::{Origin, ResourceSet};

/// A listener that terminates TLS, with the content of its Secrets.
pub(crate) struct ServerTls<'a> {
    pub(crate) listener: &'a GatewayListener,
    pub(crate) certificates: Vec<&'a GatewayCertificate>,
    /// The CAs in PEM, and which clients may connect.
    pub(crate) clients: Option<(&'a str, &'a ClientValidationMode)>,
}

/// The certificates for a server name: those with the most specific name, or else those with the names of the first. Of each
/// algorithm it is the one that expires last.
pub fn select_certificates<'a>(all: &[&'a GatewayCertificate], name: &str) -> Vec<&'a GatewayCertificate> {
    let rank = |it: &GatewayCertificate| {
        it.hostnames.iter().filter(|own| hostname::covers(own, name)).map(|own| hostname::rank(own)).max()
    };
    let best = all.iter().filter_map(|it| rank(it)).max();
    let mut selected = all.to_vec();
    selected.retain(|it| if best.is_some() { rank(it) == best } else { it.hostnames == all[0].hostnames });
    selected.sort_by_key(|it| (it.algorithm, Reverse(it.not_after)));
    selected.dedup_by_key(|it| it.algorithm);
    selected
}

impl ServerTls<'_> {
    /// The socket for a server name. Adds its secrets to `set`.
    pub(crate) fn build_socket(&self, server_name: &str, set: &mut ResourceSet) -> TransportSocket {
        let name = |role: &str| part_of(&part_of(&names::gateway(self.listener.port), server_name), role);
        let mut add = |secret: Secret| {
            let reference = SdsSecretConfig { name: secret.name.clone(), sds_config: Some(ads_source()) };
            set.add_secret(Origin::Gateway, secret);
            reference
        };
        let mut context = DownstreamTlsContext::default();
        let mut common = CommonTlsContext::default();
        for (index, it) in select_certificates(&self.certificates, server_name).into_iter().enumerate() {
            let secret = certificate_secret(
                &name(&format!("certificate{index}")),
                it.chain_pem.as_bytes(),
                it.key_pem.as_bytes(),
            );
            common.tls_certificate_sds_secret_configs.push(add(secret));
        }
        if let Some(version) = self.listener.tls.as_ref().and_then(|tls| tls.min_version.as_ref()) {
            common.tls_params.get_or_insert_default().set_tls_minimum_protocol_version(protocol_version(Some(version)));
        }
        if self.listener.is_http() {
            common.alpn_protocols = vec!["h2".to_owned(), "http/1.1".to_owned()];
        }
        if let Some((cas, mode)) = self.clients {
            let mut validation =
                CertificateValidationContext { trusted_ca: Some(inline_bytes(cas.as_bytes())), ..Default::default() };
            if *mode == ClientValidationMode::InsecureAllowAny {
                validation.set_trust_chain_verification(TrustChainVerification::AcceptUntrusted);
            }
            let secret = Secret {
                name: name(&format!("clients-{mode}")),
                r#type: Some(secret::Type::ValidationContext(validation)),
            };
            common.validation_context_type = Some(ValidationContextType::ValidationContextSdsSecretConfig(add(secret)));
            let is_optional = matches!(mode, ClientValidationMode::Optional | ClientValidationMode::InsecureAllowAny);
            context.require_client_certificate = Some(BoolValue { value: !is_optional });
            // A resumed session would outlast the certificate of its client.
            context.disable_stateful_session_resumption = true;
            context.session_ticket_keys_type = Some(SessionTicketKeysType::DisableStatelessSessionResumption(true));
        }
        transport_socket(&DownstreamTlsContext { common_tls_context: Some(common), ..context })
    }
}
