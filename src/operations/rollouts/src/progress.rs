//! Begins a stage, and decides from the answers of the zones whether it goes on, has passed or has failed.

use std::collections::{BTreeMap, BTreeSet};

use model::Timestamp;
use model::kinds::mesh_rollout::{
    CallPair, MeshRollout, RolloutEvidence, RolloutPhase, RolloutStatus, StageCounts, StageProgress, StageSize,
    WithoutTraffic, build_accept_labels, name_policies,
};
use model::registry::{MESH_FAULT_INJECTION, MESH_RATE_LIMIT};

use crate::calls::EVIDENCE_CALLS;
use crate::evidence::add_counts;
use crate::observation::{StageObservation, TOLERATED_ONE_IN, UNTESTED_MAX, ZoneResults, shorten_problems};
use crate::selection::{StageSelection, ZoneCandidates};

/// How long proxies have to accept a change, and zones to answer again.
const ANSWER_TIMEOUT_S: u32 = 60;
/// However short the pause is, calls get this long to be reported. Proxies that have all left are replaced after the same time.
const EVIDENCE_WAIT_S: u32 = 2 * call_stats::REPORT_INTERVAL_MAX_S;
/// The same for proxies without any recent calls.
const IDLE_WAIT_S: u32 = 10;
/// A stage whose calls come slowly does not pause, if it will have enough of them within this time.
const SLOW_EVIDENCE_WAIT_S: u32 = 300;
/// A status suggests accepting at most so many pairs. Whoever breaks more must skip the stages.
const SUGGESTED_PAIRS_MAX: usize = 50;

/// What follows from an observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Only the status has to be written.
    Stay,
    /// The stage with this index begins, or begins again with other proxies. After the last stage, the rollout completes.
    Begin(usize),
}

/// A rollout at one moment.
pub(crate) struct Progress<'a> {
    pub(crate) spec: &'a MeshRollout,
    pub(crate) status: RolloutStatus,
    pub(crate) now: Timestamp,
    /// Whether its policies are already stored.
    pub(crate) is_automatic: bool,
}

