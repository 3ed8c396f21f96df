//! MeshMetric: which metrics proxies give, and to whom.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::conditions::ConditionsStatus;
use super::duration::GoDuration;
use super::otel_backend_ref::{self, OtelBackendRef};
use super::registered::{SpecType, with_status};
use super::rules::{self, MUST_BE_DEFINED};
use super::target_ref::{self, TargetRef};
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

mod name_pattern;

use name_pattern::written_out_len;
pub use name_pattern::{NamePattern, PatternError, metric_name_pattern};

/// Publishes the metrics of proxies and applications to Prometheus or OpenTelemetry.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshMetric {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration to apply.
    pub default: MetricConf,
}

/// Which metrics are given, and to whom.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MetricConf {
    /// Selects the metrics of Envoy.
    pub sidecar: Option<Sidecar>,
    /// Prometheus endpoints of the application, whose metrics the proxy publishes with its own.
    pub applications: Option<Vec<Application>>,
    /// Where metrics are published.
    pub backends: Option<Vec<MetricBackend>>,
}

impl MetricConf {
    /// The ports on which the proxy serves Prometheus.
    pub fn prometheus_ports(&self) -> impl Iterator<Item = u16> {
        self.backends.iter().flatten().filter_map(MetricBackend::prometheus).map(Prometheus::listen_port)
    }
}

/// Metrics of Envoy.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Sidecar {
    /// Selects metrics by profile and by name.
    pub profiles: Option<Profiles>,
    /// Includes metrics that were never updated.
    pub include_unused: Option<bool>,
}

/// Which metrics of Envoy are given.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Profiles {
    /// Predefined sets of metrics.
    pub append_profiles: Option<Vec<Profile>>,
    /// Metrics to remove from the profiles.
    pub exclude: Option<Vec<Selector>>,
    /// Metrics to add. This takes precedence over `exclude`.
    pub include: Option<Vec<Selector>>,
}

text_enum! {
    /// Known sets of metrics.
    pub enum ProfileName {
        /// All.
        All = "All",
        /// Those of the dashboards.
        Basic = "Basic",
        /// None.
        None = "None",
    }
}

/// A known set of metrics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Profile {
    /// The name of the profile.
    pub name: ProfileName,
}

text_enum! {
    /// How a metric's name is compared.
    pub enum SelectorType {
        /// Starts with.
        Prefix = "Prefix",
        /// Matches an expression.
        Regex = "Regex",
        /// Equal.
        Exact = "Exact",
        /// Contains.
        Contains = "Contains",
    }
}

/// Metrics by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Selector {
    /// How the name is compared.
    #[serde(rename = "type")]
    pub kind: SelectorType,
    /// The name of a metric, a part of it, or a regular expression.
    #[serde(rename = "match")]
    pub matched: String,
}

/// Metrics of the workload.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Application {
    /// The name of the application in its metrics.
    pub name: Option<String>,
    /// The path at which the application serves metrics.
    #[schemars(extend("default" = "/metrics"))]
    pub path: Option<String>,
    /// The address at which it serves them. Default: that of the workload.
    pub address: Option<String>,
    /// The port on which the application serves metrics.
    pub port: u32,
}

text_enum! {
    /// Types of backends.
    pub enum MetricBackendType {
        /// Prometheus, which asks for metrics.
        Prometheus = "Prometheus",
        /// An OpenTelemetry collector, which gets them.
        OpenTelemetry = "OpenTelemetry",
    }
}

/// Who gets metrics.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetricBackend {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: MetricBackendType,
    /// Serves metrics for Prometheus to scrape.
    prometheus: Option<Prometheus>,
    /// Pushes metrics to an OpenTelemetry collector.
    open_telemetry: Option<OtelMetricBackend>,
}

/// Prometheus.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Prometheus {
    /// Only the Prometheus with this `client_id` in its `kuma_sd_configs` discovers the proxy. Default: any.
    pub client_id: Option<String>,
    /// The port on which the proxy serves metrics.
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(extend("default" = 5670))]
    pub port: u32,
    /// The path at which the proxy serves metrics.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("default" = "/metrics"))]
    pub path: String,
    /// TLS on that port.
    pub tls: Option<PrometheusTls>,
}

impl Prometheus {
    /// The port on which the proxy serves its metrics.
    pub fn listen_port(&self) -> u16 {
        const DEFAULT_PORT: u16 = 5670;
        u16::try_from(self.port).ok().filter(|port| *port > 0).unwrap_or(DEFAULT_PORT)
    }

    /// The Prometheus that may ask, if it is named.
    pub fn client(&self) -> Option<&str> {
        self.client_id.as_deref().filter(|id| !id.is_empty())
    }
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

text_enum! {
    /// TLS towards Prometheus.
    pub enum PrometheusTlsMode {
        /// None.
        Disabled = "Disabled",
        /// With a certificate that is given to kuma-dp.
        ProvidedTls = "ProvidedTLS",
        /// With the certificate of the mesh.
        ActiveMtlsBackend = "ActiveMTLSBackend",
    }
}

/// TLS towards Prometheus.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PrometheusTls {
    /// `ProvidedTLS` uses the certificate in `--metrics-cert-path` of `kuma-dp`, and `ActiveMTLSBackend` that of the mesh.
    #[schemars(extend("default" = "Disabled"))]
    pub mode: Option<PrometheusTlsMode>,
}

/// An OpenTelemetry collector.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OtelMetricBackend {
    /// The time between pushes. Default: `1m`.
    pub refresh_interval: Option<GoDuration>,
    /// The MeshOpenTelemetryBackend that describes the collector.
    pub backend_ref: Option<OtelBackendRef>,
}

impl SpecType for MeshMetric {
    derive_schema!(MeshMetric);

