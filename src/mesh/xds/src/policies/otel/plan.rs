//! The telemetry document that kuma-dp reads under `/otel`: its sockets, the collector behind each, and
//! what its environment may override.

use std::borrow::Cow;
use std::collections::BTreeMap;

use model::kinds::duration::GoDuration;
use model::kinds::mesh_open_telemetry_backend::{Env, EnvMode, EnvPrecedence};
use model::kinds::otel_backend_ref::OtelBackendRef;
use model::{Kind, registry};
use policy::{Conf, Rules};
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{Collector, HTTPS_PORT, SOCKET_PREFIX};
use crate::bootstrap::{OtelEnvInventory, OtelSignalEnv};
use crate::generators::dynamic_config::{self, HashedDocument, ListenerLocation};
use crate::policies::ProxyTraits;
use crate::policies::edit::SOCKET_PATH_LEN_MAX;
use crate::proxy_config::ProxyVariable;
use crate::resource_set::ResourceSet;

/// A type of telemetry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Signal {
    Traces,
    Logs,
    Metrics,
}

/// The common fields of MeshTrace, MeshAccessLog and MeshMetric confs.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Exports {
    backends: Option<Vec<Backend>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Backend {
    #[serde(rename = "type")]
    kind: String,
    open_telemetry: Option<Export>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Export {
    backend_ref: Option<OtelBackendRef>,
    refresh_interval: Option<GoDuration>,
}

#[derive(Serialize)]
struct Document {
    backends: Vec<Planned>,
}

#[skip_serializing_none]
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Planned {
    name: String,
    socket_path: String,
    endpoint: String,
    #[serde(rename = "useHTTP")]
    use_http: bool,
    #[serde(rename = "useHTTPS", skip_serializing_if = "std::ops::Not::not")]
    use_https: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    path: String,
    env_policy: Option<EnvPolicy>,
    traces: Option<SignalPlan>,
    logs: Option<SignalPlan>,
    metrics: Option<SignalPlan>,
}

#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct EnvPolicy {
    mode: EnvMode,
    precedence: EnvPrecedence,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    allow_signal_overrides: bool,
}

#[skip_serializing_none]
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct SignalPlan {
    enabled: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    env_input_present: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    override_kinds: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_fields: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    blocked_reasons: Vec<&'static str>,
    refresh_interval: Option<GoDuration>,
}

/// The used collectors by name, with the interval of each signal.
type Uses = BTreeMap<String, (Collector, BTreeMap<Signal, Option<GoDuration>>)>;

/// Adds the document if a policy uses a collector. `rules_of` returns the
/// rules of a kind.
pub(crate) fn publish<'a>(
    rules_of: impl Fn(Kind) -> Option<Cow<'a, Rules>>,
    proxy: &ProxyTraits<'_>,
    set: &mut ResourceSet,
) {
    let mut uses = Uses::new();
    for (kind, signal) in [
        (registry::MESH_TRACE, Signal::Traces),
        (registry::MESH_ACCESS_LOG, Signal::Logs),
        (registry::MESH_METRIC, Signal::Metrics),
    ] {
        let Some(rules) = rules_of(kind) else { continue };
        let inbound = rules.inbound.values().flat_map(|inbound| inbound.rules.iter().map(|rule| &*rule.conf));
        let outbound = rules.to.iter().map(|(_, rule)| &rule.conf);
        let own = rules.proxy.as_ref().map(|own| &own.conf);
        inbound.chain(outbound).chain(own).for_each(|conf| gather(conf, signal, proxy, &mut uses));
    }
    if uses.is_empty() {
        return;
    }
    let backends = uses.values().map(|(collector, signals)| planned(collector, signals, &uses, proxy)).collect();
    // The types contain no maps, so JSON can represent them.
    let body = serde_json::to_string(&Document { backends }).unwrap_or_default();
    let place = ListenerLocation { work_dir: &proxy.metadata.work_dir, ipv6: proxy.metadata.ipv6_enabled };
    // The placeholder for the working directory must not be escaped, and its value may be longer.
    let work_dir = proxy.value(ProxyVariable::WorkDir);
    let mut body = HashedDocument::from(body.replace(&work_dir.replace('\0', r"\u0000"), work_dir));
    body.spare_len = uses.len() * SOCKET_PATH_LEN_MAX;
    dynamic_config::add(set, place, "otel", body);
}

fn gather(conf: &Conf, signal: Signal, proxy: &ProxyTraits<'_>, uses: &mut Uses) {
    // The policy itself reports an invalid conf.
    let Ok(exports) = Exports::deserialize(conf.value()) else { return };
    let backends = exports.backends.into_iter().flatten().filter(|backend| backend.kind == "OpenTelemetry");
    for export in backends.filter_map(|backend| backend.open_telemetry) {
        let Some(collector) = export.backend_ref.and_then(|reference| Collector::find(proxy.otel_backends, &reference))
        else {
            continue;
        };
        let (_, signals) = uses.entry(collector.name.clone()).or_insert_with(|| (collector, BTreeMap::new()));
        signals.entry(signal).or_insert(export.refresh_interval);
    }
}

