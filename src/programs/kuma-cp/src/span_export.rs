//! Exports the spans of requests and writes to an OpenTelemetry collector, with OTLP over gRPC.

use std::time::Duration;

use anyhow::{Context, Result};
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{SpanExporter, WithExportConfig, WithTonicConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use settings::{SettingsTree, keys};
use tonic::transport::ClientTlsConfig;
use tracing_subscriber::filter::{LevelFilter, filter_fn};
use tracing_subscriber::{Layer, Registry};

/// The spans that are exported. The other spans of the log last as long as a stream or a task, so they would never be sent.
const EXPORTED_SPANS: [&str; 5] = ["request", "admission", "commit", "apply_batch", "update_mesh"];

/// How long a process that stops waits for the collector to take the last spans.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends spans in the background. Dropping the value sends the remaining ones.
pub(crate) struct SpanExport {
    provider: SdkTracerProvider,
}

impl SpanExport {
    /// Starts the export; `None` if the settings do not ask for it. Must be called within a Tokio runtime.
    ///
    /// As in Kuma, `tracing.openTelemetry.endpoint` is `HOST:PORT` and means plaintext. Without that setting, the variables
    /// `OTEL_EXPORTER_OTLP_*` name the collector.
    ///
    /// # Errors
    /// If the endpoint is malformed. The collector need not be reachable.
    pub(crate) fn start(settings: &SettingsTree) -> Result<Option<Self>> {
        let endpoint = settings.get(keys::TRACING_OPEN_TELEMETRY_ENDPOINT);
        if endpoint.is_empty() && !settings.get(keys::TRACING_OPEN_TELEMETRY_ENABLED) {
            return Ok(None);
        }
        let mut exporter =
            SpanExporter::builder().with_tonic().with_tls_config(ClientTlsConfig::new().with_native_roots());
        if !endpoint.is_empty() {
            let scheme = if endpoint.contains("://") { "" } else { "http://" };
            exporter = exporter.with_endpoint(format!("{scheme}{endpoint}"));
        }
        let key = keys::TRACING_OPEN_TELEMETRY_ENDPOINT.path();
        let exporter = exporter.build().with_context(|| format!("{key}: could not export spans; use HOST:PORT"))?;
        let mut resource =
            Resource::builder().with_attribute(KeyValue::new("service.version", model::version::VERSION));
        if std::env::var_os("OTEL_SERVICE_NAME").is_none() {
            resource = resource.with_service_name("kuma-cp");
        }
        let provider = SdkTracerProvider::builder().with_resource(resource.build()).with_batch_exporter(exporter);
        Ok(Some(Self { provider: provider.build() }))
    }

    /// The layer that passes finished spans to the exporter.
    pub(crate) fn build_layer(&self) -> impl Layer<Registry> + use<> {
        let is_exported = filter_fn(|metadata| metadata.is_span() && EXPORTED_SPANS.contains(&metadata.name()));
        let layer = tracing_opentelemetry::layer().with_tracer(self.provider.tracer("kuma-cp"));
        layer.with_location(false).with_threads(false).with_filter(is_exported.with_max_level_hint(LevelFilter::INFO))
    }
}

impl Drop for SpanExport {
    fn drop(&mut self) {
        if let Err(error) = self.provider.shutdown_with_timeout(FLUSH_TIMEOUT) {
            tracing::warn!(%error, "could not send the last spans to the OpenTelemetry collector");
        }
    }
}
