//! MeshExternalService: a destination outside the mesh.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use super::data_source::{DataSourceType, SecureDataSource};
use super::destination::{Address, HostnameGeneratorStatus, Vip};
use super::destination_ports;
use super::protocol::Protocol;
use super::registered::{SpecType, with_status};
use super::rules::{self, MUST_NOT_BE_EMPTY, one_of};
use super::text_enum::text_enum;
use super::tls_version::TlsVersionRange;
use crate::codec::{Codec, Document};
use crate::identifiers::names::is_dns_name;
use crate::registry;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Makes a server outside the mesh a destination for workloads and policies.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct MeshExternalService {
    /// The port and protocol with which workloads call the service.
    #[serde(rename = "match")]
    pub matched: ExternalMatch,
    /// Accepted for compatibility with Kuma. There are no extensions.
    pub extension: Option<TypedExtension>,
    /// The real addresses of the service.
    pub endpoints: Option<Vec<ExternalEndpoint>>,
    /// Lets the proxy open TLS connections to the endpoints.
    pub tls: Option<ExternalServiceTls>,
    /// The MeshGateways that call the endpoints themselves, without a zone egress. They get the keys in `tls`. Not in Kuma.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub direct_gateways: Vec<String>,
}

impl MeshExternalService {
    /// Whether the MeshGateway with this name calls the endpoints without a zone egress.
    pub fn is_direct_for(&self, gateway: &str) -> bool {
        self.direct_gateways.iter().any(|name| name == gateway)
    }

    /// The TLS settings, if they are enabled.
    pub fn enabled_tls(&self) -> Option<&ExternalServiceTls> {
        self.tls.as_ref().filter(|tls| tls.enabled == Some(true))
    }

    /// A warning if it has settings for TLS, and `enabled: false`. That is also how a missing `enabled` used to be stored.
    pub fn explain_unused_tls(&self) -> Option<&'static str> {
        let tls = self.tls.as_ref().filter(|tls| tls.enabled == Some(false))?;
        (tls.verification.is_some() || tls.version.is_some() || tls.allow_renegotiation).then_some(
            "spec.tls.enabled is false, so the service is called in plaintext: set it to true, or remove spec.tls",
        )
    }

    /// Where it runs; empty when an extension provides that.
    pub fn endpoints(&self) -> &[ExternalEndpoint] {
        self.endpoints.as_deref().unwrap_or(&[])
    }

    /// The section in identifiers: its only port.
    pub fn section_name(&self) -> String {
        self.matched.port.to_string()
    }
}

text_enum! {
    /// How an external service is recognised.
    pub enum ExternalMatchType {
        /// By hostnames that generators make.
        HostnameGenerator = "HostnameGenerator",
    }
}

/// How proxies of the mesh see an external service.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["port"]))]
pub struct ExternalMatch {
    /// Workloads call the service by a name from a HostnameGenerator.
    #[serde(rename = "type")]
    #[schemars(extend("default" = "HostnameGenerator"))]
    pub kind: Option<ExternalMatchType>,
    /// The port that workloads call.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// The protocol that workloads use.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("default" = "tcp", "enum" = ["tcp", "grpc", "http", "http2"]))]
    pub protocol: String,
}

impl ExternalMatch {
    /// Its port in the mesh; 0 when it is out of range.
    pub fn number(&self) -> u32 {
        u32::try_from(self.port).unwrap_or(0)
    }

    /// Its protocol.
    pub fn parsed_protocol(&self) -> Protocol {
        Protocol::parse(&self.protocol)
    }
}

/// An extension by type, with free configuration.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct TypedExtension {
    /// The type of the extension.
    #[serde(rename = "type")]
    pub kind: String,
    /// The configuration of the extension.
    pub config: Option<Value>,
}

/// Where an external service runs.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ExternalEndpoint {
    /// The IP address or DNS name of the server.
    #[schemars(length(min = 1))]
    pub address: String,
    /// The port of the server.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// Endpoints with a lower number are preferred while they are healthy.
    #[schemars(range(min = 0, max = 128))]
    pub priority: Option<i32>,
}

/// TLS towards an external service.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ExternalServiceTls {
    /// Whether to use TLS. It must be set: without `true`, the other fields have no effect.
    pub enabled: Option<bool>,
    /// The allowed TLS versions.
    pub version: Option<TlsVersionRange>,
    /// Whether the server may renegotiate.
    #[schemars(extend("default" = false))]
    pub allow_renegotiation: bool,
    /// How the server is verified.
    pub verification: Option<Verification>,
}

text_enum! {
    /// What of a server's certificate is verified.
    pub enum VerificationMode {
        /// Its authority alone.
        SkipSan = "SkipSAN",
        /// Its names alone.
        SkipCa = "SkipCA",
        /// Both.
        Secured = "Secured",
        /// Nothing.
        SkipAll = "SkipAll",
    }
}

/// How a server is verified.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Verification {
    /// `Secured` verifies the CA and the name of the server. The other modes skip one or both checks.
    #[schemars(extend("default" = "Secured"))]
    pub mode: Option<VerificationMode>,
    /// The server name to send and to expect.
    pub server_name: Option<String>,
    /// The certificate of the server must have one of these names.
    pub subject_alt_names: Option<Vec<SanMatch>>,
    /// The CA that signed the certificate of the server, as PEM. Default: the system's CAs.
    pub ca_cert: Option<SecureDataSource>,
    /// The client certificate for mutual TLS, as PEM.
    pub client_cert: Option<SecureDataSource>,
    /// The private key of the client certificate, as PEM.
    pub client_key: Option<SecureDataSource>,
}

