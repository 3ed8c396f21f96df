//! Metrics, traces and access logs. Their backends move from the Mesh into policies.

use model::labels::DISPLAY_NAME;
use model::{Labels, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use super::selector_policy::{add_for_clients, add_for_proxies};
use crate::difference::ConversionDifference;
use crate::input::fields::{decode, move_all, put, take, take_as};
use crate::input::tags::{METRICS_SERVICE, SERVICE};
use crate::output::job::ResourceJob;
use crate::permissions::{MetricsReaders, find_metrics_readers};
use crate::report::{Result, refuse};

/// `metrics`, `tracing` or `logging` of a Mesh.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Section {
    #[serde(alias = "enabledBackend")]
    default_backend: String,
    backends: Vec<Backend>,
}

#[derive(Deserialize)]
struct Backend {
    name: String,
    r#type: String,
    #[serde(flatten)]
    fields: Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Prometheus {
    port: Option<u16>,
    path: Option<String>,
    tags: Labels,
    #[serde(rename = "skipMTLS")]
    skip_mtls: bool,
    aggregate: Vec<Application>,
    envoy: EnvoyMetrics,
    tls: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Application {
    name: Option<String>,
    address: Option<String>,
    port: Option<u16>,
    path: Option<String>,
    enabled: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct EnvoyMetrics {
    filter_regex: Option<String>,
    used_only: bool,
}

/// The name of the enabled backend, and the `default` of its MeshMetric.
pub(super) fn metrics(job: &mut ResourceJob<'_>, section: &Value) -> Result<Option<(String, Value)>> {
    let Section { default_backend: name, backends } = decode("metrics", section)?;
    for backend in backends.iter().filter(|backend| backend.name != name) {
        job.warn("metrics.backends", format!("{} is left out, because it is not enabled", backend.name));
    }
    let Some(backend) = backends.into_iter().find(|backend| backend.name == name && backend.r#type == "prometheus")
    else {
        return if name.is_empty() {
            Ok(None)
        } else {
            refuse("metrics.enabledBackend", "no Prometheus backend has this name")
        };
    };
    let field = "metrics.backends.conf";
    let conf: Prometheus = decode(field, &move_all("metrics.backends", backend.fields, &[("conf", "conf")])?["conf"])?;
    let tls = match move_all(&format!("{field}.tls"), conf.tls, &[("mode", "mode")])?["mode"].as_str() {
        Some("providedTLS") => json!({"mode": "ProvidedTLS"}),
        Some("disabled") => Value::Null,
        None if conf.skip_mtls => Value::Null,
        _ if job.inventory.has_mtls() == Some(false) => Value::Null,
        None | Some("activeMTLSBackend") => {
            if !check_readers(job, field, &conf.tags)? {
                return Ok(None);
            }
            json!({"mode": "ActiveMTLSBackend"})
        }
        Some(_) => return refuse(&format!("{field}.tls.mode"), "expected activeMTLSBackend, providedTLS or disabled"),
    };
    if !conf.tags.is_empty() {
        job.warn(field, "tags are left out: policies no longer select the metrics port");
    }
    let profiles = match conf.envoy.filter_regex {
        Some(regex) => {
            job.warn(field, "envoy.filterRegex now matches the Prometheus names of metrics, not Envoy's: check it");
            json!({"appendProfiles": [{"name": "None"}], "include": [{"type": "Regex", "match": regex}]})
        }
        None => json!({"appendProfiles": [{"name": "All"}]}),
    };
    let enabled = conf.aggregate.iter().filter(|one| one.enabled != Some(false));
    let applications: Vec<_> = enabled
        .map(|one| json!({"name": one.name, "address": one.address, "port": one.port, "path": one.path}))
        .collect();
    let conf = json!({
        "sidecar": {"includeUnused": !conf.envoy.used_only, "profiles": profiles},
        "applications": (!applications.is_empty()).then_some(applications),
        "backends": [{"type": "Prometheus", "prometheus": {"port": conf.port, "path": conf.path, "tls": tls}}],
    });
    Ok(Some((name, conf)))
}

/// Returns whether to serve metrics over mTLS, which now admits every proxy of the mesh.
fn check_readers(job: &mut ResourceJob<'_>, field: &str, tags: &Labels) -> Result<bool> {
    let mut require =
        |reason, remedy| job.acceptance.require(ConversionDifference::MeshWideMetrics, field, reason, remedy);
    match find_metrics_readers(job.inventory, tags.get(SERVICE).map_or(METRICS_SERVICE, String::as_str)) {
        MetricsReaders::AllProxies => {}
        MetricsReaders::Restricted => {
            require("permissions no longer decide who may read metrics", "replace this backend with a MeshMetric")?
        }
        MetricsReaders::Nobody => {
            if let Err(why) = require("no permission of the input lets a proxy read metrics", "the backend is left out")
            {
                job.warnings.push(why);
                return Ok(false);
            }
        }
    }
    job.warn(field, "a scraper on another address needs https and a certificate that the mesh trusts");
    Ok(true)
}

/// A backend had an effect only where a policy of `kind` used it.
pub(super) fn warn_of_unused_backends(
    job: &mut ResourceJob<'_>,
    field: &str,
    section: &Value,
    kind: &str,
) -> Result<()> {
    let section: Section = decode(field, section)?;
    for Backend { name, .. } in &section.backends {
        if !job.inventory.list_kind(kind).iter().any(|old| section.name_for(&old.spec["conf"]) == name) {
            job.warn(field, format!("the backend {name} is left out, because no {kind} of the input uses it"));
        }
    }
    Ok(())
}

impl Section {
    fn name_for<'a>(&'a self, conf: &'a Value) -> &'a str {
        conf["backend"].as_str().filter(|name| !name.is_empty()).unwrap_or(&self.default_backend)
    }
}

/// The backend of a policy, from the section `field` of its Mesh.
fn backend_of(job: &ResourceJob<'_>, field: &str) -> Result<Backend> {
    let conf = move_all("conf", job.old.spec["conf"].clone(), &[("backend", "backend")])?;
    let section = job.inventory.list_kind("Mesh").first().map_or(&Value::Null, |mesh| &mesh.spec[field]);
    let section: Section = decode(&format!("Mesh.{field}"), section)?;
    let name = section.name_for(&conf).to_owned();
    let unknown = || refuse("conf.backend", format!("add the Mesh that has this backend in {field} to the input"));
    section.backends.into_iter().find(|backend| backend.name == name).map_or_else(unknown, Ok)
}

pub(crate) fn traffic_trace(job: &mut ResourceJob<'_>) -> Result<()> {
    let field = "Mesh.tracing.backends";
    let Backend { r#type, mut fields, .. } = backend_of(job, "tracing")?;
    let sampling: Option<f64> = take_as(field, &mut fields, "sampling")?;
    let backend = match r#type.as_str() {
        "zipkin" => json!({"type": "Zipkin", "zipkin": move_all(field, fields, &[("conf", "conf")])?["conf"]}),
        "datadog" => {
            let address: String = take_as(field, &mut fields, "conf.address")?;
            let port: u16 = take_as(field, &mut fields, "conf.port")?;
            let mut datadog = move_all(field, fields, &[("conf.splitService", "splitService")])?;
            datadog["url"] = format!("http://{address}:{port}").into();
            json!({"type": "Datadog", "datadog": datadog})
        }
        other => return refuse(field, format!("expected the type zipkin or datadog, got {other:?}")),
    };
    let sampling = sampling.map(|percent| json!({"overall": percent.to_string()}));
    add_for_proxies(job, registry::MESH_TRACE, &json!({"backends": [backend], "sampling": sampling}))
}

pub(crate) fn traffic_log(job: &mut ResourceJob<'_>) -> Result<()> {
    let field = "Mesh.logging.backends";
    let Backend { r#type, fields, .. } = backend_of(job, "logging")?;
    let mut conf =
        move_all(field, fields, &[("conf.path", "path"), ("conf.address", "address"), ("format", "format.plain")])?;
    if conf.get("format").is_some() {
        put(&mut conf, "format.type", "Plain");
    }
    let backend = match r#type.as_str() {
        "file" => json!({"type": "File", "file": conf}),
        "tcp" => json!({"type": "Tcp", "tcp": conf}),
        other => return refuse(field, format!("expected the type file or tcp, got {other:?}")),
    };
    add_for_clients(job, registry::MESH_ACCESS_LOG, &json!({"backends": [backend]}))
}

/// Replaces `openTelemetry.endpoint` of a backend with a reference to a MeshOpenTelemetryBackend.
pub(super) fn open_telemetry(job: &mut ResourceJob<'_>, field: &str, backend: &mut Value) -> Result<()> {
    let Some(endpoint) = take(backend, "openTelemetry.endpoint") else { return Ok(()) };
    let parts = endpoint.as_str().filter(|text| !text.contains('/')).and_then(model::names::split_host_port);
    let Some((address, port)) =
        parts.filter(|_| !job.old.is_namespaced && backend["openTelemetry"]["backendRef"].is_null())
    else {
        return refuse(
            &format!("{field}.openTelemetry.endpoint"),
            "create a MeshOpenTelemetryBackend in the system namespace, and use backendRef",
        );
    };
    let kind = registry::MESH_OPEN_TELEMETRY_BACKEND;
    let name = format!("{}-{}", job.old.name, job.old.kind.to_lowercase());
    let draft = job.add(kind, &name, json!({"endpoint": {"address": address, "port": port}, "protocol": "grpc"}));
    put(backend, "openTelemetry.backendRef", json!({"kind": kind.name, "labels": {DISPLAY_NAME: draft.name}}));
    Ok(())
}