impl Progress<'_> {
    /// It counts whole seconds, as the table of traffic does, so that a stage has the same first calls in each round.
    pub(crate) fn age_s(&self, time: Timestamp) -> u32 {
        (self.now.as_second() - time.as_second()).try_into().unwrap_or_default()
    }

    pub(crate) fn set(&mut self, phase: RolloutPhase, message: impl Into<String>) -> Step {
        if phase.has_ended() {
            self.status.end(phase, message, self.now);
        } else {
            (self.status.phase, self.status.message) = (phase, message.into());
        }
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
        if self.status.stages.is_empty() && self.refuse_broken_calls(zones) {
            return;
        }
        let status = &mut self.status;
        let absent = zones.missing.iter().filter(|(zone, _)| !status.members.contains_key(*zone));
        status.notes = BTreeSet::from_iter(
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
        // No zone gets the change as a whole before all affected workloads have tested it.
        let lacks_cover = self.status.stages.last().is_some_and(|last| !last.covering) && !self.is_promoted();
        if lacks_cover && self.is_whole(index) && index.checked_sub(1).is_some_and(|it| !self.is_whole(it)) {
            self.select_proxies(index - 1, true, &zones.answers);
        } else {
            self.select_proxies(index, index > 0 && !self.is_whole(index) && self.is_whole(index + 1), &zones.answers);
        }
    }

    /// Whether the stage with this index has whole zones.
    fn is_whole(&self, index: usize) -> bool {
        let size = self.spec.strategy.stages.get(index).map(|stage| &stage.proxies);
        !matches!(size, Some(StageSize::Count(_) | StageSize::Percent(_)))
    }

    fn select_proxies(&mut self, index: usize, is_covering: bool, zones: &BTreeMap<String, ZoneCandidates>) {
        let Some(planned) = self.spec.strategy.stages.get(index) else { return };
        let untested = if index > 0 || is_covering { self.list_untested() } else { Vec::new() };
        let selection = StageSelection { size: &planned.proxies, untested: &untested, is_covering };
        let [known, proxies] = selection.add_members(&mut self.status.members, zones);
        let is_same = known == proxies && planned.weight == self.spec.find_weight(&self.status);
        let mut stage = match self.status.stages.last().filter(|_| is_same) {
            Some(same) if self.status.stages.len() > index => same.clone(),
            Some(last) => StageProgress { calls: StageCounts::default(), skipped: true, ..last.clone() },
            None => {
                self.set(RolloutPhase::Progressing, "waiting for its proxies to accept the change");
                StageProgress { start_time: self.now, ..StageProgress::default() }
            }
        };
        (stage.proxies, stage.covering) = (proxies, stage.covering || is_covering);
        self.status.start_time.get_or_insert(self.now);
        self.status.stages.truncate(index);
        self.status.stages.push(stage);
    }

    /// Reverts a rollout that would break calls which its author has not accepted. Returns whether it has done so.
    fn refuse_broken_calls(&mut self, zones: &ZoneResults<ZoneCandidates>) -> bool {
        let broken =
            BTreeMap::from_iter(zones.answers.values().flat_map(|zone| &zone.broken).map(|(it, why)| (it, why)));
        let refused = broken.iter().filter(|(pair, _)| !self.spec.accept.contains(pair));
        let problems = Vec::from_iter(refused.map(|(pair, why)| describe_broken(pair, why)));
        if problems.is_empty() {
            return false;
        }
        self.revert("it would break calls, so no proxy has got it".to_owned(), problems);
        // A canary is never meant to break calls.
        if broken.len() <= SUGGESTED_PAIRS_MAX && self.spec.strategy.backend.is_none() {
            self.status
                .problems
                .push(model::shortened(suggest_accepting(&broken.into_keys().collect(), self.is_automatic)));
        }
        true
    }

    /// Takes the stages back, and waits behind the other rollouts.
    pub(crate) fn requeue(&mut self) {
        let status = std::mem::take(&mut self.status);
        self.status = RolloutStatus {
            message: format!("it gave way to a waiting rollout: {}", status.message),
            policies: status.policies,
            author: status.author,
            requeue_time: Some(self.now),
            ..RolloutStatus::default()
        };
    }

    /// Ends the rollout, and notes what it has not tested.
    pub(crate) fn complete(&mut self) {
        let unobserved = self.spec.strategy.stages.len().saturating_sub(self.status.stages.len());
        let note = match self.name_untested() {
            Some(policies) => Some(format!("There is no evidence for {policies}: too few calls were seen.")),
            None if self.status.stages.is_empty() => Some("It was applied at once, without stages.".to_owned()),
            None if unobserved > 0 => {
                Some(format!("It was promoted, so its last {unobserved} stages were not observed."))
            }
            None => self.status.members.is_empty().then(|| "No proxy was in any stage.".to_owned()),
        };
        self.status.notes.extend(note);
        let message =
            if self.is_automatic { "all proxies get the stored policies" } else { "the policies are written" };
        self.set(RolloutPhase::Completed, message);
    }

    fn is_promoted(&self) -> bool {
        self.spec.is_promoted(self.status.stages.len())
    }

    /// Names a zone that has proxies in the stages, and has not answered. A drain does not wait for the zone that it empties.
    fn name_silent<T>(&self, zones: &ZoneResults<T>) -> Option<String> {
        let drained = self.spec.find_drained_zone(&self.status);
        let is_awaited = |zone: &String| self.status.members.contains_key(zone) && drained.as_ref() != Some(zone);
        let (zone, why) = zones.missing.iter().find(|(zone, _)| is_awaited(zone))?;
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

    /// The routes of a canary all test the same backend, so the calls of one count for the others of its kind.
    fn list_untested(&self) -> Vec<usize> {
        let all =
            || self.spec.policies.iter().zip(&self.status.policies).map(|(it, staged)| (&it.kind, staged.evidence));
        let is_backend_tested =
            |kind| self.spec.strategy.backend.is_some() && all().any(|it| it == (kind, RolloutEvidence::Seen));
        let is_untested = |(kind, evidence)| evidence == RolloutEvidence::Missing && !is_backend_tested(kind);
        all().enumerate().filter(|(_, policy)| is_untested(*policy)).map(|(index, _)| index).collect()
    }

    /// The policies that change proxies, and have had too few calls; `None` if there is none.
    fn name_untested(&self) -> Option<String> {
        let untested = self.list_untested();
        (!untested.is_empty())
            .then(|| name_policies(untested.iter().filter_map(|index| self.spec.policies.get(*index))))
    }

    /// Judges the newest stage.
    pub(crate) fn judge(&mut self, zones: &ZoneResults<StageObservation>) -> Step {
        let all = merge(zones, &self.status);
        let silent = self.name_silent(zones);
        self.record_calls(&all, silent.is_none());
        if !all.problems.is_empty() {
            return self.revert_stage(all.problems);
        }
        let Some(stage) = self.status.stages.last_mut() else { return Step::Begin(0) };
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
                self.revert_stage(all.pending.iter().map(describe).collect())
            }
            (None, Some(name)) => self.set(waiting, format!("waiting for proxy {name}")),
            (None, None) => self.judge_calls(&all, accept_time.map(|time| self.age_s(time)), waiting),
        }
    }

    /// Keeps the previous numbers if some calls are missing, except for the numbers because of which the stage fails.
    fn record_calls(&mut self, all: &StageObservation, is_complete: bool) {
        let observed = self.status.stages.iter_mut().rfind(|stage| !stage.skipped);
        if let Some(stage) = observed.filter(|stage| {
            all.calls.staged.total >= stage.calls.staged.total
                || is_complete && all.calls.staged.total > 0 && !all.problems.is_empty()
        }) {
            stage.calls = all.calls;
        }
        if is_complete && all.problems.is_empty() {
            self.status.untested = all.untested.iter().take(UNTESTED_MAX).cloned().map(model::shortened).collect();
            let more = all.untested_total.saturating_sub(self.status.untested.len());
            self.status.untested.extend((more > 0).then(|| format!("and {more} more")));
        }
    }

    /// `observed_s` is `None` if the proxies have only now accepted the change, so that the calls may be from before.
    fn judge_calls(&mut self, all: &StageObservation, observed_s: Option<u32>, waiting: RolloutPhase) -> Step {
        let strategy = &self.spec.strategy;
        let number = self.status.stages.len();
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
            let is_covered = self.is_whole(number - 1) || self.status.stages.last().is_some_and(|it| it.covering);
            let untested = self.name_untested().filter(|_| is_covered && number + 1 >= strategy.stages.len());
            untested.map(|policies| format!("too few calls have tested {policies}"))
        };
        if let Some(lack) = lack {
            let is_idle = all.running > 0 && all.calls == StageCounts::default();
            let will_suffice = best < EVIDENCE_CALLS
                && best * u64::from(SLOW_EVIDENCE_WAIT_S) >= EVIDENCE_CALLS * u64::from(observed_s).max(1)
                && strategy.without_traffic != WithoutTraffic::Continue;
            if will_suffice || observed_s < if is_idle { IDLE_WAIT_S } else { EVIDENCE_WAIT_S } {
                return self.set(RolloutPhase::Progressing, "waiting for more calls");
            } else if strategy.without_traffic != WithoutTraffic::Continue {
                self.set(RolloutPhase::Paused, format!("there is no evidence: {lack}"));
                return if all.running == 0 { Step::Begin(number - 1) } else { Step::Stay };
            }
        }
        if let Some(awaited) = all.awaited.as_ref().filter(|_| observed_s < EVIDENCE_WAIT_S) {
            return self.set(RolloutPhase::Progressing, format!("waiting for {awaited:.300}"));
        }
        if strategy.stages.get(number - 1).is_some_and(|stage| stage.manual) {
            return self.set(RolloutPhase::Paused, "waiting for approval");
        }
        Step::Begin(number)
    }

    fn find_pause_s(&self) -> u32 {
        let own = self.status.stages.len().checked_sub(1).and_then(|index| self.spec.strategy.stages.get(index)?.pause);
        own.unwrap_or(self.spec.strategy.pause).to_std().as_secs().try_into().unwrap_or(u32::MAX)
    }

    fn revert_stage(&mut self, problems: Vec<String>) -> Step {
        let number = self.status.stages.iter().rposition(|stage| !stage.skipped).unwrap_or_default() + 1;
        let step = self.revert(format!("stage {number} failed"), problems);
        if self.spec.policies.iter().any(|it| [MESH_FAULT_INJECTION.name, MESH_RATE_LIMIT.name].contains(&&*it.kind)) {
            let example = CallPair { from: "CALLER".to_owned(), to: "SERVICE".to_owned() };
            self.status.problems.push(suggest_accepting(&[&example].into(), self.is_automatic));
        }
        step
    }

    fn revert(&mut self, message: String, problems: Vec<String>) -> Step {
        self.status.problems = problems.into_iter().map(model::shortened).collect();
        shorten_problems(&mut self.status.problems);
        self.set(RolloutPhase::Reverted, message)
    }
}

