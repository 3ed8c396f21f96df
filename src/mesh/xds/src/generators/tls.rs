//! TLS contexts for mTLS in the mesh: the proxy's certificate, the accepted peers, and the sources of
//! secrets.

use std::collections::BTreeSet;

use envoy_types::pb::envoy::extensions::transport_sockets::raw_buffer::v3::RawBuffer;
use model::kinds::tls_version::TlsVersion;

use crate::envoy::cluster::cluster::TransportSocketMatch;
use crate::envoy::core::config_source::ConfigSourceSpecifier;
use crate::envoy::core::grpc_service::{EnvoyGrpc, TargetSpecifier};
use crate::envoy::core::{
    ApiConfigSource, ApiVersion, ConfigSource, DataSource, GrpcService, TransportSocket, api_config_source::ApiType,
    data_source::Specifier, transport_socket,
};
use crate::envoy::matcher::{StringMatcher, string_matcher::MatchPattern};
use crate::envoy::tls::common_tls_context::{CombinedCertificateValidationContext, ValidationContextType};
use crate::envoy::tls::subject_alt_name_matcher::SanType;
use crate::envoy::tls::tls_parameters::TlsProtocol;
use crate::envoy::tls::{
    CertificateValidationContext, CommonTlsContext, DownstreamTlsContext, SdsSecretConfig, SubjectAltNameMatcher,
    TlsParameters, UpstreamTlsContext,
};
use crate::envoy::{BoolValue, UInt32Value, ads_source, pack, string_struct};
use crate::names::{SPIRE_AGENT, TRUST_BUNDLE};

/// Name of the secret with the CAs of all trust domains, from a SPIRE agent.
const SPIRE_ALL_BUNDLES: &str = "ALL";
/// The ALPN protocol between sidecars.
pub(crate) const MESH_ALPN: &str = "kuma";

/// Where certificates and trust bundles come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SecretSource {
    /// From this control plane, over the same stream as all other resources.
    ControlPlane,
    /// From the local SPIRE agent.
    SpireAgent,
}

/// The identity of a proxy in TLS contexts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TlsIdentity {
    /// Name of the secret with the certificate.
    pub certificate: String,
    pub source: SecretSource,
}

impl TlsIdentity {
    /// An identity issued by the control plane. The secret has the name of its MeshIdentity.
    pub fn issued(mesh_identity: &str) -> Self {
        Self { certificate: mesh_identity.to_owned(), source: SecretSource::ControlPlane }
    }

    /// An identity from the local SPIRE agent. The secret has the name of the SPIFFE ID.
    pub fn for_spire(spiffe_id: &str) -> Self {
        Self { certificate: spiffe_id.to_owned(), source: SecretSource::SpireAgent }
    }

    fn secret(&self, name: &str) -> SdsSecretConfig {
        let source = match self.source {
            SecretSource::ControlPlane => ads_source(),
            SecretSource::SpireAgent => spire_source(),
        };
        SdsSecretConfig { name: name.to_owned(), sds_config: Some(source) }
    }

    fn common(&self, sans: Vec<SubjectAltNameMatcher>, alpn: Vec<String>) -> CommonTlsContext {
        let bundle = match self.source {
            SecretSource::ControlPlane => TRUST_BUNDLE,
            SecretSource::SpireAgent => SPIRE_ALL_BUNDLES,
        };
        CommonTlsContext {
            alpn_protocols: alpn,
            tls_certificate_sds_secret_configs: vec![self.secret(&self.certificate)],
            validation_context_type: Some(ValidationContextType::CombinedValidationContext(
                CombinedCertificateValidationContext {
                    default_validation_context: Some(CertificateValidationContext {
                        match_typed_subject_alt_names: sans,
                        ..Default::default()
                    }),
                    validation_context_sds_secret_config: Some(self.secret(bundle)),
                    ..Default::default()
                },
            )),
            ..Default::default()
        }
    }

    /// The TLS context of inbounds. It accepts clients of these trust domains, in order. With SPIRE only
    /// the agent's trust bundle matters.
    pub fn downstream<'a>(
        &self,
        trust_domains: impl IntoIterator<Item = &'a str>,
        params: Option<TlsParameters>,
    ) -> DownstreamTlsContext {
        let sans = match self.source {
            SecretSource::ControlPlane => {
                trust_domains.into_iter().map(|td| prefix_san(SanType::Uri, &format!("spiffe://{td}/"))).collect()
            }
            SecretSource::SpireAgent => Vec::new(),
        };
        DownstreamTlsContext {
            require_client_certificate: Some(BoolValue { value: true }),
            common_tls_context: Some(CommonTlsContext { tls_params: params, ..self.common(sans, Vec::new()) }),
            ..Default::default()
        }
    }

    /// The TLS context for a destination. It sends this SNI and accepts exactly these SPIFFE IDs.
    ///
    /// Without any SPIFFE ID no server is accepted, because to Envoy an empty list would mean "any
    /// workload of a trusted domain".
    pub fn upstream(&self, sni: &str, spiffe_ids: &BTreeSet<String>) -> UpstreamTlsContext {
        let mut sans: Vec<_> = spiffe_ids.iter().map(|id| exact_san(SanType::Uri, id)).collect();
        if sans.is_empty() {
            sans.push(exact_san(SanType::Uri, ""));
        }
        self.client(sni, sans, None)
    }

    /// The same for any trusted workload. Each connection must name the SPIFFE IDs that it accepts.
    pub(crate) fn upstream_to_any(&self, sni: &str, params: Option<TlsParameters>) -> UpstreamTlsContext {
        // A resumed session would skip that check.
        let max_session_keys = Some(UInt32Value { value: 0 });
        UpstreamTlsContext { max_session_keys, ..self.client(sni, vec![prefix_san(SanType::Uri, "spiffe://")], params) }
    }

    fn client(&self, sni: &str, sans: Vec<SubjectAltNameMatcher>, params: Option<TlsParameters>) -> UpstreamTlsContext {
        UpstreamTlsContext {
            sni: sni.to_owned(),
            common_tls_context: Some(CommonTlsContext {
                tls_params: Some(client_params(params.unwrap_or_default())),
                ..self.common(sans, vec![MESH_ALPN.to_owned()])
            }),
            ..Default::default()
        }
    }
}

