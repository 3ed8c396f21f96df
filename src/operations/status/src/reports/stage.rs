//! Collects what the replicas of a zone know about the proxies in the stages of a rollout.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use call_stats::{StageQuery, StageTraffic};
use model::Key;
use serde::{Deserialize, Serialize};
use server::limits::short_reason;
use store::Revision;

use super::traffic::CallReader;
use crate::blocking::run_blocking;
use crate::components::running::RunningControlPlane;
use crate::error::StatusError;
use crate::questions::filter::StatusFilter;
use crate::questions::question::Question;

/// A single rejection is enough to stop a rollout, and all proxies of a stage may have the same.
const REJECTIONS_MAX: usize = 3;

/// Asks a replica about some proxies, and whether they run this rollout.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaStageQuestion {
    query: StageQuery,
    /// The stored name of the rollout.
    rollout: Option<String>,
}

impl Question for ReplicaStageQuestion {
    type Answer = StageReport;
    const NAME: &'static str = "stage";
    const TIMEOUT: Duration = Duration::from_secs(3);
}

/// The report of replicas on the proxies of a [`StageQuery`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct StageReport {
    pub traffic: StageTraffic,
    /// Those that are connected, and whether they have answered the change.
    pub answered: BTreeMap<Arc<str>, bool>,
    /// The changes that the proxies have rejected, or could not be given, as sentences.
    pub rejections: Vec<String>,
}

impl CallReader {
    /// The proxies of a replica that does not answer are missing, so they never count as running the change.
    ///
    /// # Errors
    /// If this process serves no proxies.
    pub async fn collect_stage(&self, query: StageQuery, rollout: Option<&Key>) -> Result<StageReport, StatusError> {
        let question = ReplicaStageQuestion { query, rollout: rollout.map(|key| key.name.to_string()) };
        let (all, others) = futures::join!(self.read_own_stage(question.clone()), self.peers.ask_replicas(&question));
        let mut all = all?;
        for other in others.answers.into_values() {
            all.traffic.add(other.traffic);
            all.answered.extend(other.answered);
            all.rejections.extend(other.rejections);
        }
        Ok(all)
    }

    pub(crate) async fn read_own_stage(&self, question: ReplicaStageQuestion) -> Result<StageReport, StatusError> {
        let running = self.running.clone().ok_or(StatusError::NoProxies)?;
        Ok(run_blocking(move || read_stage(&*running, &question)).await)
    }
}

fn read_stage(
    running: &dyn RunningControlPlane,
    ReplicaStageQuestion { query, rollout }: &ReplicaStageQuestion,
) -> StageReport {
    let traffic = running.traffic().compare_stage(actors::read_traffic_clock(), query);
    let mut report = StageReport { traffic, ..StageReport::default() };
    let view = running.view(&query.mesh);
    let start = clock::now() - Duration::from_secs(u64::from(query.stage_age_s) + 1);
    let filter = query.proxies.keys().fold(StatusFilter::new(&query.mesh, []), |filter, name| filter.with_proxy(name));
    for proxy in &running.proxies(Some(&filter)) {
        let name = &proxy.id.name;
        let staged = view.as_ref().and_then(|(view, _)| view.staged_for(name));
        let staged = staged.filter(|it| Some(&*it.rollout.key.name) == rollout.as_deref());
        let has_answered = staged.is_some_and(|it| proxy.answered >= Some(Revision(it.rollout.meta.version)));
        report.answered.insert(Arc::clone(name), has_answered);
        let Some(staged) = staged else { continue };
        // Until then, it is the stored version that the proxy has rejected.
        let is_staged =
            |key: &Key| has_answered && staged.changes.iter().any(|it| it.key == *key && it.alters_content());
        let rejected = proxy.rejections.iter().filter(|it| {
            it.causes.iter().any(is_staged)
                || it.causes.is_empty() && proxy.rejected_at.get(&it.rejection.name).is_some_and(|time| *time >= start)
        });
        let rejected =
            rejected.map(|it| format!("proxy {name} rejected the change: {}", short_reason(&it.rejection.message)));
        let unapplied = proxy.unapplied.iter().filter(|it| !it.reason.is_warning() && is_staged(&it.key));
        let unapplied =
            unapplied.map(|it| format!("the {} cannot be applied to proxy {name}: {}", it.key.kind, it.message));
        report.rejections.extend(rejected.chain(unapplied).next().filter(|_| report.rejections.len() < REJECTIONS_MAX));
    }
    report
}
