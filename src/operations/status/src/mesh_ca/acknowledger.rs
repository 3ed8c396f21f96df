//! Marks the stage of a MeshTrust as acknowledged when all proxies have it. The leader of a zone does that for its own MeshTrusts,
//! and the leader of a global control plane for its copies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::PropagationTotal;
use controllers::identities::intermediate_age::StageSkip;
use futures::future::join_all;
use model::kinds::mesh_trust::rollout::{
    ACKNOWLEDGED, SKIP_DURATION_S, SKIP_UNTIL, STAGE, TrustStage, is_managed_copy, is_published, time_label,
};
use model::registry::{MESH, MESH_TRUST};
use model::{Fault, FaultReason, Key, Resource};
use store::{KindFilter, State, Txn};
use tokio::time::{Instant, sleep};

use super::stage_wait::StageWait;
use crate::propagation::own::{Awaited, PropagationCollector};
use crate::propagation::{replicas, zones};
use crate::questions::question::NoAnswer;

/// How long a report waits for proxies, and the shortest pause after it. Envoy's workers apply a change a moment after its
/// acknowledgement, and handshakes that have begun must finish.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// The pause in a long wait. A report visits all proxies.
const PAUSE_MAX: Duration = Duration::from_secs(5);

struct PendingTrust {
    trust: Arc<Resource>,
    since: Instant,
    wait: StageWait,
}

/// Runs until the store stops. Call it only while this replica is the leader. It asks nobody while no stage is pending.
pub async fn acknowledge_trusts(collector: &PropagationCollector) {
    let mut pending = Vec::new();
    loop {
        let state = collector.store.snapshot();
        pending = pending_trusts(collector, &state, pending);
        let Some(youngest) = pending.iter().map(|it| it.since.elapsed()).min() else {
            collector.faults.trust_waits.send_replace(Vec::new());
            let mut changes = collector.store.watch(Some(state.revision()), KindFilter::Only(vec![MESH_TRUST]));
            drop(state);
            if changes.next().await.is_none() {
                return;
            }
            continue;
        };
        let done = ask(collector, &state, &mut pending).await;
        sleep(if done.is_empty() { (youngest / 10).clamp(PAUSE_MIN, PAUSE_MAX) } else { PAUSE_MIN }).await;
        for trust in done {
            acknowledge(collector, &trust).await;
        }
    }
}

/// The MeshTrusts that wait. The wait of one that has changed starts again.
fn pending_trusts(collector: &PropagationCollector, state: &State, before: Vec<PendingTrust>) -> Vec<PendingTrust> {
    let mut before: BTreeMap<_, _> = before.into_iter().map(|it| (it.trust.key.clone(), it)).collect();
    let is_own = if collector.running.is_some() { is_published } else { is_managed_copy };
    let pending = state.list_kind(MESH_TRUST).filter(|trust| is_own(trust)).filter_map(|trust| {
        let wait = StageWait::new(TrustStage::pending(trust)?);
        let same = before.remove(&trust.key).filter(|it| it.trust.meta.version == trust.meta.version);
        Some(same.unwrap_or_else(|| PendingTrust { trust: Arc::clone(trust), since: Instant::now(), wait }))
    });
    pending.collect()
}

/// Asks who is behind, and publishes that. Returns the MeshTrusts that wait for nobody.
async fn ask(collector: &PropagationCollector, state: &State, pending: &mut [PendingTrust]) -> Vec<Arc<Resource>> {
    let zones = if collector.running.is_some() { vec![String::new()] } else { collector.peers.zone_names(state) };
    let asked: Vec<_> = zones.iter().filter(|zone| pending.iter().any(|it| it.wait.needs(zone))).collect();
    let reports = join_all(asked.iter().map(|zone| report(collector, zone))).await;
    let vitals =
        if collector.running.is_some() { BTreeMap::new() } else { collector.peers.collect_zone_vitals().await.answers };
    let mut done = Vec::new();
    let mut waits = Vec::new();
    for PendingTrust { trust, since, wait } in pending {
        for (zone, report) in asked.iter().zip(&reports) {
            let mut refusals = vitals.get(*zone).into_iter().flat_map(|vitals| &vitals.refused_by_zone);
            let refusal = refusals.find(|refusal| refusal.resource.is(&trust.key));
            let refusal = refusal.map(|refusal| NoAnswer::Failed(refusal.reason.clone()));
            wait.record(state, &trust.key.mesh, zone, refusal.as_ref().map_or(report.as_ref(), Err));
        }
        let mesh = state.get(&Key::global(MESH, &trust.key.mesh));
        let left_s = mesh.map_or(0, |mesh| time_label(mesh, SKIP_UNTIL).saturating_sub(clock::now().as_second()));
        // A later end is from a wrong clock, and could hold for years.
        let skips = (1..=SKIP_DURATION_S + identity::BACKDATE.as_secs()).contains(&left_s);
        let requested = if skips { StageSkip::Unreachable } else { StageSkip::Nobody };
        let skip = requested.max(StageSkip::to_avoid_expiry(trust, clock::now()));
        match wait.message(state, trust, &zones, since.elapsed(), skip) {
            Some(message) => waits.push(Fault::new(&trust.key, FaultReason::WaitingForTrust, message)),
            None => done.push(Arc::clone(trust)),
        }
    }
    collector.faults.trust_waits.send_replace(waits);
    done
}

async fn report(collector: &PropagationCollector, zone: &str) -> Result<PropagationTotal, NoAnswer> {
    match &collector.running {
        Some(running) => Ok(replicas::collect(collector, &**running, &Awaited::Newest, PAUSE_MIN, None).await),
        None => {
            let question = zones::new_question(collector, None, PAUSE_MIN);
            let total = collector.peers.ask_zone(zone, &question).await?;
            Ok(total.unwrap_or_else(|| PropagationTotal::empty(question.revision, question.revision)))
        }
    }
}

async fn acknowledge(collector: &PropagationCollector, trust: &Resource) {
    let key = &trust.key;
    let mut labels = trust.meta.labels.clone();
    labels.insert(ACKNOWLEDGED.to_owned(), "true".to_owned());
    let txn = Txn::new().require_version(key.clone(), trust.meta.version).put(key.clone(), labels, trust.spec.clone());
    match collector.store.commit(txn).await {
        Ok(_) => tracing::info!(trust = %key, stage = trust.label(STAGE), "a stage of a new CA is complete"),
        Err(error) => tracing::warn!(trust = %key, %error, "could not complete a stage of a new CA, will retry"),
    }
}
