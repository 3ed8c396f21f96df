//! Marks a step as acknowledged when all proxies have it. The controllers then take the next one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::PropagationTotal;
use controllers::identities::intermediate_age::StageSkip;
use futures::future::join_all;
use model::kinds::mesh_trust::rollout::{
    ACKNOWLEDGED, SKIP_DURATION_S, SKIP_UNTIL, is_managed_copy, is_published, time_label,
};
use model::registry::{CONFIG, MESH, MESH_SERVICE, MESH_TRUST};
use model::transition::Transition;
use model::{Change, Fault, FaultReason, Key, Resource};
use store::{Event, KindFilter, Revision, State, Txn};
use tokio::time::{Instant, sleep, timeout};

use super::late_proxies::{LateProxies, describe_for_wait};
use super::protocol::ProtocolWait;
use super::transition::TransitionWait;
use super::trust::TrustWait;
use crate::propagation::awaited::Awaited;
use crate::propagation::own::PropagationCollector;
use crate::propagation::{replicas, zones};
use crate::questions::question::NoAnswer;

/// How long a report waits for proxies, and the shortest pause after it. Handshakes that have begun must finish, and
/// the proxies of Kuma acknowledge a change before Envoy's workers have it.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// The pause in a long wait. A report visits all proxies.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A MeshTrust, the record of a transition or a MeshService, whose step waits.
struct PendingStep {
    resource: Arc<Resource>,
    mesh: Arc<str>,
    subject: Subject,
    since: Instant,
    late: LateProxies,
}

enum Subject {
    Trust(TrustWait),
    Transition(Box<TransitionWait>),
    Protocol(ProtocolWait),
}

impl PendingStep {
    /// Whether the other one is the same step, in a later state of the store.
    fn continues_as(&self, resource: &Resource, subject: &Subject) -> bool {
        match (&self.subject, subject) {
            (Subject::Protocol(own), Subject::Protocol(other)) => own == other,
            _ => self.resource.meta.version == resource.meta.version,
        }
    }
}

/// Runs until the store stops. Call it only while this replica is the leader. It asks nobody while no step is pending.
pub async fn acknowledge_steps(collector: &PropagationCollector) {
    let mut pending = Vec::new();
    loop {
        let state = collector.store.snapshot();
        let revision = state.revision();
        pending = list_pending(collector, &state, pending);
        let Some(youngest) = pending.iter().map(|it| it.since.elapsed()).min() else {
            collector.faults.waiting_steps.send_replace(Vec::new());
            drop(state);
            if wait_for_step(collector, revision).await.is_none() {
                return;
            }
            continue;
        };
        let done = ask(collector, &state, &mut pending).await;
        drop(state);
        if done.is_empty() {
            drop(timeout((youngest / 10).clamp(PAUSE_MIN, PAUSE_MAX), wait_for_step(collector, revision)).await);
            continue;
        }
        sleep(PAUSE_MIN).await;
        for step in done.into_iter().map(|index| &pending[index]) {
            acknowledge(collector, step).await;
        }
    }
}

/// Returns when a step may have begun or ended after this revision; `None` if the store has stopped.
async fn wait_for_step(collector: &PropagationCollector, revision: Revision) -> Option<()> {
    let mut changes = collector.store.watch(Some(revision), KindFilter::Only(vec![MESH_TRUST, CONFIG, MESH_SERVICE]));
    let has_steps = |Change { key, after, .. }: &Change| match key.kind {
        kind if kind == MESH_SERVICE => after.as_deref().and_then(ProtocolWait::read).is_some(),
        kind => kind == MESH_TRUST || Transition::find_any_mesh(key).is_some(),
    };
    loop {
        match changes.next().await? {
            Event::Batch(batch) if !batch.changes.iter().any(has_steps) => {}
            Event::Batch(_) | Event::Snapshot(_) => return Some(()),
        }
    }
}

/// The steps that wait. The wait of one whose resource has changed starts again.
fn list_pending(collector: &PropagationCollector, state: &State, before: Vec<PendingStep>) -> Vec<PendingStep> {
    let is_global = collector.running.is_none();
    let is_own = if is_global { is_managed_copy } else { is_published };
    let trusts = state.list_kind(MESH_TRUST).filter(|trust| is_own(trust));
    let trusts = trusts.filter_map(|trust| Some((trust, &trust.key.mesh, Subject::Trust(TrustWait::read(trust)?))));
    let transitions = state.list_kind(MESH).map(|mesh| &mesh.key.name).filter_map(|mesh| {
        let record = state.get(&Transition::record(mesh, is_global).key())?;
        Some((record, mesh, Subject::Transition(Box::new(TransitionWait::read(record)?))))
    });
    let services = state.list_kind(MESH_SERVICE).filter(|_| !is_global);
    let protocols = services.filter_map(|it| Some((it, &it.key.mesh, Subject::Protocol(ProtocolWait::read(it)?))));
    let mut before = BTreeMap::from_iter(before.into_iter().map(|step| (step.resource.key.clone(), step)));
    let pending = trusts.chain(transitions).chain(protocols).map(|(resource, mesh, subject)| {
        let same = before.remove(&resource.key).filter(|step| step.continues_as(resource, &subject));
        let (since, late) = same.map_or_else(|| (Instant::now(), LateProxies::default()), |it| (it.since, it.late));
        PendingStep { resource: Arc::clone(resource), mesh: Arc::clone(mesh), subject, since, late }
    });
    pending.collect()
}

