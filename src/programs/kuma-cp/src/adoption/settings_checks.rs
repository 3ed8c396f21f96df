//! Compares the settings of this control plane with those of Kuma, or with what its resources show of them.

use model::Key;
use model::kinds::access_role::AnonymousAccess;
use model::kinds::secret::ENVOY_ADMIN_CA;
use model::kri::display_name;
use model::labels::{ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, MESH, ZONE};
use serde_json::Value;
use settings::keys;
use store::State;

use super::report::ImportReport;
use super::source::KumaData;
use crate::settings::{Mode, Settings};

/// Prefixes of settings that cut connections or calls if they are forgotten.
const ESSENTIAL: [&str; 8] = [
    keys::DP_SERVER_PORT.path(),
    "dpServer.authn.dpProxy.",
    keys::GLOBAL_KDS_GRPC_PORT.path(),
    keys::GLOBAL_KDS_TLS_ENABLED.path(),
    "multizone.global.kds.auth.zoneToken.validator.",
    keys::ZONE_KDS_ROOT_CA_FILE.path(),
    keys::ZONE_KDS_TLS_SKIP_VERIFY.path(),
    "multizone.zone.kds.auth.",
];

/// Prefixes of settings that Kuma computes, that concern only its process, or that have a check of their own.
const NOT_COMPARED: [&str; 11] = [
    "store.",
    "interCp.",
    "runtime.kubernetes.",
    keys::GENERAL_WORK_DIR.path(),
    keys::BOOTSTRAP_XDS_GRPC_MAX_RECEIVE_MESSAGE_BYTES.path(),
    keys::API_HTTP_INTERFACE.path(),
    keys::MODE.path(),
    keys::ZONE_NAME.path(),
    keys::ZONE_GLOBAL_ADDRESS.path(),
    keys::GLOBAL_KDS_AUTH_TYPE.path(),
    RESTRICT_OUTBOUND,
];

const RESTRICT_OUTBOUND: &str = keys::DEFAULTS_RESTRICT_OUTBOUND.path();
const AS_IN_KUMA: &str = "These settings differ from those of Kuma. Set them, for the import and for `kuma-cp run`";
const CLOSED_API: &str = "Clients on other machines need HTTPS, a user token and a role, and Prometheus a token, unless this setting allows more";
const OPEN_OUTBOUND: &str = "Transparent proxies reach only their reachableBackends, and what a MeshPassthrough allows. Set this \
                             to false to let them reach everything, or to true to confirm";

/// Reports the settings that differ. Returns whether the mode and the zone are those of Kuma.
pub(super) fn check(report: &mut ImportReport, data: &KumaData, state: &State, settings: &Settings) -> bool {
    let tree = &settings.tree;
    let wrong = wrong_site(data, state, settings);
    wrong.iter().for_each(|setting| report.error(setting, AS_IN_KUMA));
    match &data.config {
        Some(config) => compare(report, settings, "", config, &tree.masked()),
        None => report.difference(
            "--from-api",
            "The settings of Kuma were not compared. Only an import with this flag can read them",
        ),
    }
    if tree.anonymous_access() != AnonymousAccess::Write {
        report.difference(keys::ACCESS_ANONYMOUS.path(), CLOSED_API);
    }
    // `transparentProxying` in a Dataplane, or `transparentProxy` in the metadata of its proxy.
    let mut proxies = state.list_kind(DATAPLANE).chain(state.list_kind(DATAPLANE_INSIGHT));
    if settings.mode != Mode::Global
        && !tree.is_configured(RESTRICT_OUTBOUND)
        && data.setting(RESTRICT_OUTBOUND) != Some(&Value::Bool(true))
    {
        if proxies.any(|it| it.spec.json().contains("\"transparentProxy")) {
            report.error(RESTRICT_OUTBOUND, OPEN_OUTBOUND);
        } else if data.setting(RESTRICT_OUTBOUND).is_some() {
            report.difference(RESTRICT_OUTBOUND, OPEN_OUTBOUND);
        }
    }
    if data.setting("store.raft").is_some() {
        let message = "The source is not Kuma. Machines and zones that joined it with a join token need new tokens, \
            and Kuma ignores MeshScopes and other additions. To move between Raft stores, use this \
            command instead";
        report.difference("kuma-cp restore", message);
    }
    wrong.is_empty()
}