/// Says that the calls of a pair would fail.
pub fn describe_broken(pair: &CallPair, why: &str) -> String {
    format!("the calls from {} to {} would fail: {why}", pair.from, pair.to)
}

/// Says how to accept these calls: with labels for an automatic rollout, and otherwise with a flag.
fn suggest_accepting(pairs: &BTreeSet<&CallPair>, is_automatic: bool) -> String {
    if !is_automatic {
        let pairs = Vec::from_iter(pairs.iter().map(ToString::to_string)).join(",");
        return format!("If that is intended, add --accept {pairs}");
    }
    let labels = build_accept_labels(pairs.iter().copied()).into_iter().map(|(key, value)| format!("`{key}: {value}`"));
    format!("If that is intended, add to the labels of the policy: {}", Vec::from_iter(labels).join(", "))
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
        all.untested.extend(
            own.untested.iter().map(|it| if has_several { format!("in zone {zone}, {it}") } else { it.clone() }),
        );
        all.untested_total = all.untested_total.saturating_add(own.untested_total);
        all.awaited = all.awaited.or(own.awaited.clone());
        add_counts(&mut all.calls, own.calls);
        all.evidence.iter_mut().zip(&own.evidence).for_each(|(sum, calls)| *sum = sum.saturating_add(*calls));
    }
    all.problems.extend(remote);
    all
}
