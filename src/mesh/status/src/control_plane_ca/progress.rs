//! Which replicas, proxies and zones a stage of the rotation waits for.

use std::collections::BTreeSet;

use identity::token::JoinedMember;
use identity::x509::{CaStage, ServerCa};
use model::kinds::config::CA_UPDATE_FOR_ZONES;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT, MESH, ZONE};
use model::{Key, Timestamp};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use store::State;
use xds::bootstrap::Feature;

use super::stored::CaAcknowledgement;
use crate::settings::ApiState;
use crate::zones::zone_question::ZoneVitals;
use crate::zones::zone_vitals::vitals_of_all;

const OFFLINE: &str = "it is offline";
const UNSUPPORTED: &str = "it runs Kuma or an older version: give it the current kuma-cp.crt and restart it";

/// Somebody who has not acknowledged the stage.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Unacknowledged {
    name: String,
    /// Why it cannot; absent if its answer is on the way.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// `Ok(true)` if somebody has acknowledged, `Ok(false)` if not yet, and the reason if it cannot.
type Outcome = Result<bool, String>;

/// All who have not acknowledged the current stage.
pub(super) async fn unacknowledged(api: &ApiState, state: &State, ca: &ServerCa) -> Vec<Unacknowledged> {
    let clients = match ca.step.stage {
        CaStage::Done => return Vec::new(),
        CaStage::Switch => Vec::new(),
        CaStage::Publish | CaStage::Retire if api.zones.is_some() => zones(api, state).await,
        CaStage::Publish | CaStage::Retire => proxies(state, ca.update().version),
    };
    let open = replicas(api, ca).await.into_iter().chain(clients).filter(|(_, outcome)| *outcome != Ok(true));
    open.map(|(name, outcome)| Unacknowledged { name, error: outcome.err() }).collect()
}

async fn replicas(api: &ApiState, ca: &ServerCa) -> Vec<(String, Outcome)> {
    let replicas: Vec<_> = match &api.group {
        Some(group) => group.vitals().await.into_iter().map(|it| (it.id, it.address, it.unreachable)).collect(),
        // Without Raft, a replica that is offline stops being a member.
        None => api.peers.iter().flat_map(|peers| peers.members()).map(|it| (it.id, it.address, None)).collect(),
    };
    let outcomes = replicas.into_iter().map(|(id, address, unreachable)| {
        let outcome = match (ca.replicas.get(&id), unreachable) {
            (Some(record), _) if record.step == ca.step => Ok(true),
            (_, Some(_)) => Err(OFFLINE.to_owned()),
            (Some(_), None) => Ok(false),
            (None, None) => {
                Err("it has its own certificate (general.tlsCertFile), or runs an older version".to_owned())
            }
        };
        (format!("replica {id} {address}").trim_end().to_owned(), outcome)
    });
    outcomes.collect()
}

fn proxies(state: &State, version: u64) -> Vec<(String, Outcome)> {
    // A machine that was shut down has no Dataplane, but it may have joined.
    let joined = state.list_kind(CONFIG).filter_map(|record| JoinedMember::read(record));
    let joined = joined.filter(|member| member.expires > Timestamp::now());
    let joined = joined.filter(|member| state.get(&Key::global(MESH, member.grant.mesh())).is_some());
    let joined = joined.map(|member| Key::new(DATAPLANE, member.grant.mesh(), &member.name));
    let keys: BTreeSet<_> = state.list_kind(DATAPLANE).map(|dataplane| dataplane.key.clone()).chain(joined).collect();
    keys.iter().map(|key| (format!("proxy {}/{}", key.mesh, key.name), proxy(state, key, version))).collect()
}

fn proxy(state: &State, key: &Key, version: u64) -> Outcome {
    if let Some(answer) = CaAcknowledgement::read(state, key).filter(|answer| answer.version == version) {
        return answer.error.map_or(Ok(true), Err);
    }
    let insight = state.spec::<DataplaneInsight>(&Key::new(DATAPLANE_INSIGHT, &key.mesh, &key.name));
    let insight = insight.filter(|insight| insight.is_online()).ok_or(OFFLINE)?;
    if insight.has_feature(Feature::CaUpdates.flag()) { Ok(false) } else { Err(UNSUPPORTED.to_owned()) }
}

async fn zones(api: &ApiState, state: &State) -> Vec<(String, Outcome)> {
    let vitals = vitals_of_all(api).await.zones;
    let names = state.list_kind(ZONE).map(|zone| &*zone.key.name);
    names.map(|name| (format!("zone {name}"), zone(state, name, vitals.get(name)))).collect()
}

/// A zone uses the update as soon as its store has it.
fn zone(state: &State, name: &str, vitals: Option<&ZoneVitals>) -> Outcome {
    let (vitals, key) = (vitals.ok_or(OFFLINE)?, Key::global(CONFIG, CA_UPDATE_FOR_ZONES));
    if vitals.acknowledged.is_none() || vitals.refused_by_zone.iter().any(|refusal| refusal.resource.is(&key)) {
        return Err(UNSUPPORTED.to_owned());
    }
    if state.get(&key).is_none_or(|update| vitals.received < update.meta.version) {
        return Ok(false);
    }
    let last = state.spec::<ZoneInsight>(&ZoneInsight::key(name)).and_then(ZoneInsight::last_subscription);
    let settings: Value = last.and_then(|last| serde_json::from_str(&last.config).ok()).unwrap_or_default();
    if settings["store"]["type"] == "memory" {
        return Err(
            "its store is in memory: unless it can write its CA file, give it the current kuma-cp.crt".to_owned()
        );
    }
    let (own, has_joined) = (&settings["multizone"]["zone"], state.get(&JoinedMember::key("", name)).is_some());
    let has_tls = own["globalAddress"].as_str().is_some_and(|address| address.starts_with("grpcs:"));
    if has_tls && !has_joined && own["kds"]["rootCaFile"] == "" && own["kds"]["tlsSkipVerify"] != true {
        return Err("it trusts the CAs of its system: set multizone.zone.kds.rootCaFile".to_owned());
    }
    Ok(true)
}
