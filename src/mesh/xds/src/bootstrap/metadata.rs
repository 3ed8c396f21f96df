//! Node metadata: what Envoy sends about itself in the first request of a stream.
//!
//! The bootstrap writes it, but any client can send anything. So parsing never panics, and rejects
//! unexpected types where they could change the meaning.

use std::collections::{BTreeMap, BTreeSet};

use model::Resource;
use model::kinds::dataplane_insight::{self, DataplaneInsight};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use serde_with::skip_serializing_none;

use super::feature::Feature;
use super::transparent_proxy::{TransparentProxyConfig, nullable};
use super::version::ProxyVersion;

/// Maximum length of a text field in bytes; longer ones are rejected.
const TEXT_LEN_MAX: usize = 1 << 20;

/// Invalid metadata. The stream must end with `InvalidArgument`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// A field has the wrong JSON type.
    #[error("node metadata {field}: expected {expected}")]
    Type {
        /// Key of the field.
        field: &'static str,
        /// The expected type.
        expected: &'static str,
    },
    /// A nested document is invalid.
    #[error("node metadata {field}: {why}")]
    Shape {
        /// Key of the field.
        field: &'static str,
        /// The error of the decoder.
        why: String,
    },
    /// A text is too long.
    #[error("node metadata {field}: expected at most {TEXT_LEN_MAX} bytes, got {len}")]
    TooLong {
        /// Key of the field.
        field: &'static str,
        len: usize,
    },
}

/// Which `OTEL_EXPORTER_OTLP*` variables of a signal are set in the sidecar. It never contains their
/// values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[allow(clippy::struct_excessive_bools, reason = "a list of presences, as it is on the wire")]
pub struct OtelSignalEnv {
    /// `shared`, `traces`, `logs` or `metrics`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub signal: String,
    /// An endpoint is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub endpoint_present: bool,
    #[serde(rename = "endpointParsedAsURL", skip_serializing_if = "std::ops::Not::not")]
    pub endpoint_parsed_as_url: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub endpoint_has_path: bool,
    /// A protocol is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub protocol_present: bool,
    /// Headers are set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub headers_present: bool,
    /// A timeout is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub timeout_present: bool,
    /// A compression is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compression_present: bool,
    /// `insecure` is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub insecure_present: bool,
    /// A CA is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub certificate_present: bool,
    /// A client certificate is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub client_certificate_present: bool,
    /// A client key is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub client_key_present: bool,
    /// `unknown`, `grpc` or `http/protobuf`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub effective_protocol: String,
    /// `none`, `headers`, `tls` or `mtls`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub effective_auth_mode: String,
    /// Which shared settings the signal overrides.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub override_kinds: Vec<String>,
    /// Invalid variables.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub validation_errors: Vec<String>,
}

/// Which OpenTelemetry variables are set in the sidecar.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OtelEnvInventory {
    /// Whether `kuma-dp` forwards telemetry.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pipe_enabled: bool,
    /// Variables of all signals.
    pub shared: Option<OtelSignalEnv>,
    /// Variables of traces.
    pub traces: Option<OtelSignalEnv>,
    /// Variables of logs.
    pub logs: Option<OtelSignalEnv>,
    /// Variables of metrics.
    pub metrics: Option<OtelSignalEnv>,
    /// Invalid variables.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub validation_errors: Vec<String>,
}

/// The node metadata of a proxy. It is constant during a stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProxyMetadata {
    /// `dataplane` or empty; streams with other values are rejected.
    pub proxy_type: String,
    /// The inline Dataplane as JSON; it is registered.
    pub dataplane_resource: Option<String>,
    /// Port of Envoy's admin interface; 0 means none.
    pub admin_port: u32,
    /// Address of Envoy's admin interface, from the bootstrap.
    pub admin_address: String,
    /// Unix socket of Envoy's admin interface; empty when it uses TCP.
    pub admin_socket_path: String,
    /// Port of the readiness reporter of `kuma-dp`; 0 means unknown.
    pub readiness_port: u32,
    /// Port of the embedded DNS server; 0 means none.
    pub dns_port: u32,
    /// Whether `kuma-dp` proxies application probes.
    pub app_probe_proxy_enabled: bool,
    /// Versions, if sent.
    pub version: Option<ProxyVersion>,
    /// Feature flags, known and unknown.
    pub features: BTreeSet<String>,
    /// Directory of all unix sockets of the proxy.
    pub work_dir: String,
    /// Certificate of the Prometheus listener.
    pub metrics_cert_path: String,
    /// Key of the Prometheus listener.
    pub metrics_key_path: String,
    /// The operating system's CA bundle.
    pub system_ca_path: String,
    /// Whether the machine has IPv6; the default is true.
    pub ipv6_enabled: bool,
    /// Socket of the SPIRE agent; empty means the control plane's default.
    pub spire_socket_path: String,
    /// The transparent proxy configuration of `kuma-dp`.
    pub transparent_proxy: Option<TransparentProxyConfig>,
    /// Which OpenTelemetry variables are set in the sidecar.
    pub otel_env_inventory: Option<OtelEnvInventory>,
    /// Free key-value pairs, such as `HOST_IP`.
    pub dynamic_metadata: BTreeMap<String, String>,
}

