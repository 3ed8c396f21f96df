//! Checks that the zones of an imported global control plane can connect, and still get and send what they need.

use std::sync::Arc;

use ::zones::flow::{self, SecretReferences, ZonePeer};
use model::Key;
use model::kinds::references::secrets_read_for;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{SECRET, ZONE};
use serde_json::Value;
use settings::keys;
use store::State;

use super::report::ImportReport;
use super::source::KumaData;
use crate::settings::Settings;

pub(super) const ZONE_AUTH: &str = keys::GLOBAL_KDS_AUTH_TYPE.path();
pub(super) const SEND_ALL: &str = keys::GLOBAL_KDS_SEND_ALL_SECRETS.path();
pub(super) const NO_TOKENS: &str = "Zones need a token by default. Set KUMA_MULTIZONE_GLOBAL_KDS_AUTH_TYPE=none, as in Kuma, or set \
                                    it to zoneToken to confirm that each zone has one";

/// Whether Kuma is known to require tokens from its zones.
pub(super) fn has_zone_tokens(data: &KumaData) -> bool {
    data.setting(ZONE_AUTH).is_some_and(|kind| kind == "zoneToken")
}

/// Reports what zones would lose.
pub(super) fn check(report: &mut ImportReport, data: &KumaData, state: &State, settings: &Settings) {
    let tree = &settings.tree;
    let needs_tokens = tree.get(keys::GLOBAL_KDS_AUTH_TYPE) != "none";
    let gets_all_secrets = tree.get(keys::GLOBAL_KDS_SEND_ALL_SECRETS);
    let secrets = SecretReferences::from_resources(state.iter().map(Arc::as_ref));
    for zone in state.list_kind(ZONE).map(|zone| &zone.key) {
        if !has_zone_tokens(data) && !tree.is_configured(ZONE_AUTH) {
            report.error(zone, NO_TOKENS);
        } else if needs_tokens && !gets_all_secrets && runs_kuma_on_universal(state, &zone.name) {
            let message =
                format!("Zones that run Kuma would refuse all dataplane tokens. Move them first, or set {SEND_ALL}");
            report.error(zone, message);
        }
        let peer = ZonePeer { secrets: secrets.clone(), gets_all_secrets, ..ZonePeer::new(&zone.name) };
        check_exchange(report, state, &peer);
    }
}

fn runs_kuma_on_universal(state: &State, zone: &str) -> bool {
    let last = state.spec::<ZoneInsight>(&ZoneInsight::key(zone)).and_then(ZoneInsight::last_subscription);
    let config = last.and_then(|subscription| serde_json::from_str::<Value>(&subscription.config).ok());
    config.is_some_and(|config| config["environment"] == "universal" && config["store"]["raft"].is_null())
}

fn check_exchange(report: &mut ImportReport, state: &State, peer: &ZonePeer) {
    let zone = &*peer.name;
    let as_kuma = ZonePeer { gets_all_secrets: true, ..peer.clone() };
    let is_withheld = |key: &Key| {
        state.get(key).is_some_and(|it| flow::to_zone(it, peer).is_none() && flow::to_zone(it, &as_kuma).is_some())
    };
    for secret in state.list_kind(SECRET).filter(|secret| is_withheld(&secret.key)) {
        let message =
            format!("Zones no longer get Secrets that no global resource refers to, unless you set {SEND_ALL}");
        report.difference(&secret.key, message);
    }
    for copy in state.iter().filter(|it| flow::is_governed_by_zone(it, zone)) {
        for secret in secrets_read_for(copy).iter().filter(|secret| is_withheld(secret)) {
            let message =
                format!("Zone {zone} would lose Secrets that it uses. Label them with zone.kuma.io/{zone}: enabled");
            report.error(secret, message);
        }
        let exists = |kind, name: &str| state.get(&Key::global(kind, name)).is_some();
        for fault in flow::check_identities(&copy.key.mesh, &copy.spec, zone, exists).0 {
            report.error(
                &copy.key,
                format!("Changes from its zone would be refused: {}: {}", fault.field, fault.message),
            );
        }
    }
}