text_enum! {
    /// How a subject alternative name is compared.
    pub enum SanMatchType {
        /// Equal.
        Exact = "Exact",
        /// Starts with.
        Prefix = "Prefix",
    }
}

/// A subject alternative name to expect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SanMatch {
    /// Whether `value` is a whole name or a prefix.
    #[serde(rename = "type", default = "exact")]
    #[schemars(extend("default" = "Exact"))]
    pub kind: SanMatchType,
    /// The name or prefix.
    pub value: String,
}

fn exact() -> SanMatchType {
    SanMatchType::Exact
}

/// Status of a MeshExternalService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshExternalServiceStatus {
    /// Its virtual address.
    pub vip: Vip,
    /// The DNS names of the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<Address>,
    /// The result of each HostnameGenerator that selects the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hostname_generators: Vec<HostnameGeneratorStatus>,
}

impl SpecType for MeshExternalService {
    derive_schema!(MeshExternalService);

    fn check(&self, violations: &mut Violations) {
        if let Some(ExternalMatchType::Unknown(kind)) = &self.matched.kind {
            violations
                .add("spec.match.type", format!("unrecognized type '{kind}' - only 'HostnameGenerator' is supported"));
        }
        rules::port(violations, "spec.match.port", self.matched.port.into());
        if !PROTOCOLS.contains(&self.matched.protocol.as_str()) {
            violations.add("spec.match.protocol", one_of("protocol", PROTOCOLS));
        }
        // Each gets a copy of the labels in zone egresses.
        const ENDPOINTS_MAX: usize = 256;
        if self.endpoints().len() > ENDPOINTS_MAX {
            violations.add("spec.endpoints", format!("must have at most {ENDPOINTS_MAX} items"));
        }
        if let Some(extension) = &self.extension {
            if extension.kind.is_empty() {
                violations.add("spec.extension.type", MUST_NOT_BE_EMPTY);
            }
        } else {
            for (i, endpoint) in self.endpoints().iter().enumerate() {
                rules::host(violations, &format!("spec.endpoints[{i}].address"), &endpoint.address);
                rules::port(violations, &format!("spec.endpoints[{i}].port"), endpoint.port.into());
            }
        }
        if let Some(tls) = &self.tls {
            violations.nest("spec.tls", tls.violations(self.extension.is_some()));
        }
    }

    fn warnings(&self, document: &Document<'_>) -> Vec<String> {
        let mut warnings = destination_ports::warnings(registry::MESH_EXTERNAL_SERVICE, document);
        warnings.extend(self.explain_unused_tls().map(str::to_owned));
        warnings
    }
}

const PROTOCOLS: &[&str] = &["tcp", "grpc", "http", "http2"];

impl ExternalServiceTls {
    /// The violations; with an extension only those of data sources.
    fn violations(&self, extended: bool) -> Violations {
        let mut violations = Violations::new();
        if let Some(version) = self.version.as_ref().filter(|_| !extended) {
            violations.nest("version", version.violations());
        }
        if let Some(verification) = &self.verification {
            if !extended {
                violations.nest("verification", verification.violations());
            }
            violations.nest("verification", verification.source_violations());
        }
        violations
    }
}

impl Verification {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.server_name.as_ref().is_some_and(|name| !is_dns_name(name)) {
            violations.add("serverName", "must be a valid DNS name");
        }
        if matches!(&self.mode, Some(VerificationMode::Unknown(mode)) if !mode.is_empty()) {
            violations.add("mode", one_of("mode", &["SkipSAN", "SkipCA", "SkipAll", "Secured"]));
        }
        for (i, san) in self.subject_alt_names.iter().flatten().enumerate() {
            if !san.kind.is_known() {
                violations.add(format!("subjectAltNames[{i}].type"), one_of("type", &["Prefix", "Exact"]));
            }
            if san.kind == SanMatchType::Prefix && san.value.is_empty() {
                violations.add(format!("subjectAltNames[{i}].value"), MUST_NOT_BE_EMPTY);
            }
        }
        match (&self.client_cert, &self.client_key) {
            (Some(_), None) => violations.add("clientKey", "must be defined when clientCert is defined"),
            (None, Some(_)) => violations.add("clientCert", "must be defined when clientKey is defined"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        violations
    }

    fn source_violations(&self) -> Violations {
        let mut violations = Violations::new();
        for (path, source) in
            [("caCert", &self.ca_cert), ("clientCert", &self.client_cert), ("clientKey", &self.client_key)]
        {
            let Some(source) = source else { continue };
            if matches!(source.kind, DataSourceType::File | DataSourceType::EnvVar) {
                violations.add(
                    format!("{path}.type"),
                    format!("{} must be one of: Secret, InsecureInline", source.kind.as_str()),
                );
            } else {
                violations.nest(path, source.violations());
            }
        }
        violations
    }
}

pub(crate) const CODEC: Codec = with_status::<MeshExternalService, MeshExternalServiceStatus>();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_prefix_of_a_name_is_refused_as_by_envoy() {
        let names = serde_json::json!({"subjectAltNames": [{"type": "Prefix", "value": ""}]});
        let violations = serde_json::from_value::<Verification>(names).unwrap().violations().to_string();
        assert!(violations.contains("subjectAltNames[0].value"), "{violations}");
    }
}