/// Reports the settings to put into the values of the chart.
pub(super) fn kubernetes(report: &mut ImportReport, data: &KumaData) {
    report.difference(keys::ACCESS_ANONYMOUS.path(), CLOSED_API);
    if data.is_global() == Some(true) {
        if !super::global_checks::has_zone_tokens(data) {
            report.difference(super::global_checks::ZONE_AUTH, super::global_checks::NO_TOKENS);
        }
        let message =
            "Zones get only the Secrets that global resources refer to. Set this to true to send all, as Kuma does";
        report.difference(super::global_checks::SEND_ALL, message);
    } else if data.setting(RESTRICT_OUTBOUND) != Some(&Value::Bool(true)) {
        report.difference(RESTRICT_OUTBOUND, OPEN_OUTBOUND);
    }
}

/// The values that the mode, the zone name and the global address should have, where they have others.
fn wrong_site(data: &KumaData, state: &State, settings: &Settings) -> Vec<String> {
    let text = |path| data.setting(path).and_then(Value::as_str);
    // A global control plane has the resources of zones under other names.
    let has_own = || state.iter().any(|it| it.label(ORIGIN) == Some(ORIGIN_ZONE) && display_name(it) == &*it.key.name);
    let is_zone = || has_own() || state.get(&Key::global(GLOBAL_SECRET, ENVOY_ADMIN_CA)).is_some();
    let is_global = data.is_global().unwrap_or_else(|| !is_zone());
    let mut wrong = Vec::new();
    if is_global != (settings.mode == Mode::Global) {
        wrong.push(format!("mode: {}", if is_global { "global" } else { "zone" }));
    }
    if is_global {
        return wrong;
    }
    let name = text(keys::ZONE_NAME.path()).or_else(|| state.list_kind(ZONE).next().map(|zone| &*zone.key.name));
    wrong.extend(name.filter(|name| *name != settings.site_name()).map(|name| format!("multizone.zone.name: {name}")));
    let address = text(keys::ZONE_GLOBAL_ADDRESS.path());
    let has_copies = || state.list_kind(MESH).any(|mesh| mesh.label(ORIGIN) == Some(ORIGIN_GLOBAL));
    if address.map_or_else(has_copies, |it| !it.is_empty())
        && !settings.tree.is_configured(keys::ZONE_GLOBAL_ADDRESS.path())
    {
        wrong.push(format!("multizone.zone.globalAddress: {}", address.unwrap_or("that of the global control plane")));
    }
    wrong
}

/// Reports the settings below `path` that have another value in Kuma.
fn compare(report: &mut ImportReport, settings: &Settings, path: &str, kuma: &Value, own: &Value) {
    if !::settings::has_effect(path) {
        for (key, value) in kuma.as_object().into_iter().flatten() {
            compare(report, settings, format!("{path}.{key}").trim_start_matches('.'), value, &own[key]);
        }
        return;
    }
    let is_empty = |value: &Value| ["null", "[]", "{}", "\"\""].contains(&value.to_string().as_str());
    let is_generated =
        kuma.as_str().is_some_and(|file| file.ends_with("/kuma-cp.crt") || file.ends_with("/kuma-cp.key"));
    let is_among = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
    if kuma == own || is_empty(kuma) && is_empty(own) || is_generated || is_among(&NOT_COMPARED) {
        return;
    }
    if is_among(&ESSENTIAL) && !settings.tree.is_configured(path) {
        report.error(format!("{path}: {kuma}"), AS_IN_KUMA);
    } else {
        report.difference(format!("{path}: {own} instead of {kuma}"), "These settings have other values than in Kuma");
    }
}