    // The paths have a segment in singular beside the one in plural, as those of the reference.
    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        for (i, application) in self.default.applications.iter().flatten().enumerate() {
            let path = format!("spec.default.applications.application[{i}]");
            rules::port(violations, &path, application.port.into());
        }
        for (i, backend) in self.default.backends.iter().flatten().enumerate() {
            violations.nest(&format!("spec.default.backends.backend[{i}]"), backend.violations());
        }
        check_listeners(violations, self.default.backends.as_deref().unwrap_or_default());
        if let Some(profiles) = self.default.sidecar.as_ref().and_then(|sidecar| sidecar.profiles.as_ref()) {
            violations.nest("spec.default.sidecar.profiles", profiles.violations());
        }
    }
}

/// Each Prometheus has a listener of its own at every proxy, which needs a port and a name of its own.
fn check_listeners(violations: &mut Violations, backends: &[MetricBackend]) {
    let mut by_port = BTreeMap::new();
    let mut by_client = BTreeMap::new();
    for (i, prometheus) in backends.iter().enumerate().filter_map(|(i, backend)| Some((i, backend.prometheus()?))) {
        let path = format!("spec.default.backends.backend[{i}]");
        let first = *by_port.entry(prometheus.port).or_insert(i);
        if first != i {
            let message = format!("must differ from the port of backend[{first}], which is {}", prometheus.port);
            violations.add(format!("{path}.port"), message);
        }
        let first = *by_client.entry(prometheus.client()).or_insert(i);
        if first != i {
            violations.add(format!("{path}.clientId"), format!("must differ from the clientId of backend[{first}]"));
        }
    }
}

impl MetricBackend {
    /// The section `prometheus`, if the backend has that type.
    pub fn prometheus(&self) -> Option<&Prometheus> {
        self.prometheus.as_ref().filter(|_| self.kind == MetricBackendType::Prometheus)
    }

    /// The section `openTelemetry`, if the backend has that type.
    pub fn open_telemetry(&self) -> Option<&OtelMetricBackend> {
        self.open_telemetry.as_ref().filter(|_| self.kind == MetricBackendType::OpenTelemetry)
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        match &self.kind {
            MetricBackendType::Prometheus => match &self.prometheus {
                None => violations.add("prometheus", MUST_BE_DEFINED),
                Some(prometheus) => {
                    rules::port(&mut violations, "port", prometheus.port.into());
                    let texts = [("path", &*prometheus.path), ("clientId", prometheus.client().unwrap_or_default())];
                    for (field, _) in texts.into_iter().filter(|(_, text)| text.len() > PROMETHEUS_TEXT_LEN_MAX) {
                        violations.add(field, format!("must have at most {PROMETHEUS_TEXT_LEN_MAX} bytes"));
                    }
                }
            },
            MetricBackendType::OpenTelemetry => match &self.open_telemetry {
                None => violations.add("openTelemetry", MUST_BE_DEFINED),
                Some(backend) => {
                    let mut inner = Violations::new();
                    otel_backend_ref::check(&mut inner, backend.backend_ref.as_ref());
                    violations.nest("openTelemetry", inner);
                }
            },
            MetricBackendType::Unknown(_) => violations.add("", "unrecognized type"),
        }
        violations
    }
}

/// The length of the path and the client of a Prometheus backend, in bytes. Monitoring assignments repeat them for each Dataplane.
const PROMETHEUS_TEXT_LEN_MAX: usize = 512;

/// How many selectors each list of a profile may have.
const SELECTORS_LEN_MAX: usize = 500;
/// The length of their texts together, in bytes.
const SELECTORS_TEXT_LEN_MAX: usize = 64 << 10;

impl Profiles {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        for (name, selectors) in [("exclude", &self.exclude), ("include", &self.include)] {
            if selectors.as_ref().is_some_and(|selectors| selectors.len() > SELECTORS_LEN_MAX) {
                violations.add(name, format!("must have at most {SELECTORS_LEN_MAX} items"));
                continue;
            }
            if selectors.iter().flatten().map(|selector| selector.matched.len()).sum::<usize>() > SELECTORS_TEXT_LEN_MAX
            {
                violations.add(name, format!("must match by at most {SELECTORS_TEXT_LEN_MAX} bytes of text together"));
                continue;
            }
            let expressions = selectors.iter().flatten().filter(|selector| selector.kind == SelectorType::Regex);
            if expressions.map(|selector| written_out_len(&selector.matched)).sum::<usize>() > SELECTORS_TEXT_LEN_MAX {
                let limit =
                    format!("at most {SELECTORS_TEXT_LEN_MAX} bytes together, with their repetitions written out");
                violations.add(name, format!("must have regular expressions of {limit}"));
                continue;
            }
            for (i, selector) in selectors.iter().flatten().enumerate() {
                match &selector.kind {
                    SelectorType::Regex => {
                        if let Err(why) = metric_name_pattern(&selector.matched) {
                            violations.add(format!("{name}[{i}].match"), why.to_string());
                        }
                    }
                    SelectorType::Unknown(kind) => violations.add(
                        format!("{name}[{i}].type"),
                        format!("unrecognized type '{kind}' - 'Regex', 'Prefix', 'Exact' are supported"),
                    ),
                    SelectorType::Prefix | SelectorType::Exact | SelectorType::Contains => {}
                }
            }
        }
        for (i, profile) in self.append_profiles.iter().flatten().enumerate() {
            if let ProfileName::Unknown(name) = &profile.name {
                violations.add(
                    format!("appendProfiles[{i}].name"),
                    format!("unrecognized profile name '{name}' - 'All', 'None', 'Basic' are supported"),
                );
            }
        }
        violations
    }
}

pub(crate) const CODEC: Codec = with_status::<MeshMetric, ConditionsStatus>();
