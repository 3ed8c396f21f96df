//! Begins a stage, and decides from the answers of the zones whether it goes on, has passed or has failed.

use model::Timestamp;
use model::kinds::mesh_rollout::{
    MeshRollout, RolloutEvidence, RolloutPhase, RolloutStatus, StageCounts, StageProgress, WithoutTraffic,
    name_policies,
};

use crate::calls::{EVIDENCE_CALLS, add_counts};
use crate::observation::{StageObservation, TOLERATED_ONE_IN, ZoneResults, shorten_problems};
use crate::selection::{ZoneCandidates, add_members};

/// How long proxies have to accept a change, and zones to answer again.
const ANSWER_TIMEOUT_S: u32 = 60;
/// However short the pause is, calls get this long to be reported. Proxies that have all left are replaced after the same time.
const EVIDENCE_WAIT_S: u32 = 2 * call_stats::REPORT_INTERVAL_MAX_S;
/// The same for proxies without any recent calls.
const IDLE_WAIT_S: u32 = 10;

/// What follows from an observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Only the status has to be written.
    Stay,
    /// The stage with this index begins, or begins again with other proxies.
    Begin(usize),
}

/// A rollout at one moment.
pub(crate) struct Progress<'a> {
    pub(crate) spec: &'a MeshRollout,
    pub(crate) status: RolloutStatus,
    pub(crate) now: Timestamp,
}

