//! Exports the spans of requests and writes to an OpenTelemetry collector, with OTLP over gRPC.

use std::time::Duration;

use anyhow::{Context, Result};
use model::version::VERSION;
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{SpanExporter, WithExportConfig, WithTonicConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use settings::{SettingsTree, keys};
use tonic::transport::{Certificate, ClientTlsConfig, Uri};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::{Layer, Registry};

use crate::server::certificates::hostname;

/// The spans that are exported. The other spans only add context to the log, and most of them last as long as a stream or a
/// task.
const EXPORTED_SPANS: [&str; 5] = ["request", "admission", "commit", "apply_batch", "update_mesh"];

/// How long a process that stops waits for the collector to take the last spans.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The collector if neither a setting nor a variable names one. This is the default of OpenTelemetry.
const DEFAULT_COLLECTOR: &str = "http://localhost:4317";

/// Sends spans in the background. Dropping the value sends the remaining ones.
pub(crate) struct SpanExport {
    provider: SdkTracerProvider,
    collector: Uri,
}

impl SpanExport {
    /// Starts the export; `None` if the settings do not ask for it. Must be called within a Tokio runtime.
    ///
    /// As in Kuma, `tracing.openTelemetry.endpoint` is `HOST:PORT` and means plaintext. Without that setting, the variables
    /// `OTEL_EXPORTER_OTLP_*` name the collector.
    ///
    /// # Errors
    /// If the address of the collector is malformed, or its CAs cannot be read. The collector need not be reachable.
    pub(crate) fn start(settings: &SettingsTree) -> Result<Option<Self>> {
        let endpoint = settings.get(keys::TRACING_OPEN_TELEMETRY_ENDPOINT);
        let collector = if !endpoint.is_empty() {
            parse_collector(keys::TRACING_OPEN_TELEMETRY_ENDPOINT.path(), endpoint, "http")?
        } else if settings.get(keys::TRACING_OPEN_TELEMETRY_ENABLED) {
            let is_insecure = read_variable("INSECURE").is_some_and(|(_, value)| value.eq_ignore_ascii_case("true"));
            match read_variable("ENDPOINT") {
                Some((name, value)) => parse_collector(&name, &value, if is_insecure { "http" } else { "https" })?,
                None => Uri::from_static(DEFAULT_COLLECTOR),
            }
        } else {
            return Ok(None);
        };
        let mut exporter = SpanExporter::builder().with_tonic().with_endpoint(collector.to_string());
        if collector.scheme_str() == Some("https") {
            exporter = exporter.with_tls_config(read_tls_config()?);
        }
        let exporter = exporter.build().with_context(|| format!("could not export spans to {collector}"))?;
        let attributes = [KeyValue::new("service.version", VERSION), KeyValue::new("host.name", hostname())];
        let mut resource = Resource::builder().with_attributes(attributes);
        if std::env::var_os("OTEL_SERVICE_NAME").is_none() {
            resource = resource.with_service_name("kuma-cp");
        }
        let provider = SdkTracerProvider::builder().with_resource(resource.build()).with_batch_exporter(exporter);
        Ok(Some(Self { provider: provider.build(), collector }))
    }

    /// Logs the address of the collector, which the exporter's own errors omit.
    pub(crate) fn log_start(&self) {
        tracing::info!(collector = %self.collector, "exporting spans with OTLP over gRPC");
        if let Some((name, _)) = read_variable("PROTOCOL").filter(|(_, protocol)| protocol != "grpc") {
            tracing::warn!(
                "{name} has no effect: spans are always sent over gRPC, so use the collector's port for gRPC"
            );
        }
    }

    /// The layer that passes finished spans to the exporter.
    pub(crate) fn build_layer(&self) -> impl Layer<Registry> + use<> {
        let is_exported = filter_fn(|metadata| metadata.is_span() && EXPORTED_SPANS.contains(&metadata.name()));
        let layer = tracing_opentelemetry::layer().with_tracer(self.provider.tracer("kuma-cp"));
        layer.with_location(false).with_threads(false).with_filter(is_exported)
    }
}

impl Drop for SpanExport {
    fn drop(&mut self) {
        if let Err(error) = self.provider.shutdown_with_timeout(FLUSH_TIMEOUT) {
            tracing::warn!(%error, "could not send the last spans to the OpenTelemetry collector");
        }
    }
}

/// Reads one of OpenTelemetry's variables for exporters, and returns its name and value. The variant for traces comes first.
fn read_variable(suffix: &str) -> Option<(String, String)> {
    ["OTEL_EXPORTER_OTLP_TRACES_", "OTEL_EXPORTER_OTLP_"].into_iter().find_map(|prefix| {
        let name = format!("{prefix}{suffix}");
        let value = std::env::var(&name).ok().filter(|value| !value.is_empty())?;
        Some((name, value))
    })
}

/// Parses `HOST:PORT`, or a URL. `source` names the setting or variable in the error.
fn parse_collector(source: &str, text: &str, default_scheme: &str) -> Result<Uri> {
    let has_scheme = text.contains("://");
    let url = if has_scheme { text.to_owned() } else { format!("{default_scheme}://{text}") };
    let is_valid = |url: &Uri| {
        let omits_port = has_scheme && url.authority().is_some_and(|authority| authority == authority.host());
        matches!(url.scheme_str(), Some("http" | "https")) && (url.port().is_some() || omits_port)
    };
    let parsed = url.parse().ok().filter(is_valid);
    parsed.with_context(|| format!("{source}: expected HOST:PORT, or a URL with http:// or https://, got {text:?}"))
}

fn read_tls_config() -> Result<ClientTlsConfig> {
    let Some((name, path)) = read_variable("CERTIFICATE") else {
        return Ok(ClientTlsConfig::new().with_native_roots());
    };
    let pem = text_files::read(&path).with_context(|| format!("{name}: could not read {path}"))?;
    Ok(ClientTlsConfig::new().ca_certificate(Certificate::from_pem(pem)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_in_the_address_of_the_collector_is_refused() {
        for (text, expected) in [
            ("otel:4317", Some("http://otel:4317/")),
            ("[::1]:4317", Some("http://[::1]:4317/")),
            ("https://otel.example.com", Some("https://otel.example.com/")),
            ("otel", None),
            ("otel:43l7", None),
            ("http://otel:43l7", None),
            ("htp://otel:4317", None),
        ] {
            let parsed = parse_collector("endpoint", text, "http").ok().map(|url| url.to_string());
            assert_eq!(parsed.as_deref(), expected, "{text}");
        }
    }
}
