//! The document that tells kuma-dp which metrics to collect. The fields have the same order as in Kuma,
//! because the hash of the document is its version.

use std::collections::BTreeMap;

use model::kinds::mesh_metric::{MetricBackendType, MetricConf, Sidecar};
use serde::Serialize;
use serde_with::skip_serializing_none;

use crate::policies::ProxyTraits;
use crate::resource_set::Origin;

#[derive(Serialize)]
struct Document<'a> {
    observability: Observability<'a>,
}

#[derive(Serialize)]
struct Observability<'a> {
    metrics: Metrics<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Metrics<'a> {
    applications: Option<Vec<Application<'a>>>,
    backends: Option<Vec<Backend>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sidecar: Option<&'a Sidecar>,
    extra_labels: BTreeMap<&'static str, String>,
}

#[skip_serializing_none]
#[derive(Serialize)]
struct Application<'a> {
    name: Option<&'a str>,
    path: &'a str,
    port: u32,
    address: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Backend {
    #[serde(rename = "type")]
    kind: &'static str,
    name: Option<String>,
}

pub(super) fn body(conf: &MetricConf, proxy: &ProxyTraits<'_>) -> String {
    let is_zone_proxy_only = proxy.inbounds.is_empty() && !proxy.zone_listeners.is_empty();
    let applications: Vec<_> = conf
        .applications
        .iter()
        .flatten()
        .filter(|_| !is_zone_proxy_only)
        .map(|application| Application {
            name: application.name.as_deref(),
            path: application.path.as_deref().unwrap_or("/metrics"),
            port: application.port,
            address: application.address.as_deref().unwrap_or_default(),
        })
        .collect();
    let has_prometheus = conf.backends.iter().flatten().any(|backend| backend.kind == MetricBackendType::Prometheus);
    let mut extra_labels =
        BTreeMap::from([("mesh", proxy.mesh.to_owned()), ("kuma.proxy_role", role(proxy).to_owned())]);
    if let Some(zone) = proxy.labels.get(model::labels::ZONE).filter(|zone| !zone.is_empty()) {
        extra_labels.insert("zone", zone.clone());
    }
    if let Some(workload) = proxy.workload().filter(|_| !is_zone_proxy_only) {
        extra_labels.insert("kuma.workload", workload.to_owned());
    }
    let metrics = Metrics {
        applications: (!applications.is_empty()).then_some(applications),
        backends: has_prometheus.then(|| vec![Backend { kind: "Prometheus", name: None }]),
        sidecar: conf.sidecar.as_ref(),
        extra_labels,
    };
    // All map keys are strings, so JSON can represent this.
    serde_json::to_string(&Document { observability: Observability { metrics } }).unwrap_or_default()
}

fn role(proxy: &ProxyTraits<'_>) -> &'static str {
    let has = |origin| proxy.zone_origins.contains(&origin);
    match (has(Origin::Ingress), has(Origin::Egress)) {
        (true, true) => "zone-proxy",
        (true, false) => "zone-ingress",
        (false, true) => "zone-egress",
        (false, false) => "sidecar",
    }
}