/// Asks who is behind, and publishes that. Returns the positions of the steps that wait for nobody.
async fn ask(collector: &PropagationCollector, state: &State, pending: &mut [PendingStep]) -> Vec<usize> {
    let zones = if collector.running.is_some() { vec![String::new()] } else { collector.peers.zone_names(state) };
    let asked: Vec<_> = zones.iter().filter(|zone| pending.iter().any(|it| it.late.needs(zone))).collect();
    let reports = join_all(asked.iter().map(|zone| report(collector, zone))).await;
    let vitals =
        if collector.running.is_some() { BTreeMap::new() } else { collector.peers.collect_zone_vitals().await.answers };
    let mut done = Vec::new();
    let mut waits = Vec::new();
    for (index, PendingStep { resource, mesh, subject, since, late }) in pending.iter_mut().enumerate() {
        let audience = match subject {
            Subject::Trust(trust) => trust.choose_audience(state, mesh),
            Subject::Transition(transition) => transition.choose_audience(),
            Subject::Protocol(protocol) => protocol.choose_audience(),
        };
        let is_prepared = !matches!(subject, Subject::Protocol(protocol) if !protocol.is_prepared(state, resource));
        for (zone, report) in asked.iter().zip(&reports).filter(|_| is_prepared) {
            let mut refusals = vitals.get(*zone).into_iter().flat_map(|vitals| &vitals.refused_by_zone);
            let refusal = refusals.find(|refusal| refusal.resource.is(&resource.key));
            let refusal = refusal.map(|refusal| NoAnswer::Failed(refusal.reason.clone()));
            late.record(mesh, audience, zone, refusal.as_ref().map_or(report.as_ref(), Err));
        }
        if let Subject::Protocol(protocol) = subject {
            late.narrow(|proxy| protocol.concerns(state, resource, proxy));
        }
        let obstacles = zones.iter().flat_map(|zone| late.list_obstacles(zone)).collect();
        let skip = read_skip(state, mesh);
        let fault = match subject {
            Subject::Trust(trust) => (trust.describe(state, resource, obstacles, since.elapsed(), skip))
                .map(|message| Fault::new(&resource.key, FaultReason::WaitingForTrust, message)),
            Subject::Transition(wait) => {
                (wait.describe(state, (&collector.site, mesh), obstacles, since.elapsed(), skip))
                    .map(|message| Fault::new(&Key::global(MESH, mesh), FaultReason::WaitingForProxies, message))
            }
            Subject::Protocol(protocol) => {
                let service = format!("meshservice {} -m {mesh}", resource.key.name);
                describe_for_wait(obstacles, since.elapsed(), &service, skip).map(|who| {
                    let message = format!("{}; {who}", protocol.describe_step());
                    Fault::new(&resource.key, FaultReason::WaitingForProxies, message)
                })
            }
        };
        match fault {
            Some(fault) => waits.push(fault),
            None => done.push(index),
        }
    }
    collector.faults.waiting_steps.send_replace(waits);
    done
}

/// Whom the operator has asked to skip.
fn read_skip(state: &State, mesh: &str) -> StageSkip {
    let mesh = state.get(&Key::global(MESH, mesh));
    let left_s = mesh.map_or(0, |mesh| time_label(mesh, SKIP_UNTIL).saturating_sub(clock::now().as_second()));
    // A later end is from a wrong clock, and could hold for years.
    let skips = (1..=SKIP_DURATION_S + identity::BACKDATE.as_secs()).contains(&left_s);
    if skips { StageSkip::Unreachable } else { StageSkip::Nobody }
}

async fn report(collector: &PropagationCollector, zone: &str) -> Result<PropagationTotal, NoAnswer> {
    match &collector.running {
        Some(running) => Ok(replicas::collect(collector, running, &Awaited::Newest, PAUSE_MIN, None).await),
        None => {
            let question = zones::new_question(collector, &[].into(), PAUSE_MIN);
            let total = collector.peers.ask_zone(zone, &question).await?;
            Ok(total.unwrap_or_else(|| PropagationTotal::empty(question.revision, question.revision)))
        }
    }
}

/// The write that ends a step; `None` if it is no longer needed.
fn build_acknowledgement(state: &State, PendingStep { resource, mesh, subject, .. }: &PendingStep) -> Option<Txn> {
    let key = &resource.key;
    let mut labels = resource.meta.labels.clone();
    let spec = match subject {
        Subject::Trust(_) => {
            labels.insert(ACKNOWLEDGED.to_owned(), "true".to_owned());
            resource.spec.clone()
        }
        Subject::Transition(wait) => {
            let acknowledged = Transition { is_acknowledged: true, ..wait.transition.clone() };
            let spec = Transition::record(mesh, false).encode(&acknowledged);
            spec.inspect_err(|error| tracing::error!(resource = %key, %error, "could not encode a step")).ok()?
        }
        Subject::Protocol(protocol) => return protocol.acknowledge(state, key),
    };
    Some(Txn::new().require_version(key.clone(), resource.meta.version).put(key.clone(), labels, spec))
}

async fn acknowledge(collector: &PropagationCollector, step: &PendingStep) {
    let key = &step.resource.key;
    let Some(txn) = build_acknowledgement(&collector.store.snapshot(), step) else { return };
    match collector.store.commit(txn).await {
        Ok(_) => tracing::info!(resource = %key, "a step of a change is complete"),
        Err(error) => tracing::warn!(resource = %key, %error, "could not complete a step of a change, will retry"),
    }
}
