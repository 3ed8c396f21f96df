//! The check that each end of a handshake makes of the other's certificate, as Envoy's SPIFFE validator does.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use model::kinds::mesh_tls::TlsCipher;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};
use x509_parser::public_key::PublicKey;
use xds::envoy::core::data_source::Specifier;
use xds::envoy::core::transport_socket::ConfigType;
use xds::envoy::core::{DataSource, TransportSocket};
use xds::envoy::matcher::string_matcher::MatchPattern;
use xds::envoy::tls::common_tls_context::ValidationContextType;
use xds::envoy::tls::tls_parameters::TlsProtocol;
use xds::envoy::tls::{
    CertificateValidationContext, DownstreamTlsContext, SpiffeCertValidatorConfig, TlsCertificate, TlsParameters,
    UpstreamTlsContext,
};
use xds::envoy::unpack;

/// Why a caller and a server cannot talk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    #[error("only one end uses TLS")]
    OtherTransport,
    #[error("a secret is missing")]
    MissingSecret,
    #[error("a certificate has expired, or is not valid yet")]
    Expired,
    #[error("the CA of a certificate is not trusted")]
    UnknownCa,
    #[error("the SPIFFE ID is not accepted")]
    OtherIdentity,
    #[error("the two ends have no version or cipher in common that suits the key of the server")]
    NothingInCommon,
}

/// A TLS context of the mesh: the names of its secrets, and the peers that it accepts.
#[derive(Debug)]
pub(crate) struct TlsContext {
    pub(crate) certificate: Arc<str>,
    pub(crate) trust: Arc<str>,
    accepted: Vec<MatchPattern>,
    parameters: TlsParameters,
}

impl TlsContext {
    /// `None` without TLS, or if the context takes its secrets from elsewhere than xDS.
    pub(crate) fn decode(socket: Option<&TransportSocket>) -> Option<Self> {
        let ConfigType::TypedConfig(config) = socket?.config_type.as_ref()?;
        let upstream = unpack::<UpstreamTlsContext>(config).and_then(|it| it.common_tls_context);
        let common = upstream.or_else(|| unpack::<DownstreamTlsContext>(config)?.common_tls_context)?;
        let ValidationContextType::CombinedValidationContext(combined) = common.validation_context_type? else {
            return None;
        };
        Some(Self {
            certificate: common.tls_certificate_sds_secret_configs.first()?.name.as_str().into(),
            trust: combined.validation_context_sds_secret_config?.name.into(),
            accepted: list_accepted(&combined.default_validation_context.unwrap_or_default()),
            parameters: common.tls_params.unwrap_or_default(),
        })
    }

    /// Checks that a handshake of this client with a server finds a version, and for TLS 1.2 a cipher. Envoy's default is
    /// TLS 1.2 to 1.3 for a server, only TLS 1.2 for a client, and ciphers for both kinds of keys.
    pub(crate) fn negotiate(&self, server: &Self, certificate: &Certificate) -> Result<(), HandshakeError> {
        let or = |version, default| if version == TlsProtocol::TlsAuto { default } else { version };
        let ends = [(&self.parameters, TlsProtocol::TlSv12), (&server.parameters, TlsProtocol::TlSv13)];
        let [client_min, server_min] = ends.map(|(it, _)| or(it.tls_minimum_protocol_version(), TlsProtocol::TlSv12));
        let [client_max, server_max] = ends.map(|(it, default)| or(it.tls_maximum_protocol_version(), default));
        let version = client_max.min(server_max);
        let key = if certificate.has_rsa_key { "ECDHE-RSA-" } else { "ECDHE-ECDSA-" };
        let mut ciphers = TlsCipher::TEXTS.iter().filter(|cipher| cipher.starts_with(key));
        let allows = |end: &TlsParameters, cipher: &str| {
            end.cipher_suites.is_empty() || end.cipher_suites.iter().any(|it| it == cipher)
        };
        let has_cipher =
            version == TlsProtocol::TlSv13 || ciphers.any(|it| ends.iter().all(|(end, _)| allows(end, it)));
        if version >= client_min.max(server_min) && has_cipher { Ok(()) } else { Err(HandshakeError::NothingInCommon) }
    }

    pub(crate) fn list_secrets(&self) -> [Arc<str>; 2] {
        [Arc::clone(&self.certificate), Arc::clone(&self.trust)]
    }

