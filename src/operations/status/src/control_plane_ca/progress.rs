//! Which replicas, proxies and zones a stage of the rotation waits for.

use std::collections::BTreeSet;

use api_types::{Unacknowledged, ZoneVitals};
use identity::token::JoinedMember;
use identity::x509::{CaStage, ServerCa};
use model::Key;
use model::kinds::config::CA_UPDATE_FOR_ZONES;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT, MESH, ZONE};
use serde_json::Value;
use store::State;
use xds::bootstrap::Feature;

use super::stored::CaAcknowledgement;
use crate::ask::PeerClient;
use crate::components::group::Group;

/// Why a replica, proxy or zone cannot acknowledge a stage.
#[derive(Debug, PartialEq, thiserror::Error)]
enum Obstacle {
    #[error("it is offline")]
    Offline,
    #[error("it runs Kuma or an older version: give it the current kuma-cp.crt and restart it")]
    Unsupported,
    #[error("it has its own certificate (general.tlsCertFile), or runs an older version")]
    OwnCertificate,
    #[error("its store is in memory: unless it can write its CA file, give it the current kuma-cp.crt")]
    MemoryStore,
    #[error("it trusts the CAs of its system: set multizone.zone.kds.rootCaFile")]
    SystemTrust,
    /// The error that a proxy has reported.
    #[error("{0}")]
    Reported(String),
}

/// `Ok(true)` if it has acknowledged, and `Ok(false)` if not yet.
type Outcome = Result<bool, Obstacle>;

/// All who have not acknowledged the current stage.
pub async fn list_unacknowledged(
    peers: &PeerClient,
    group: Option<&dyn Group>,
    state: &State,
    ca: &ServerCa,
) -> Vec<Unacknowledged> {
    let clients = match ca.step.stage {
        CaStage::Done => return Vec::new(),
        CaStage::Switch => Vec::new(),
        CaStage::Publish | CaStage::Retire if peers.zones.is_some() => check_zones(peers, state).await,
        CaStage::Publish | CaStage::Retire => check_proxies(state, ca.update().version),
    };
    let open =
        check_replicas(peers, group, ca).await.into_iter().chain(clients).filter(|(_, outcome)| *outcome != Ok(true));
    open.map(|(name, outcome)| Unacknowledged { name, error: outcome.err().map(|why| why.to_string()) }).collect()
}

async fn check_replicas(peers: &PeerClient, group: Option<&dyn Group>, ca: &ServerCa) -> Vec<(String, Outcome)> {
    let replicas: Vec<_> = match group {
        Some(group) => group.vitals().await.into_iter().map(|it| (it.id, it.address, it.unreachable)).collect(),
        // Without Raft, a replica that is offline stops being a member.
        None => peers.replicas.iter().flat_map(|all| all.members()).map(|it| (it.id, it.address, None)).collect(),
    };
    let outcomes = replicas.into_iter().map(|(id, address, unreachable)| {
        let outcome = match (ca.replicas.get(&id), unreachable) {
            (Some(record), _) if record.step == ca.step => Ok(true),
            (_, Some(_)) => Err(Obstacle::Offline),
            (Some(_), None) => Ok(false),
            (None, None) => Err(Obstacle::OwnCertificate),
        };
        (format!("replica {id} {address}").trim_end().to_owned(), outcome)
    });
    outcomes.collect()
}

fn check_proxies(state: &State, version: u64) -> Vec<(String, Outcome)> {
    // A machine that was shut down has no Dataplane, but it may have joined.
    let joined = join_server::members(state).filter(|member| member.expires > clock::now());
    let joined = joined.filter(|member| state.get(&Key::global(MESH, member.grant.mesh())).is_some());
    let joined = joined.map(|member| Key::new(DATAPLANE, member.grant.mesh(), &member.name));
    let keys: BTreeSet<_> = state.list_kind(DATAPLANE).map(|dataplane| dataplane.key.clone()).chain(joined).collect();
    keys.iter().map(|key| (format!("proxy {}/{}", key.mesh, key.name), check_proxy(state, key, version))).collect()
}

fn check_proxy(state: &State, key: &Key, version: u64) -> Outcome {
    if let Some(answer) = CaAcknowledgement::read(state, key).filter(|answer| answer.version == version) {
        return answer.error.map_or(Ok(true), |why| Err(Obstacle::Reported(why)));
    }
    let insight = state.spec::<DataplaneInsight>(&Key::new(DATAPLANE_INSIGHT, &key.mesh, &key.name));
    let insight = insight.filter(|insight| insight.is_online()).ok_or(Obstacle::Offline)?;
    if insight.has_feature(Feature::CaUpdates.flag()) { Ok(false) } else { Err(Obstacle::Unsupported) }
}

async fn check_zones(peers: &PeerClient, state: &State) -> Vec<(String, Outcome)> {
    let vitals = peers.collect_zone_vitals().await.answers;
    let names = state.list_kind(ZONE).map(|zone| &*zone.key.name);
    names.map(|name| (format!("zone {name}"), check_zone(state, name, vitals.get(name)))).collect()
}

/// A zone uses the update as soon as its store has it.
fn check_zone(state: &State, name: &str, vitals: Option<&ZoneVitals>) -> Outcome {
    let vitals = vitals.ok_or(Obstacle::Offline)?;
    let key = Key::global(CONFIG, CA_UPDATE_FOR_ZONES);
    if vitals.acknowledged.is_none() || vitals.refused_by_zone.iter().any(|refusal| refusal.resource.is(&key)) {
        return Err(Obstacle::Unsupported);
    }
    if state.get(&key).is_none_or(|update| vitals.received < update.meta.version) {
        return Ok(false);
    }
    let last = state.spec::<ZoneInsight>(&ZoneInsight::key(name)).and_then(ZoneInsight::last_subscription);
    let settings: Value = last.and_then(|last| serde_json::from_str(&last.config).ok()).unwrap_or_default();
    if settings["store"]["type"] == "memory" {
        return Err(Obstacle::MemoryStore);
    }
    let own = &settings["multizone"]["zone"];
    let has_joined = state.get(&JoinedMember::key("", name)).is_some();
    let has_tls = own["globalAddress"].as_str().is_some_and(|address| address.starts_with("grpcs:"));
    if has_tls && !has_joined && own["kds"]["rootCaFile"] == "" && own["kds"]["tlsSkipVerify"] != true {
        return Err(Obstacle::SystemTrust);
    }
    Ok(true)
}
