//! Converts a MeshExternalService for a zone egress.

use model::Kri;
use model::kinds::data_source::{DataSourceType, SecureDataSource};
use model::kinds::mesh_external_service::{
    ExternalServiceTls as TlsSpec, MeshExternalService, SanMatch, SanMatchType, Verification, VerificationMode,
};
use model::kinds::references::{Material, has_private_key};
use model::{Labels, Resource};

use super::external_tls::{ExternalTls, ServerName, Verify};
use super::outbound::{Endpoint, Locality};
use super::tls::protocol_version;
use super::zone_proxy::egress::ExternalDestination;
use crate::protocol::Protocol;

/// Why TLS certificates or keys cannot be read. The service then has no endpoints, and no zone egress
/// offers it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MaterialError {
    /// An inline value has a key where a certificate is expected.
    #[error("insecureInline holds a private key, expected a certificate")]
    Inline,
    /// This type of data source is not allowed.
    #[error("datasource type: {0} is not supported on MeshExternalService")]
    Source(String),
    /// The mesh has no such Secret, the Secret has other content, or it belongs to the control plane. The message is
    /// the same in all cases, so that it does not reveal which Secrets exist.
    #[error("secret {name} not found, or it does not hold {}", .takes.name())]
    Secret {
        name: String,
        /// The expected content.
        takes: Material,
    },
    /// The data source is incomplete.
    #[error("the datasource has no {0}")]
    Empty(&'static str),
}

/// The service as an egress offers it; `secret` takes material out of the Secrets of the mesh.
///
/// # Errors
/// When TLS certificates or keys cannot be read.
pub fn external_destination(
    resource: &Resource,
    spec: &MeshExternalService,
    secret: impl Fn(&str, Material) -> Option<String>,
) -> Result<ExternalDestination, MaterialError> {
    let protocol = match spec.matched.parsed_protocol() {
        Protocol::Unknown => Protocol::Tcp,
        known => known,
    };
    let tls = match spec.enabled_tls() {
        Some(tls) => Some(external_tls(tls, &secret)?),
        None => None,
    };
    Ok(ExternalDestination {
        kri: Kri::from_resource(resource).with_section(&spec.section_name()),
        protocol,
        endpoints: endpoints(spec, &resource.meta.labels),
        tls,
        route_hosts: Default::default(),
    })
}

fn endpoints(spec: &MeshExternalService, labels: &Labels) -> Vec<Endpoint> {
    let endpoint = |endpoint: &model::kinds::mesh_external_service::ExternalEndpoint| {
        let priority = endpoint.priority.and_then(|priority| u32::try_from(priority).ok()).unwrap_or_default();
        Some(Endpoint {
            address: endpoint.address.clone(),
            port: u16::try_from(endpoint.port).ok()?,
            weight: 1,
            is_last_resort: false,
            tags: labels.clone(),
            locality: Some(Locality { zone: String::new(), sub_zone: format!("priority-{priority}"), priority }),
        })
    };
    spec.endpoints().iter().filter_map(endpoint).collect()
}

fn external_tls(
    spec: &TlsSpec,
    secret: &impl Fn(&str, Material) -> Option<String>,
) -> Result<ExternalTls, MaterialError> {
    let none = Verification::default();
    let verification = spec.verification.as_ref().unwrap_or(&none);
    let read = |source: &Option<SecureDataSource>, takes| {
        source.as_ref().map(|source| material(source, takes, secret)).transpose()
    };
    let range = spec.version.as_ref();
    Ok(ExternalTls {
        verify: match verification.mode {
            Some(VerificationMode::SkipSan) => Verify::SkipSan,
            Some(VerificationMode::SkipCa) => Verify::SkipCa,
            Some(VerificationMode::SkipAll) => Verify::SkipAll,
            Some(VerificationMode::Secured | VerificationMode::Unknown(_)) | None => Verify::Secured,
        },
        server_name: verification.server_name.clone().filter(|name| !name.is_empty()),
        subject_alt_names: verification.subject_alt_names.iter().flatten().map(server_name).collect(),
        ca: read(&verification.ca_cert, Material::Certificates)?,
        client_certificate: read(&verification.client_cert, Material::Certificates)?
            .zip(read(&verification.client_key, Material::PrivateKey)?),
        min_version: protocol_version(range.and_then(|range| range.min.as_ref())),
        max_version: protocol_version(range.and_then(|range| range.max.as_ref())),
        allow_renegotiation: spec.allow_renegotiation,
    })
}

fn material(
    source: &SecureDataSource,
    takes: Material,
    secret: &impl Fn(&str, Material) -> Option<String>,
) -> Result<Vec<u8>, MaterialError> {
    match &source.kind {
        DataSourceType::Secret => {
            let name = &source.secret_ref.as_ref().ok_or(MaterialError::Empty("secretRef"))?.name;
            let value = secret(name, takes).ok_or_else(|| MaterialError::Secret { name: name.clone(), takes })?;
            Ok(value.into_bytes())
        }
        DataSourceType::InsecureInline => {
            let inline = source.insecure_inline.as_ref().ok_or(MaterialError::Empty("insecureInline"))?;
            if takes == Material::Certificates && has_private_key(&inline.value) {
                // Everybody may read the certificates in the configuration of a proxy.
                return takes.take(inline.value.as_bytes()).map(String::into_bytes).ok_or(MaterialError::Inline);
            }
            Ok(inline.value.clone().into_bytes())
        }
        other => Err(MaterialError::Source(other.to_string())),
    }
}

/// Unknown match types are treated as exact, which is stricter.
fn server_name(name: &SanMatch) -> ServerName {
    match name.kind {
        SanMatchType::Prefix => ServerName::Prefix(name.value.clone()),
        SanMatchType::Exact | SanMatchType::Unknown(_) => ServerName::Exact(name.value.clone()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_inline_key_does_not_pass_for_a_certificate() {
        let block = |tag: &str| format!("-----BEGIN {tag}-----\nAAAA\n-----END {tag}-----\n");
        let certificate = block("CERTIFICATE");
        let key = block("EC PRIVATE KEY");
        let certificates = |value: &str| {
            let source = json!({"type": "InsecureInline", "insecureInline": {"value": value}});
            material(&serde_json::from_value(source).unwrap(), Material::Certificates, &|_, _| None).ok()
        };
        assert_eq!(certificates(&format!("{key}{certificate}")), Some(certificate.into_bytes()));
        assert_eq!(certificates(&key), None);
    }
}