    /// Checks the certificate of a peer. `trust` is the secret that this context names.
    pub(crate) fn verify(&self, trust: &Trust, peer: &Certificate) -> Result<(), HandshakeError> {
        let domain = peer.spiffe_id.split('/').nth(2).unwrap_or_default();
        let mut accepted = self.accepted.iter().chain(&trust.accepted).peekable();
        let matches = |pattern: &MatchPattern| match pattern {
            MatchPattern::Exact(id) => peer.spiffe_id == *id,
            MatchPattern::Prefix(start) => peer.spiffe_id.starts_with(start),
            _ => false,
        };
        if !peer.validity.contains(&clock::now().as_second()) {
            Err(HandshakeError::Expired)
        } else if !trust.cas.get(domain).into_iter().flatten().any(|ca| peer.is_issued_by(ca)) {
            Err(HandshakeError::UnknownCa)
        } else if accepted.peek().is_some() && !accepted.any(matches) {
            Err(HandshakeError::OtherIdentity)
        } else {
            Ok(())
        }
    }
}

/// The certificate of a proxy.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(crate) spiffe_id: String,
    has_rsa_key: bool,
    /// In Unix seconds.
    validity: RangeInclusive<i64>,
    /// In DER, the leaf first.
    chain: Vec<Vec<u8>>,
    /// The results of [`Self::is_issued_by`], because verifying signatures would take most of the time of a call.
    issuers: RefCell<BTreeMap<Vec<u8>, bool>>,
}

impl Certificate {
    pub(crate) fn decode(secret: &TlsCertificate) -> Result<Self> {
        let chain = read_pem(secret.certificate_chain.as_ref())?;
        let (_, leaf) = X509Certificate::from_der(chain.first().context("a certificate is empty")?)?;
        let names = leaf.subject_alternative_name()?.into_iter().flat_map(|names| &names.value.general_names);
        let mut ids = names.filter_map(|name| if let GeneralName::URI(id) = name { Some(*id) } else { None });
        let spiffe_id = ids.next().unwrap_or_default().to_owned();
        let validity = leaf.validity().not_before.timestamp()..=leaf.validity().not_after.timestamp();
        let has_rsa_key = matches!(leaf.public_key().parsed(), Ok(PublicKey::RSA(_)));
        Ok(Self { spiffe_id, has_rsa_key, validity, chain: chain.clone(), issuers: RefCell::default() })
    }

    /// Whether the signatures of the chain lead to this CA.
    pub(crate) fn is_issued_by(&self, ca: &[u8]) -> bool {
        if let Some(known) = self.issuers.borrow().get(ca) {
            return *known;
        }
        let linked = 1 + self.chain.windows(2).take_while(|pair| is_signed_by(&pair[0], &pair[1])).count();
        let is_issued = self.chain[..linked].iter().any(|certificate| is_signed_by(certificate, ca));
        self.issuers.borrow_mut().insert(ca.to_vec(), is_issued);
        is_issued
    }
}

fn is_signed_by(certificate: &[u8], issuer: &[u8]) -> bool {
    let both = X509Certificate::from_der(certificate).ok().zip(X509Certificate::from_der(issuer).ok());
    both.is_some_and(|((_, certificate), (_, issuer))| certificate.verify_signature(Some(issuer.public_key())).is_ok())
}

/// A secret with CAs.
#[derive(Debug)]
pub(crate) struct Trust {
    /// In DER, by trust domain.
    cas: BTreeMap<String, Vec<Vec<u8>>>,
    accepted: Vec<MatchPattern>,
}

impl Trust {
    pub(crate) fn decode(secret: &CertificateValidationContext) -> Result<Self> {
        let validator = secret.custom_validator_config.as_ref().and_then(|it| it.typed_config.as_ref());
        let domains = validator.and_then(unpack::<SpiffeCertValidatorConfig>).unwrap_or_default().trust_domains;
        let cas = domains.into_iter().map(|domain| Ok((domain.name, read_pem(domain.trust_bundle.as_ref())?)));
        Ok(Self { cas: cas.collect::<Result<_>>()?, accepted: list_accepted(secret) })
    }

    pub(crate) fn list_cas(&self) -> Vec<Vec<u8>> {
        self.cas.values().flatten().cloned().collect()
    }
}

fn list_accepted(validation: &CertificateValidationContext) -> Vec<MatchPattern> {
    let matchers = validation.match_typed_subject_alt_names.iter();
    matchers.filter_map(|it| it.matcher.as_ref()?.match_pattern.clone()).collect()
}

fn read_pem(source: Option<&DataSource>) -> Result<Vec<Vec<u8>>> {
    let Some(Specifier::InlineBytes(text)) = source.and_then(|it| it.specifier.as_ref()) else {
        bail!("a secret has no inline bytes");
    };
    Ok(pem_blocks::read_certificates(text)?.iter().map(|der| der.to_vec()).collect())
}