fn spire_source() -> ConfigSource {
    let agent = EnvoyGrpc { cluster_name: SPIRE_AGENT.to_owned(), ..Default::default() };
    ConfigSource {
        resource_api_version: ApiVersion::V3.into(),
        config_source_specifier: Some(ConfigSourceSpecifier::ApiConfigSource(ApiConfigSource {
            api_type: ApiType::Grpc.into(),
            transport_api_version: ApiVersion::V3.into(),
            grpc_services: vec![GrpcService {
                target_specifier: Some(TargetSpecifier::EnvoyGrpc(agent)),
                ..Default::default()
            }],
            ..Default::default()
        })),
        ..Default::default()
    }
}

/// TLS parameters for versions from `min` to `max`. If one limit is missing, Envoy's default for it could contradict
/// the other one (at most 1.2 as a client, 1.3 as a server), so it is set explicitly.
pub fn version_params(min: TlsProtocol, max: TlsProtocol) -> TlsParameters {
    let (min, max) = match (min, max) {
        (TlsProtocol::TlSv13, TlsProtocol::TlsAuto) => (min, TlsProtocol::TlSv13),
        (TlsProtocol::TlsAuto, TlsProtocol::TlSv10 | TlsProtocol::TlSv11) => (TlsProtocol::TlSv10, max),
        as_stated => as_stated,
    };
    TlsParameters {
        tls_minimum_protocol_version: min.into(),
        tls_maximum_protocol_version: max.into(),
        ..Default::default()
    }
}

/// The parameters for a client: it offers TLS 1.3 unless a maximum is set. Envoy's default maximum is 1.2.
pub fn client_params(mut params: TlsParameters) -> TlsParameters {
    if params.tls_maximum_protocol_version() == TlsProtocol::TlsAuto {
        params.set_tls_maximum_protocol_version(TlsProtocol::TlSv13);
    }
    params
}

/// The version as Envoy names it; an absent one is Envoy's to choose.
pub fn protocol_version(version: Option<&TlsVersion>) -> TlsProtocol {
    match version {
        Some(TlsVersion::Tls10) => TlsProtocol::TlSv10,
        Some(TlsVersion::Tls11) => TlsProtocol::TlSv11,
        Some(TlsVersion::Tls12) => TlsProtocol::TlSv12,
        Some(TlsVersion::Tls13) => TlsProtocol::TlSv13,
        Some(TlsVersion::Auto | TlsVersion::Unknown(_)) | None => TlsProtocol::TlsAuto,
    }
}

/// A TLS context as a transport socket.
pub fn transport_socket<T: prost::Message + prost::Name>(context: &T) -> TransportSocket {
    TransportSocket {
        name: "envoy.transport_sockets.tls".to_owned(),
        config_type: Some(transport_socket::ConfigType::TypedConfig(pack(context))),
    }
}

/// Makes a cluster connect without TLS to the endpoints that have this tag.
pub(crate) fn plaintext_match(name: &str, tag: (&str, &str)) -> TransportSocketMatch {
    let config_type = Some(transport_socket::ConfigType::TypedConfig(pack(&RawBuffer::default())));
    TransportSocketMatch {
        name: name.to_owned(),
        r#match: Some(string_struct([tag])),
        transport_socket: Some(TransportSocket { name: "envoy.transport_sockets.raw_buffer".to_owned(), config_type }),
    }
}

/// Bytes that are part of the message.
pub fn inline_bytes(bytes: &[u8]) -> DataSource {
    DataSource { specifier: Some(Specifier::InlineBytes(bytes.to_vec())), ..Default::default() }
}

/// Matches a name exactly.
pub fn exact_san(kind: SanType, text: &str) -> SubjectAltNameMatcher {
    san(kind, MatchPattern::Exact(text.to_owned()))
}

/// Matches names with this prefix.
pub fn prefix_san(kind: SanType, text: &str) -> SubjectAltNameMatcher {
    san(kind, MatchPattern::Prefix(text.to_owned()))
}

pub(crate) fn san(kind: SanType, pattern: MatchPattern) -> SubjectAltNameMatcher {
    SubjectAltNameMatcher {
        san_type: kind.into(),
        matcher: Some(StringMatcher { match_pattern: Some(pattern), ..Default::default() }),
        ..Default::default()
    }
}
