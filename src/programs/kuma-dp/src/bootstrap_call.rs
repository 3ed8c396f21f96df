//! Describes this proxy to the control plane, in the request for Envoy's bootstrap.

use std::path::Path;

use anyhow::Result;
use control_plane_client::CredentialSources;
use control_plane_client::bootstrap::BootstrapCall;
use envoy_process::{binary, workers};
use generation::Generation;
use identity::token::{STANDBY_KEY_HASH, short_hash};
use model::kinds::dataplane_insight::CONFINEMENT_GAP;
use model::version::{RELEASE, VERSION};
use serde_json::{Map, Value, json};
use xds_relay::CallReporter;

use crate::dataplane::DataplaneResource;
use crate::settings::Settings;

/// Builds the request with the current credentials, and the version of the Envoy that is installed now.
pub(crate) async fn build(
    settings: &Settings,
    resource: Option<&DataplaneResource>,
    credentials: &CredentialSources,
    work_dir: &Path,
    envoy: &Path,
    confinement_gap: Option<&str>,
) -> Result<BootstrapCall> {
    let envoy_version = binary::version(envoy).await?;
    if !envoy_version.kuma_dp_compatible {
        tracing::info!(version = envoy_version.version, "kuma-dp was made for another version of Envoy");
    }
    let runtime = &settings.dataplane_runtime;
    let (resources, metrics_resources, spire_resources) = list_resources(settings);
    let mut dynamic_metadata = Map::new();
    if let Some(bytes) = settings.memory_bytes() {
        dynamic_metadata.insert(model::kinds::dataplane_insight::MEMORY_BYTES.to_owned(), bytes.to_string().into());
        let workers = if runtime.concurrency > 0 { runtime.concurrency } else { workers::cores() };
        dynamic_metadata.insert(model::kinds::dataplane_insight::WORKERS.to_owned(), workers.to_string().into());
    }
    if let Some(resource) = resource {
        dynamic_metadata.insert(model::kinds::dataplane_insight::AGENT_ID.to_owned(), resource.agent_id.clone().into());
    }
    if !machine::is_pod() {
        let key = &Generation::current().inheritance.standby_key;
        dynamic_metadata.insert(STANDBY_KEY_HASH.to_owned(), short_hash(key).into());
    }
    dynamic_metadata.extend(confinement_gap.map(|gap| (CONFINEMENT_GAP.to_owned(), gap.into())));
    if let Ok(host_ip) = std::env::var("HOST_IP") {
        dynamic_metadata.insert("HOST_IP".to_owned(), host_ip.into());
    }
    Ok(BootstrapCall {
        mesh: settings.dataplane.mesh.clone(),
        name: settings.dataplane.name.clone(),
        proxy_type: settings.dataplane.proxy_type.clone(),
        dataplane_token: credentials.token().await?.unwrap_or_default(),
        dataplane_resource: resource.map(|r| r.json.clone()).unwrap_or_default(),
        version: json!({"kumaDp": {"version": VERSION, "gitTag": format!("v{RELEASE}")}, "envoy": envoy_version}),
        ca_cert: credentials.ca_cert().await?,
        dynamic_metadata,
        otel_env: Some(telemetry::OtelEnvironment::read().build_inventory()),
        dns_port: settings.dns.proxy_port,
        readiness_port: settings.dataplane.readiness_port,
        app_probe_proxy_disabled: settings.application_probe_proxy_port > 0,
        operating_system: std::env::consts::OS.to_owned(),
        features: list_features(settings, CallReporter::is_supported()),
        resources,
        workdir: work_dir.display().to_string(),
        metrics_resources,
        system_ca_path: runtime.system_ca_path.clone(),
        dataplane_config: runtime.transparent_proxy.as_ref().map(serde_json::to_value).transpose()?,
        ipv6_enabled: runtime.ipv6_enabled,
        spire_resources,
    })
}

/// The features that kuma-dp announces, in Kuma's order. The last seven are not Kuma's. Only control planes
/// before Kuma 3.0 read those that are always on.
fn list_features(settings: &Settings, reports_calls: bool) -> Vec<&'static str> {
    let runtime = &settings.dataplane_runtime;
    [
        ("feature-tcp-accesslog-via-named-pipe", true),
        ("feature-otel-via-kuma-dp", true),
        ("feature-transparent-proxy-in-dataplane-metadata", runtime.transparent_proxy.is_some()),
        ("feature-bind-outbounds", runtime.bind_outbounds),
        ("feature-spire", runtime.spire_supported),
        ("feature-strict-inbound-ports", true),
        ("feature-reuse-port", true),
        ("feature-drop-empty-tags", true),
        ("feature-ca-updates", true),
        ("feature-call-reports-2", reports_calls),
        // Control planes of the previous minor release read this flag.
        ("feature-handshake-reports", reports_calls),
        ("feature-loss-reports", reports_calls),
        ("feature-connection-limit", settings.connection_limit().is_some()),
        ("feature-on-demand", runtime.load_on_demand),
    ]
    .into_iter()
    .filter_map(|(feature, announced)| announced.then_some(feature))
    .collect()
}

/// The constant parts of a request that come straight from the settings.
fn list_resources(settings: &Settings) -> (Value, Value, Value) {
    let runtime = &settings.dataplane_runtime;
    let heap = match runtime.max_memory_bytes {
        0 => server::limits::container_memory().unwrap_or(0),
        configured => configured,
    };
    (
        json!({"maxHeapSizeBytes": heap}),
        json!({"certPath": runtime.metrics_cert_path, "keyPath": runtime.metrics_key_path}),
        json!({"socketPath": runtime.spire_socket_path}),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_stand_in_kumas_order() {
        let mut settings = Settings::default();
        settings.dataplane_runtime.bind_outbounds = true;
        assert_eq!(
            list_features(&settings, false),
            [
                "feature-tcp-accesslog-via-named-pipe",
                "feature-otel-via-kuma-dp",
                "feature-bind-outbounds",
                "feature-strict-inbound-ports",
                "feature-reuse-port",
                "feature-drop-empty-tags",
                "feature-ca-updates",
                "feature-on-demand"
            ]
        );
    }
}