impl Default for ProxyMetadata {
    fn default() -> Self {
        Self {
            proxy_type: String::new(),
            dataplane_resource: None,
            admin_port: 0,
            admin_address: String::new(),
            admin_socket_path: String::new(),
            readiness_port: 0,
            dns_port: 0,
            app_probe_proxy_enabled: false,
            version: None,
            features: BTreeSet::new(),
            work_dir: String::new(),
            metrics_cert_path: String::new(),
            metrics_key_path: String::new(),
            system_ca_path: String::new(),
            ipv6_enabled: true,
            spire_socket_path: String::new(),
            transparent_proxy: None,
            otel_env_inventory: None,
            dynamic_metadata: BTreeMap::new(),
        }
    }
}

impl ProxyMetadata {
    /// Parses the metadata of an xDS node: its `Struct` as JSON, or `null`.
    ///
    /// # Errors
    /// When a field has the wrong type. Invalid ports become 0, as in Kuma.
    pub fn parse(metadata: &Value) -> Result<Self, MetadataError> {
        let empty = Map::new();
        let fields = match metadata {
            Value::Null => &empty,
            Value::Object(fields) => fields,
            _ => return Err(MetadataError::Type { field: "", expected: "an object" }),
        };
        let fields = Fields(fields);
        let mut parsed = Self {
            proxy_type: fields.text("dataplane.proxyType")?,
            dataplane_resource: Some(fields.text("dataplane.resource")?).filter(|text| !text.is_empty()),
            admin_port: fields.port("dataplane.admin.port")?,
            admin_address: fields.text("dataplane.admin.address")?,
            admin_socket_path: fields.path("dataplane.admin.socketPath")?,
            readiness_port: fields.port("dataplane.readinessReporter.port")?,
            dns_port: fields.port("dataplane.dns.port")?,
            app_probe_proxy_enabled: fields.text("dataplane.appProbeProxy.enabled")? == "true",
            version: fields.document("version")?,
            features: fields.document::<Vec<String>>("features")?.unwrap_or_default().into_iter().collect(),
            work_dir: fields.path("workdir")?,
            metrics_cert_path: fields.path("metricsCertPath")?,
            metrics_key_path: fields.path("metricsKeyPath")?,
            system_ca_path: fields.path("systemCaPath")?,
            ipv6_enabled: fields.document("ipv6Enabled")?.unwrap_or(true),
            spire_socket_path: fields.path("spireAgent.socketPath")?,
            transparent_proxy: fields.document("transparentProxy")?,
            otel_env_inventory: fields.document("otelEnvInventory")?,
            dynamic_metadata: fields.document("dynamicMetadata")?.unwrap_or_default(),
        };
        parsed.move_dependencies();
        Ok(parsed)
    }

