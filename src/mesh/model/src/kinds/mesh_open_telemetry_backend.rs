//! MeshOpenTelemetryBackend: a collector that policies refer to.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::conditions::ConditionsStatus;
use super::registered::{SpecType, with_status};
use super::rules::{self, MUST_NOT_BE_EMPTY, one_of};
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// An OpenTelemetry collector that MeshAccessLog, MeshMetric and MeshTrace can refer to.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MeshOpenTelemetryBackend {
    /// The address of the collector. Default: the node of the proxy.
    pub endpoint: Option<CollectorEndpoint>,
    /// The OTLP transport. Default: `grpc`.
    pub protocol: Option<OtelProtocol>,
    /// How the `OTEL_EXPORTER_OTLP_*` variables of `kuma-dp` are used.
    pub env: Option<Env>,
}

/// Where a collector is.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CollectorEndpoint {
    /// The IP address or DNS name. Default: the node of the proxy.
    pub address: Option<String>,
    /// The port of the collector. Default: `4317`.
    pub port: Option<i32>,
    /// A path before `v1/<signal>`, for HTTP.
    pub path: Option<String>,
}

text_enum! {
    /// What a collector speaks.
    pub enum OtelProtocol {
        /// OTLP over gRPC.
        Grpc = "grpc",
        /// OTLP over HTTP.
        Http = "http",
    }
}

text_enum! {
    /// Whether the environment counts.
    pub enum EnvMode {
        /// It does not.
        Disabled = "Disabled",
        /// It does when it says something.
        Optional = "Optional",
        /// It must say something.
        Required = "Required",
    }
}

text_enum! {
    /// Who wins.
    pub enum EnvPrecedence {
        /// The resource.
        ExplicitFirst = "ExplicitFirst",
        /// The environment.
        EnvFirst = "EnvFirst",
    }
}

/// What the environment of kuma-dp may say.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Env {
    /// Whether the variables are ignored, used if present, or required. Default: `Optional`.
    #[schemars(extend("default" = "Optional"))]
    pub mode: Option<EnvMode>,
    /// Whether the variables or this resource take precedence. Default: `EnvFirst`.
    #[schemars(extend("default" = "EnvFirst"))]
    pub precedence: Option<EnvPrecedence>,
    /// Allows separate variables for logs, metrics and traces. Default: `true`.
    pub allow_signal_overrides: Option<bool>,
}

impl SpecType for MeshOpenTelemetryBackend {
    derive_schema!(MeshOpenTelemetryBackend);

    fn check(&self, violations: &mut Violations) {
        if let Some(endpoint) = &self.endpoint {
            match endpoint.address.as_deref() {
                Some("") => violations.add("spec.endpoint.address", MUST_NOT_BE_EMPTY),
                Some(address) => rules::host(violations, "spec.endpoint.address", address),
                None => {}
            }
            if let Some(port) = endpoint.port {
                rules::port(violations, "spec.endpoint.port", port.into());
            }
            let speaks_http = self.protocol == Some(OtelProtocol::Http);
            if let Some(path) = endpoint.path.as_deref().filter(|path| !path.is_empty()) {
                violations.nest("spec.endpoint.path", path_violations(path, speaks_http));
            }
        }
        if self.protocol.as_ref().is_some_and(|protocol| !protocol.is_known()) {
            violations.add("spec.protocol", one_of("protocol", OtelProtocol::TEXTS));
        }
        if let Some(Env { mode, precedence, .. }) = &self.env {
            if mode.as_ref().is_some_and(|mode| !mode.is_known()) {
                violations.add("spec.env.mode", one_of("mode", EnvMode::TEXTS));
            }
            if precedence.as_ref().is_some_and(|precedence| !precedence.is_known()) {
                violations.add("spec.env.precedence", one_of("precedence", EnvPrecedence::TEXTS));
            }
        }
    }
}

fn path_violations(path: &str, speaks_http: bool) -> Violations {
    let mut violations = Violations::new();
    if !speaks_http {
        violations.add("", "must not be set when protocol is grpc");
        return violations;
    }
    if !path.starts_with('/') {
        violations.add("", "must start with /");
    }
    if path.contains(['?', '#']) {
        violations.add("", "must not contain query or fragment");
    }
    violations
}

pub(crate) const CODEC: Codec = with_status::<MeshOpenTelemetryBackend, ConditionsStatus>();