impl Progress<'_> {
    /// It counts whole seconds, as the table of traffic does, so that a stage has the same first calls in each round.
    pub(crate) fn age_s(&self, time: Timestamp) -> u32 {
        (self.now.as_second() - time.as_second()).try_into().unwrap_or_default()
    }

    pub(crate) fn set(&mut self, phase: RolloutPhase, message: impl Into<String>) -> Step {
        (self.status.phase, self.status.message) = (phase, message.into());
        Step::Stay
    }

    /// `may_change_proxies` tells by its index whether a policy needs evidence if a zone does not say so.
    pub(crate) fn begin(
        &mut self,
        index: usize,
        zones: &ZoneResults<ZoneCandidates>,
        may_change_proxies: impl Fn(usize) -> bool,
    ) {
        // Without its proxies the stage would have no new ones, and pass at once.
        if let Some(message) = self.name_silent(zones).filter(|_| !self.is_promoted()) {
            self.set(self.choose_waiting_phase(), message);
            return;
        }
        let status = &mut self.status;
        let absent = zones.missing.iter().filter(|(zone, _)| !status.members.contains_key(*zone));
        status.notes = std::collections::BTreeSet::from_iter(
            absent
                .map(|(zone, why)| format!("Zone {zone} is in no stage, and gets the policies untested: {why:.300}.")),
        );
        for (at, policy) in status.policies.iter_mut().enumerate() {
            if zones.answers.values().any(|it| it.policies.contains(&at))
                || (!zones.missing.is_empty() && may_change_proxies(at))
            {
                policy.evidence = policy.evidence.max(RolloutEvidence::Missing);
            }
        }
        let (previous, stages) = (status.members.clone(), &self.spec.strategy.stages);
        let untested = if index > 0 || stages.len() == 2 { self.list_untested() } else { Vec::new() };
        let proxies = add_members(&mut self.status.members, &stages[index].proxies, &zones.answers, &untested);
        let stage = match self.status.stages.last() {
            // A stage without further proxies has been observed already.
            Some(last) if previous == self.status.members => StageProgress { proxies, ..last.clone() },
            _ => StageProgress { start_time: self.now, proxies, ..StageProgress::default() },
        };
        if self.status.stages.get(index).is_none_or(|same| same.start_time != stage.start_time) {
            self.set(RolloutPhase::Progressing, "waiting for its proxies to accept the change");
        }
        self.status.stages.truncate(index);
        self.status.stages.push(stage);
    }

    fn is_promoted(&self) -> bool {
        self.spec.is_promoted(self.status.stages.len())
    }

    /// Names a zone that has proxies in the stages, and has not answered.
    fn name_silent<T>(&self, zones: &ZoneResults<T>) -> Option<String> {
        let (zone, why) = zones.missing.iter().find(|(zone, _)| self.status.members.contains_key(*zone))?;
        Some(format!("waiting for zone {zone}: {why:.300}"))
    }

    /// A stage that is overdue needs an operator.
    fn choose_waiting_phase(&self) -> RolloutPhase {
        let late_s = self.status.stages.last().map(|stage| match stage.accept_time {
            Some(time) => self.age_s(time).saturating_sub(self.find_pause_s()),
            None => self.age_s(stage.start_time),
        });
        if late_s > Some(ANSWER_TIMEOUT_S) { RolloutPhase::Paused } else { RolloutPhase::Progressing }
    }

    fn list_untested(&self) -> Vec<usize> {
        let all = self.status.policies.iter().enumerate();
        all.filter(|(_, policy)| policy.evidence == RolloutEvidence::Missing).map(|(index, _)| index).collect()
    }

    /// The policies that change proxies, and have had too few calls; `None` if there is none.
    pub(crate) fn name_untested(&self) -> Option<String> {
        let untested = self.list_untested();
        (!untested.is_empty())
            .then(|| name_policies(untested.iter().filter_map(|index| self.spec.policies.get(*index))))
    }

    /// Judges the newest stage.
    pub(crate) fn judge(&mut self, zones: &ZoneResults<StageObservation>) -> Step {
        let (all, silent) = (merge(zones, &self.status), self.name_silent(zones));
        let Some(stage) = self.status.stages.last_mut() else { return Step::Begin(0) };
        stage.calls = all.calls;
        if !all.problems.is_empty() {
            return self.revert(all.problems);
        }
        let has_accepted = silent.is_none() && all.pending.len() <= all.running / TOLERATED_ONE_IN;
        let accept_time = stage.accept_time;
        // The proxies of a zone that is back have only now got the change.
        if accept_time.is_none() && silent.is_none() && self.status.phase == RolloutPhase::Paused {
            stage.start_time = self.now;
        }
        stage.accept_time = accept_time.or(has_accepted.then_some(self.now));
        for (policy, calls) in self.status.policies.iter_mut().zip(&all.evidence) {
            if accept_time.is_some() && *calls >= EVIDENCE_CALLS {
                policy.evidence = RolloutEvidence::Seen;
            }
        }
        if self.is_promoted() {
            return Step::Begin(self.status.stages.len());
        }
        let waiting = self.choose_waiting_phase();
        match (silent, all.pending.first().filter(|_| !has_accepted)) {
            (Some(message), _) => self.set(waiting, message),
            (None, Some(_)) if waiting == RolloutPhase::Paused && accept_time.is_none() => {
                let describe = |name| format!("proxy {name} has not accepted the change in {ANSWER_TIMEOUT_S}s");
                self.revert(all.pending.iter().map(describe).collect())
            }
            (None, Some(name)) => self.set(waiting, format!("waiting for proxy {name}")),
            (None, None) => self.judge_calls(&all, accept_time.map(|time| self.age_s(time)), waiting),
        }
    }

    /// `observed_s` is `None` if the proxies have only now accepted the change, so that the calls may be from before.
    fn judge_calls(&mut self, all: &StageObservation, observed_s: Option<u32>, waiting: RolloutPhase) -> Step {
        let (strategy, number) = (&self.spec.strategy, self.status.stages.len());
        let has_effect = !self.status.members.is_empty() || self.name_untested().is_some();
        let Some(observed_s) = observed_s.filter(|seconds| *seconds >= self.find_pause_s() || !has_effect) else {
            return self.set(RolloutPhase::Progressing, format!("observing its calls for {}s", self.find_pause_s()));
        };
        if let Some(doubt) = &all.doubt {
            return self.set(waiting, format!("more calls must show whether this is chance: {doubt}"));
        }
        let best = all.evidence.iter().copied().max().unwrap_or_default();
        let lack = if has_effect && all.running == 0 {
            Some("no proxy of this stage is connected".to_owned())
        } else if has_effect && best < EVIDENCE_CALLS {
            Some(format!("fewer than {EVIDENCE_CALLS} calls that the change applies to have succeeded"))
        } else {
            let untested = self.name_untested().filter(|_| number + 1 == strategy.stages.len());
            untested.map(|policies| format!("too few calls have tested {policies}"))
        };
        if let Some(lack) = lack {
            let is_idle = all.running > 0 && all.calls == StageCounts::default();
            if observed_s < if is_idle { IDLE_WAIT_S } else { EVIDENCE_WAIT_S } {
                return self.set(RolloutPhase::Progressing, "waiting for more calls");
            } else if strategy.without_traffic != WithoutTraffic::Continue {
                self.set(RolloutPhase::Paused, format!("there is no evidence: {lack}"));
                return if all.running == 0 { Step::Begin(number - 1) } else { Step::Stay };
            }
        }
        if strategy.stages[number - 1].manual {
            return self.set(RolloutPhase::Paused, "waiting for approval");
        }
        Step::Begin(number)
    }

    fn find_pause_s(&self) -> u32 {
        let own = self.spec.strategy.stages[self.status.stages.len() - 1].pause;
        own.unwrap_or(self.spec.strategy.pause).to_std().as_secs().try_into().unwrap_or(u32::MAX)
    }

    fn revert(&mut self, problems: Vec<String>) -> Step {
        self.status.problems = problems.into_iter().map(model::shortened).collect();
        shorten_problems(&mut self.status.problems);
        self.set(RolloutPhase::Reverted, format!("stage {} failed", self.status.stages.len()))
    }
}

fn merge(zones: &ZoneResults<StageObservation>, status: &RolloutStatus) -> StageObservation {
    let mut all = StageObservation { evidence: vec![0; status.policies.len()], ..StageObservation::default() };
    let mut remote = Vec::new();
    for (zone, own) in &zones.answers {
        let has_several = zones.answers.len() + zones.missing.len() > 1;
        let locate = |text: &String| if has_several { format!("In zone {zone}, {text}") } else { text.clone() };
        for (other, problems) in &own.remote_problems {
            let is_staged = |service: &String| zones.answers.get(other).is_some_and(|it| it.served.contains(service));
            remote.extend(problems.iter().filter(|(service, _)| is_staged(service)).map(|(_, text)| locate(text)));
        }
        if !status.members.contains_key(zone) {
            continue;
        }
        all.running = all.running.saturating_add(own.running);
        all.pending.extend(own.pending.iter().cloned());
        all.problems.extend(own.problems.iter().map(locate));
        all.doubt = all.doubt.or(own.doubt.as_ref().map(|doubt| model::shortened(locate(doubt))));
        add_counts(&mut all.calls, own.calls);
        all.evidence.iter_mut().zip(&own.evidence).for_each(|(sum, calls)| *sum = sum.saturating_add(*calls));
    }
    all.problems.extend(remote);
    all
}