    /// The metadata that is stored in a DataplaneInsight.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn read_insight(insight: &Resource) -> Result<Self, MetadataError> {
        let reported = insight.spec::<DataplaneInsight>().and_then(|insight| Some(insight.metadata.as_ref()?.parse()));
        Self::parse(&reported.map_or(Value::Null, Value::Object))
    }

    /// Whether the proxy supports a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(feature.flag())
    }

    /// The memory of the proxy, if its agent has reported it.
    pub(crate) fn memory_bytes(&self) -> Option<usize> {
        self.number(dataplane_insight::MEMORY_BYTES).filter(|bytes| *bytes > 0)
    }

    /// The worker threads of its Envoy, as a number from 2 to 1,024.
    pub(crate) fn workers(&self) -> usize {
        self.number(dataplane_insight::WORKERS).unwrap_or(0).clamp(2, 1024)
    }

    /// The id of its `kuma-dp` process; empty if it has sent none, or one of more than 64 bytes.
    pub fn agent_id(&self) -> &str {
        self.dynamic_metadata.get(dataplane_insight::AGENT_ID).filter(|id| id.len() <= 64).map_or("", String::as_str)
    }

    fn number(&self, key: &str) -> Option<usize> {
        self.dynamic_metadata.get(key)?.parse().ok()
    }

    /// The transparent proxy configuration of `kuma-dp`, or else that of the Dataplane.
    pub fn effective_transparent_proxy(&self, of_dataplane: TransparentProxyConfig) -> TransparentProxyConfig {
        let mut config = self.transparent_proxy.clone().unwrap_or(of_dataplane);
        config.redirect.dns.enabled = self.dns_port > 0;
        config.redirect.dns.port = u16::try_from(self.dns_port).unwrap_or(0);
        config
    }

    /// Whether it reports an Envoy before 1.39.1. That passes on the data of an upgrade other than WebSocket before the
    /// workload has agreed, so a caller can send a request with the identity of somebody else (CVE-2026-73548).
    /// It may also reject listeners that remove headers by an expression, or set the filter state.
    pub fn has_old_envoy(&self) -> bool {
        self.version.as_ref().is_some_and(|version| version.envoy.is_old())
    }

    /// Whether Envoy logs its calls for the reports of `kuma-dp`.
    pub fn reports_calls(&self) -> bool {
        self.has(Feature::CallReports) && !self.has_old_envoy()
    }

    /// Whether Envoy's SPIFFE validator checks the SANs in the filter state. Before 1.40 it ignores them.
    pub(crate) fn verifies_sans_per_connection(&self) -> bool {
        self.version.as_ref().is_none_or(|version| !version.envoy.is_before([1, 40, 0]))
    }

    /// Whether Envoy can create a JWT filter from its routes. Before 1.40 it rejects them.
    pub(crate) fn verifies_tokens_per_route(&self) -> bool {
        self.version.as_ref().is_none_or(|version| !version.envoy.is_before([1, 40, 0]))
    }

    /// Moves pairs named `version.dependencies.*` to the versions, if these list dependencies.
    fn move_dependencies(&mut self) {
        const PREFIX: &str = "version.dependencies.";
        let Some(version) = self.version.as_mut().filter(|version| !version.dependencies.is_empty()) else { return };
        self.dynamic_metadata.retain(|key, value| match key.strip_prefix(PREFIX) {
            Some(name) => {
                version.dependencies.insert(name.to_owned(), std::mem::take(value));
                false
            }
            None => true,
        });
    }
}

struct Fields<'a>(&'a Map<String, Value>);

