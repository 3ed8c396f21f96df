//! Tracers and the clusters of their collectors.

use model::kinds::mesh_trace::{
    CollectorUrl, CollectorUrlError, Datadog, OtelTraceBackend, TraceBackend, TraceBackendType, Zipkin,
};

use crate::envoy::cluster::Cluster;
use crate::envoy::core::GrpcService;
use crate::envoy::core::grpc_service::{EnvoyGrpc, TargetSpecifier};
use crate::envoy::tls::UpstreamTlsContext;
use crate::envoy::{Any, BoolValue, pack};
use crate::generators::envoy_builders::{host_cluster, static_cluster};
use crate::generators::tls::transport_socket;
use crate::policies::ProxyTraits;
use crate::policies::otel::{CONNECT_TIMEOUT_S, Collector, clean_name};
use crate::resource_set::{ClusterResource, Origin};
use envoy_types::pb::envoy::config::trace::v3::{
    DatadogConfig, OpenTelemetryConfig, ZipkinConfig, tracing::Http, tracing::http::ConfigType, zipkin_config,
};

#[derive(Debug)]
pub(super) struct Tracer {
    kind: Kind,
    pub(super) cluster: ClusterResource,
}

#[derive(Debug)]
enum Kind {
    Zipkin(Box<ZipkinConfig>),
    Datadog { is_split: bool },
    OpenTelemetry,
}

/// The URL of a backend to which no spans can be sent.
#[derive(Debug, thiserror::Error)]
#[error("URL of {backend} {reason}: {url}")]
pub(super) struct InvalidCollectorUrl {
    backend: &'static str,
    reason: CollectorUrlError,
    url: String,
}

fn parse_url(backend: &'static str, url: &str) -> Result<CollectorUrl, InvalidCollectorUrl> {
    CollectorUrl::parse(url).map_err(|reason| InvalidCollectorUrl { backend, reason, url: url.to_owned() })
}

fn build_cluster(name: &str, url: &CollectorUrl, proxy: &ProxyTraits<'_>) -> Cluster {
    match proxy.find_receiver(&url.host, url.port) {
        Some(receiver) => static_cluster(name, CONNECT_TIMEOUT_S, proxy.locate_receiver(receiver)),
        None => host_cluster(name, &url.host, url.port, proxy.address),
    }
}

/// Where Zipkin takes spans, for URLs without a path. Envoy refuses a tracer without one.
const ZIPKIN_PATH: &str = "/api/v2/spans";

impl Tracer {
    /// The tracer of a backend; `None` when its collector does not exist.
    ///
    /// # Errors
    /// When its URL is invalid.
    pub(super) fn for_backend(
        backend: &TraceBackend,
        proxy: &ProxyTraits<'_>,
    ) -> Result<Option<Self>, InvalidCollectorUrl> {
        match backend.kind {
            TraceBackendType::Zipkin => backend.zipkin.as_ref().map(|conf| Self::zipkin(conf, proxy)).transpose(),
            TraceBackendType::Datadog => backend.datadog.as_ref().map(|conf| Self::datadog(conf, proxy)).transpose(),
            TraceBackendType::OpenTelemetry => Ok(backend.open_telemetry().and_then(|conf| Self::otel(conf, proxy))),
            TraceBackendType::Unknown(_) => Ok(None),
        }
    }

    fn zipkin(conf: &Zipkin, proxy: &ProxyTraits<'_>) -> Result<Self, InvalidCollectorUrl> {
        let url = parse_url("Zipkin", &conf.url)?;
        let name = format!("system_meshtrace_zipkin_{}", clean_name(&conf.url));
        let mut cluster = build_cluster(&name, &url, proxy);
        if url.is_tls {
            let context = UpstreamTlsContext { sni: url.host.clone(), ..Default::default() };
            cluster.transport_socket = Some(transport_socket(&context));
        }
        let version = match conf.api_version.as_deref() {
            Some("httpProto") => zipkin_config::CollectorEndpointVersion::HttpProto,
            Some(_) | None => zipkin_config::CollectorEndpointVersion::HttpJson,
        };
        let config = ZipkinConfig {
            collector_cluster: name,
            collector_endpoint: if url.path.starts_with('/') { url.path } else { format!("{ZIPKIN_PATH}{}", url.path) },
            collector_endpoint_version: version.into(),
            collector_hostname: url.authority,
            trace_id_128bit: conf.trace_id_128_bit.unwrap_or_default(),
            shared_span_context: Some(BoolValue { value: conf.shared_span_context.unwrap_or(true) }),
            ..Default::default()
        };
        let cluster = ClusterResource::new(Origin::MeshTrace, cluster);
        Ok(Self { kind: Kind::Zipkin(Box::new(config)), cluster })
    }

    fn datadog(conf: &Datadog, proxy: &ProxyTraits<'_>) -> Result<Self, InvalidCollectorUrl> {
        let url = parse_url("Datadog", &conf.url)?;
        let name = format!("system_meshtrace_datadog_{}", clean_name(&conf.url));
        let cluster = build_cluster(&name, &url, proxy);
        let cluster = ClusterResource::new(Origin::MeshTrace, cluster);
        Ok(Self { kind: Kind::Datadog { is_split: conf.split_service.unwrap_or_default() }, cluster })
    }

    fn otel(conf: &OtelTraceBackend, proxy: &ProxyTraits<'_>) -> Option<Self> {
        let collector = Collector::find(proxy.otel_backends, conf.backend_ref.as_ref()?)?;
        let name = format!("system_meshtrace_otel_{}", clean_name(&collector.name));
        Some(Self { kind: Kind::OpenTelemetry, cluster: collector.cluster(&name, Origin::MeshTrace, proxy) })
    }

    /// The tracing provider for one listener.
    pub(super) fn provider(&self, service: &str, suffix: &str) -> Http {
        let cluster = self.cluster.name().to_owned();
        let (name, config): (&str, Any) = match &self.kind {
            Kind::Zipkin(config) => ("envoy.tracers.zipkin", pack(&**config)),
            Kind::Datadog { is_split } => {
                let service_name = if *is_split { format!("{service}{suffix}") } else { service.to_owned() };
                let config = DatadogConfig { collector_cluster: cluster, service_name, ..Default::default() };
                ("envoy.tracers.datadog", pack(&config))
            }
            Kind::OpenTelemetry => {
                let envoy_grpc = EnvoyGrpc { cluster_name: cluster, ..Default::default() };
                let grpc_service = GrpcService {
                    target_specifier: Some(TargetSpecifier::EnvoyGrpc(envoy_grpc)),
                    ..Default::default()
                };
                let config = OpenTelemetryConfig {
                    grpc_service: Some(grpc_service),
                    service_name: service.to_owned(),
                    ..Default::default()
                };
                ("envoy.tracers.opentelemetry", pack(&config))
            }
        };
        Http { name: name.to_owned(), config_type: Some(ConfigType::TypedConfig(config)) }
    }
}