fn planned(
    collector: &Collector,
    signals: &BTreeMap<Signal, Option<GoDuration>>,
    uses: &Uses,
    proxy: &ProxyTraits<'_>,
) -> Planned {
    let env_policy = collector.env.as_ref().map(EnvPolicy::from_env);
    let plan = |signal| {
        let refresh_interval = *signals.get(&signal)?;
        let is_shared = uses.values().filter(|(_, signals)| signals.contains_key(&signal)).count() > 1;
        let inventory = proxy.metadata.otel_env_inventory.as_ref();
        let mut plan = inventory.map_or_else(SignalPlan::default, |inventory| {
            SignalPlan::new(signal, inventory, env_policy.as_ref(), is_shared)
        });
        if inventory.is_none() && env_policy.as_ref().is_some_and(EnvPolicy::is_required) {
            plan.blocked_reasons.push("RequiredEnvMissing");
        }
        Some(SignalPlan { enabled: true, refresh_interval, ..plan })
    };
    let in_mesh = proxy.find_receiver(&collector.address, collector.port);
    Planned {
        name: collector.name.clone(),
        socket_path: proxy.socket(&format!("{SOCKET_PREFIX}{}", collector.name)),
        endpoint: format!("{}:{}", collector.address, collector.port),
        use_http: collector.is_http,
        use_https: collector.port == HTTPS_PORT && !in_mesh.is_some_and(|it| it.is_http),
        path: collector.path.clone(),
        traces: plan(Signal::Traces),
        logs: plan(Signal::Logs),
        metrics: plan(Signal::Metrics),
        env_policy,
    }
}

impl EnvPolicy {
    fn from_env(env: &Env) -> Self {
        Self {
            mode: env.mode.clone().unwrap_or(EnvMode::Optional),
            precedence: env.precedence.clone().unwrap_or(EnvPrecedence::EnvFirst),
            allow_signal_overrides: env.allow_signal_overrides.unwrap_or(true),
        }
    }

    fn is_required(&self) -> bool {
        self.mode == EnvMode::Required
    }

    fn is_disabled(&self) -> bool {
        self.mode == EnvMode::Disabled
    }
}

impl SignalPlan {
    fn new(signal: Signal, inventory: &OtelEnvInventory, policy: Option<&EnvPolicy>, is_shared: bool) -> Self {
        let own = match signal {
            Signal::Traces => &inventory.traces,
            Signal::Logs => &inventory.logs,
            Signal::Metrics => &inventory.metrics,
        };
        let is_present = [&inventory.shared, own].into_iter().flatten().any(says_anything);
        let override_kinds = own.as_ref().map(|own| own.override_kinds.clone()).unwrap_or_default();
        let is_required = policy.is_some_and(EnvPolicy::is_required);
        let is_disabled = policy.is_some_and(EnvPolicy::is_disabled);
        let missing_fields = if is_required { missing(signal, inventory) } else { Vec::new() };
        let reasons = [
            ("EnvDisabledByPolicy", is_disabled && is_present),
            ("RequiredEnvMissing", is_required && (!is_present || !missing_fields.is_empty())),
            (
                "SignalOverridesDisallowed",
                !override_kinds.is_empty() && policy.is_some_and(|policy| !policy.allow_signal_overrides),
            ),
            ("MultipleBackendsForSignal", is_shared && is_present && !is_disabled),
        ];
        let blocked_reasons = reasons.into_iter().filter(|(_, holds)| *holds).map(|(reason, _)| reason).collect();
        Self { env_input_present: is_present, override_kinds, missing_fields, blocked_reasons, ..Self::default() }
    }
}

fn says_anything(env: &OtelSignalEnv) -> bool {
    env.endpoint_present
        || env.protocol_present
        || env.headers_present
        || env.timeout_present
        || env.compression_present
        || env.insecure_present
        || env.certificate_present
        || env.client_certificate_present
        || env.client_key_present
}

/// Required variables that are missing.
fn missing(signal: Signal, inventory: &OtelEnvInventory) -> Vec<String> {
    let own = match signal {
        Signal::Traces => "traces",
        Signal::Logs => "logs",
        Signal::Metrics => "metrics",
    };
    let mut fields = Vec::new();
    for error in &inventory.validation_errors {
        match error.split_once('.') {
            Some((scope, "mtls")) if scope == "shared" || scope == own => {
                fields.extend(["client_certificate".to_owned(), "client_key".to_owned()]);
            }
            Some((scope, field)) if scope == "shared" || scope == own => fields.push(field.to_owned()),
            Some(_) | None => {}
        }
    }
    fields.sort_unstable();
    fields.dedup();
    fields
}

#[cfg(test)]
mod tests;
