//! Moves the identities that a TLS handshake accepts into a secret.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use crate::envoy::core::transport_socket::ConfigType;
use crate::envoy::listener::FilterChain;
use crate::envoy::tls::common_tls_context::ValidationContextType;
use crate::envoy::tls::{CertificateValidationContext, DownstreamTlsContext, Secret, secret};
use crate::envoy::{pack, unpack};
use crate::names::TRUST_BUNDLE;
use crate::proxy_config::{ContentHash, EncodedResource};

/// The identities that one filter chain accepts.
#[derive(Clone, Debug)]
pub(crate) struct AcceptedIdentities {
    name: Arc<str>,
    /// An encoded secret without CAs.
    fields: Bytes,
    pub(super) hash: ContentHash,
}

impl AcceptedIdentities {
    /// Makes the chain use the secret `name` instead of the trust bundle. `None` if it accepts all identities, or if SPIRE sends
    /// the CAs: a TLS context has only one secret for both.
    pub(super) fn take(chain: &mut FilterChain, name: String) -> Option<Self> {
        let ConfigType::TypedConfig(config) = chain.transport_socket.as_mut()?.config_type.as_mut()?;
        let mut context = unpack::<DownstreamTlsContext>(config)?;
        let validation = context.common_tls_context.as_mut()?.validation_context_type.as_mut()?;
        let ValidationContextType::CombinedValidationContext(combined) = validation else { return None };
        let source = combined.validation_context_sds_secret_config.as_mut().filter(|it| it.name == TRUST_BUNDLE)?;
        let accepted = std::mem::take(&mut combined.default_validation_context.as_mut()?.match_typed_subject_alt_names);
        if accepted.is_empty() {
            return None;
        }
        source.name.clone_from(&name);
        *config = pack(&context);
        let validation = CertificateValidationContext { match_typed_subject_alt_names: accepted, ..Default::default() };
        let secret = Secret { name, r#type: Some(secret::Type::ValidationContext(validation)) };
        let fields = secret.encode_to_vec();
        Some(Self { name: secret.name.into(), hash: ContentHash::from_content(&fields), fields: fields.into() })
    }

    /// The secret. It shares the bytes of the trust bundle: protobuf merges two messages that follow each other.
    pub(crate) fn with_trust_bundle(&self, bundle: &EncodedResource) -> EncodedResource {
        let name = Arc::clone(&self.name);
        let body = bundle.body.with_fields(self.fields.clone());
        EncodedResource { ty: bundle.ty, name, hash: bundle.hash.mix(self.hash), body }
    }
}