impl Fields<'_> {
    fn text(&self, field: &'static str) -> Result<String, MetadataError> {
        match self.0.get(field) {
            None | Some(Value::Null) => Ok(String::new()),
            Some(Value::String(text)) if text.len() > TEXT_LEN_MAX => {
                Err(MetadataError::TooLong { field, len: text.len() })
            }
            Some(Value::String(text)) => Ok(text.clone()),
            Some(_) => Err(MetadataError::Type { field, expected: "a string" }),
        }
    }

    /// A path. It is copied into many resources.
    fn path(&self, field: &'static str) -> Result<String, MetadataError> {
        let path = Some(self.text(field)?).filter(|path| path.len() <= 4096);
        path.ok_or(MetadataError::Type { field, expected: "a path of at most 4096 bytes" })
    }

    fn port(&self, field: &'static str) -> Result<u32, MetadataError> {
        Ok(self.text(field)?.parse().unwrap_or(0))
    }

    fn document<T: DeserializeOwned>(&self, field: &'static str) -> Result<Option<T>, MetadataError> {
        match self.0.get(field) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => {
                T::deserialize(value).map(Some).map_err(|e| MetadataError::Shape { field, why: e.to_string() })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_the_bootstrap_writes_is_read_back() {
        let metadata = ProxyMetadata::parse(&json!({
            "dataplane.admin.port": "9901",
            "dataplane.admin.address": "127.0.0.1",
            "dataplane.dns.port": "15053",
            "dataplane.proxyType": "dataplane",
            "features": ["feature-bind-outbounds", "feature-of-tomorrow"],
            "ipv6Enabled": false,
            "workdir": "/run/dp",
            "version": {"kumaDp": {"version": "3.0.0"}, "envoy": {"version": "1.39.0"}},
            "transparentProxy": {"ipFamilyMode": "ipv4", "redirect": {"inbound": {"enabled": true, "port": 15006.0}}},
            "dynamicMetadata": {"HOST_IP": "10.0.0.1"},
        }))
        .unwrap();
        assert_eq!((metadata.admin_port, metadata.dns_port, metadata.readiness_port), (9901, 15053, 0));
        assert!(metadata.has(Feature::BindOutbounds) && !metadata.has(Feature::Spire));
        assert!(!metadata.ipv6_enabled);
        let transparent_proxy = metadata.transparent_proxy.unwrap();
        assert_eq!(transparent_proxy.redirect.inbound, RedirectPort { enabled: true, port: 15006 });
        assert!(transparent_proxy.enabled("10.0.0.1") && !transparent_proxy.enabled("fd00::1"));
        assert_eq!(metadata.dynamic_metadata["HOST_IP"], "10.0.0.1");
    }

    use crate::bootstrap::transparent_proxy::RedirectPort;

    #[test]
    fn absent_metadata_is_the_default() {
        assert_eq!(ProxyMetadata::parse(&Value::Null).unwrap(), ProxyMetadata::default());
        assert_eq!(ProxyMetadata::parse(&json!({})).unwrap(), ProxyMetadata::default());
        assert!(ProxyMetadata::default().ipv6_enabled);
    }

    #[test]
    fn a_port_that_is_none_counts_as_zero() {
        for text in ["", "x", "-1", "99999999999"] {
            let metadata = ProxyMetadata::parse(&json!({"dataplane.admin.port": text})).unwrap();
            assert_eq!(metadata.admin_port, 0, "{text}");
        }
    }

    #[test]
    fn malformed_metadata_is_refused() {
        for (document, message) in [
            (json!([]), "node metadata : expected an object"),
            (json!({"workdir": 1}), "node metadata workdir: expected a string"),
            (
                json!({"transparentProxy": {"redirect": {"inbound": {"port": 70000}}}}),
                "node metadata transparentProxy: expected a port, got 70000",
            ),
        ] {
            assert_eq!(ProxyMetadata::parse(&document).unwrap_err().to_string(), message);
        }
        for document in [json!({"version": "3.0.0"}), json!({"features": {}}), json!({"ipv6Enabled": "yes"})] {
            assert!(ProxyMetadata::parse(&document).is_err(), "{document}");
        }
        assert!(ProxyMetadata::parse(&json!({"version": {}})).is_ok(), "a version without kumaDp is no fault");
    }

    #[test]
    fn dependencies_move_to_the_versions_that_list_some() {
        let metadata = ProxyMetadata::parse(&json!({
            "version": {"dependencies": {"coredns": "1.0"}},
            "dynamicMetadata": {"version.dependencies.app": "2", "a": "b"},
        }))
        .unwrap();
        assert_eq!(metadata.version.unwrap().dependencies.len(), 2);
        assert_eq!(metadata.dynamic_metadata.len(), 1);
    }

    #[test]
    fn dns_follows_the_metadata_in_every_mode() {
        let mut metadata = ProxyMetadata { dns_port: 15053, ..ProxyMetadata::default() };
        let off = metadata.effective_transparent_proxy(TransparentProxyConfig::default());
        assert!(!off.enabled("10.0.0.1") && off.redirect.dns.enabled);
        let redirect =
            json!({"inbound": {"enabled": true, "port": 15006}, "outbound": {"enabled": true, "port": 15001}});
        // No feature flag is needed.
        metadata.transparent_proxy =
            serde_json::from_value(json!({"ipFamilyMode": "dualstack", "redirect": redirect})).unwrap();
        metadata.dns_port = 0;
        let on = metadata.effective_transparent_proxy(TransparentProxyConfig::default());
        assert!(on.enabled("10.0.0.1") && !on.redirect.dns.enabled);
    }

    #[test]
    fn long_paths_are_refused() {
        let sockets = ["dataplane.admin.socketPath", "spireAgent.socketPath"];
        for field in ["workdir", "metricsCertPath", "metricsKeyPath", "systemCaPath"].into_iter().chain(sockets) {
            let is_taken = |len| ProxyMetadata::parse(&json!({field: "/".repeat(len)})).is_ok();
            assert_eq!([4096, 4097].map(is_taken), [true, false], "{field}");
        }
    }
}
