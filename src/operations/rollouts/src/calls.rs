//! Decides whether the calls of a stage are worse than before the rollout, and also worse than at the other proxies.
//!
//! Each workload and port is compared by itself, so that a busy one hides no other. With thousands of comparisons every second,
//! some differ by chance. So a difference must be large enough to matter, and pass a likelihood-ratio test (G-test) whose limit
//! grows with the number of comparisons.

use std::collections::BTreeMap;

use call_stats::FailureCause::{self, AuthorizationSkipped, AuthorizationUnavailable, NoRoute, RateLimit, Timeout};
use call_stats::{
    CallTally, CallViewpoint, ComparedCalls, Measure, MeasuredCalls, ReportedPort, StageTraffic, TrafficThresholds,
};
use model::Kri;
use model::kinds::mesh_rollout::CallPair;
use xds::view::PolicyReach;

/// So many calls must succeed before a stage or a policy counts as tested.
pub(crate) const EVIDENCE_CALLS: u64 = 20;
/// Fewer calls are not compared with.
pub(crate) const REFERENCE_CALLS_MIN: f64 = 10.0;
/// One comparison exceeds this log-likelihood ratio by chance about once in 250,000.
pub(crate) const LOG_RATIO_MIN: f64 = 10.0;
/// More failed calls than these are not left over from before a change.
const LEFTOVER_CALLS_MAX: f64 = 100.0;
/// The causes of failures that come from the configuration of a proxy, and not from an application or the network.
const POLICY_CAUSES: [FailureCause; 8] = [
    FailureCause::Blocked,
    FailureCause::CircuitBreaker,
    FailureCause::Denied,
    FailureCause::InjectedFault,
    FailureCause::ProxyError,
    NoRoute,
    RateLimit,
    Timeout,
];

/// The calls of one workload or zone to one port.
#[derive(Clone, Copy)]
pub(crate) struct CallRow<'a> {
    pub(crate) port: &'a ReportedPort,
    pub(crate) viewpoint: CallViewpoint,
    pub(crate) group: &'a str,
    pub(crate) calls: &'a ComparedCalls,
    /// The calls at the same time that these are compared with.
    pub(crate) others: &'a CallTally,
    pub(crate) control: ControlGroup<'a>,
}

/// Whose calls [`CallRow::others`] are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ControlGroup<'a> {
    /// The other proxies of the same workload, or else of other workloads.
    Proxies,
    /// The other backends of the route of this called port. The row has only the calls that the route has led to one backend.
    Backends(&'a ReportedPort),
    /// The instances that a drain moves calls away from.
    DrainedZone,
}

/// The rows of the proxies of a stage, by group.
pub(crate) fn list_rows(traffic: &StageTraffic) -> BTreeMap<&str, Vec<CallRow<'_>>> {
    let mut rows = BTreeMap::<_, Vec<_>>::new();
    for (port, viewpoints) in &traffic.ports {
        for (&viewpoint, groups) in viewpoints {
            // A caller is compared with all calls to the instances outside the stage.
            let control = if viewpoint == CallViewpoint::Caller { CallViewpoint::Reached } else { viewpoint };
            let unnamed = viewpoints.get(&control).and_then(|groups| groups.get(""));
            for (group, calls) in groups.iter().filter(|(group, _)| !group.is_empty()) {
                let rest = unnamed.filter(|it| calls.others.calls() < it.others.calls().min(REFERENCE_CALLS_MIN));
                let others = &rest.unwrap_or(calls).others;
                rows.entry(&**group).or_default().push(CallRow {
                    port,
                    viewpoint,
                    group,
                    calls,
                    control: ControlGroup::Proxies,
                    others,
                });
            }
        }
    }
    rows
}

pub(crate) fn count_successes(tally: &CallTally) -> u64 {
    (tally.calls() - tally.failed(|_| true)) as u64
}

/// By how much the share of a measure must rise. Real traffic varies more than independent calls would, and failures vary least.
pub(crate) fn choose_rise_min(measure: Measure) -> f64 {
    match measure {
        // A gateway has all its routes on one port, and a caller reaches only some staged instances, so a small share counts.
        Measure::FailedWith(_) => 0.0,
        Measure::Failed | Measure::FailedByDenial(_) => 0.02,
        _ => 0.2,
    }
}

fn describe_measure(measure: Measure, tally: &CallTally) -> String {
    match measure {
        Measure::Failed | Measure::FailedByDenial(_) => {
            format!("fail ({})", tally.main_cause(|_| true).unwrap_or_default().label())
        }
        Measure::FailedWith(cause) => format!("fail ({})", cause.label()),
        Measure::Waiting => "wait for a response".to_owned(),
        Measure::Cancelled => "are cancelled by their clients".to_owned(),
        Measure::Stalled => "get no further bytes from the server".to_owned(),
        Measure::Unreachable => "cannot connect at first".to_owned(),
        Measure::Unanswered => "end without a byte from the server".to_owned(),
        Measure::ClientError => "get a client error".to_owned(),
        Measure::Slow(limit_ms) => format!("are slow (over {limit_ms:.0}ms)"),
    }
}

fn format_percent(calls: MeasuredCalls) -> String {
    let percent = 100.0 * calls.share();
    format!("{percent:.*}%", if percent > 0.0 && percent < 1.0 { 2 } else { 0 })
}

/// How much better two shares explain both samples than one.
pub(crate) fn compute_log_ratio(first: MeasuredCalls, second: MeasuredCalls) -> f64 {
    let log_likelihood = |MeasuredCalls { bad, all }| -> f64 {
        [bad, all - bad].into_iter().filter(|it| *it > 0.0).map(|it| it * (it / all).ln()).sum()
    };
    let both = MeasuredCalls { bad: first.bad + second.bad, all: first.all + second.all };
    log_likelihood(first) + log_likelihood(second) - log_likelihood(both)
}

/// Whether a port has clearly less than half of its earlier share of the calls that a workload makes.
fn has_abandoned_backend(group: &[CallRow<'_>]) -> bool {
    let sent = || group.iter().filter(|row| row.viewpoint == CallViewpoint::Sent).map(|row| row.calls);
    let all_staged = sent().map(|it| it.staged.calls()).sum();
    let all_before = sent().map(|it| it.before.calls()).sum();
    sent().any(|calls| {
        let staged = MeasuredCalls { bad: calls.staged.calls(), all: all_staged };
        let before = MeasuredCalls { bad: calls.before.calls(), all: all_before };
        2.0 * staged.share() < before.share() && compute_log_ratio(staged, before) > LOG_RATIO_MIN
    })
}

/// `NAME[.NAMESPACE]` of the service or gateway of a port; `None` for a host outside the mesh.
pub(crate) fn name_service(port: &ReportedPort) -> Option<String> {
    Kri::parse(&port.service).map(|kri| analysis::namespaced_name(&kri))
}

pub(crate) fn name_port(port: &ReportedPort) -> String {
    match (name_service(port), &*port.section) {
        (Some(service), section) => format!("{service}:{section}"),
        (None, "") => "addresses that are no service".to_owned(),
        (None, host) => host.to_owned(),
    }
}

/// Calls that are worse in a stage.
pub(crate) struct Regression {
    pub(crate) message: String,
    /// Otherwise more calls must show whether it is chance.
    pub(crate) is_certain: bool,
}

impl CallRow<'_> {
    /// Whether a change of a policy applies to these calls, if it applies to their proxies.
    pub(crate) fn is_reached_by(&self, reach: &PolicyReach) -> bool {
        match self.viewpoint {
            CallViewpoint::Sent => reach.outbound || reach.services.contains(&self.port.service),
            // A zone egress applies the rules for an external service to the calls that it receives.
            CallViewpoint::Received | CallViewpoint::Reached | CallViewpoint::Caller => {
                let is_external = || {
                    Kri::parse(&self.port.service).is_some_and(|it| it.kind == model::registry::MESH_EXTERNAL_SERVICE)
                };
                reach.inbound || (reach.services.contains(&self.port.service) && is_external())
            }
            CallViewpoint::ReachedZone => false,
        }
    }

    /// Whether the operator has accepted that these calls fail. A server cannot tell its callers apart, and the preview has
    /// named all callers that it would deny.
    pub(crate) fn is_accepted(&self, accepted: &[CallPair]) -> bool {
        let service = if accepted.is_empty() { None } else { name_service(self.port) };
        let service = service.as_deref().unwrap_or(&self.port.section);
        let is_denied = || self.calls.staged.main_cause(|_| true).is_some_and(FailureCause::is_denial);
        accepted.iter().any(|pair| match self.viewpoint {
            CallViewpoint::Sent | CallViewpoint::Caller => {
                pair.to == service && (pair.from == self.group || is_denied())
            }
            _ => pair.to == service || pair.to == self.group,
        })
    }

    /// Whether these are all requests to a port of a gateway.
    pub(crate) fn is_of_gateway(&self) -> bool {
        self.viewpoint == CallViewpoint::Received
            && Kri::parse(&self.port.service).is_some_and(|it| it.kind == model::registry::MESH_GATEWAY)
    }

    /// Scanners cause 404s in bursts. So a few more count only at a port that had none, or if a backend has lost its requests.
    fn list_gateway_measures(&self, group: &[Self]) -> impl Iterator<Item = Measure> {
        let is_suspicious = self.calls.before.failed(|cause| cause == NoRoute) == 0.0 || has_abandoned_backend(group);
        [AuthorizationUnavailable, AuthorizationSkipped]
            .into_iter()
            .chain(is_suspicious.then_some(NoRoute))
            .map(Measure::FailedWith)
    }

    /// The measure for responses that are much slower than usual; `None` without enough responses to compare with.
    pub(crate) fn find_slow_measure(&self, thresholds: &TrafficThresholds) -> Option<Measure> {
        let usual = [&self.calls.before, self.others].into_iter().filter(|it| it.responses() >= REFERENCE_CALLS_MIN);
        let usual_ms = usual.filter_map(|it| it.latency_ms(0.9)).reduce(f64::max)?;
        Some(Measure::Slow(thresholds.slow_limit_ms(usual_ms)))
    }

    /// `group` has all rows of its group, and `rows` is the number of rows that are judged at the same time.
    pub(crate) fn find_regression(
        &self,
        group: &[Self],
        thresholds: &TrafficThresholds,
        rows: usize,
    ) -> Option<Regression> {
        // Other failures of one caller may come from that caller, or from instances outside the stage.
        let mut measures =
            vec![Measure::FailedByDenial(true), Measure::FailedWith(RateLimit), Measure::FailedWith(Timeout)];
        if self.viewpoint != CallViewpoint::Caller {
            measures = vec![
                Measure::Failed,
                Measure::Waiting,
                Measure::Cancelled,
                Measure::Stalled,
                Measure::Unreachable,
                Measure::Unanswered,
                Measure::ClientError,
            ];
            measures.extend(self.find_slow_measure(thresholds));
            measures.extend(self.is_of_gateway().then(|| self.list_gateway_measures(group)).into_iter().flatten());
        }
        let found = measures.into_iter().filter_map(|it| self.compare(it, choose_rise_min(it), thresholds, rows));
        found.chain(self.find_first_failures()).min_by_key(|regression| !regression.is_certain)
    }

    /// A rare caller may have only one call in a stage. If a proxy has refused it, and never did so before, the stage waits.
    fn find_first_failures(&self) -> Option<Regression> {
        let ComparedCalls { staged, before, .. } = self.calls;
        let cause = staged.main_cause(|cause| POLICY_CAUSES.contains(&cause))?;
        let is_new = [before, self.others].iter().all(|it| it.failed(|other| other == cause) == 0.0);
        (is_new && count_successes(staged) == 0 && count_successes(before) > 0).then(|| Regression {
            message: format!(
                "{} worked before, and have only failed in this stage ({})",
                self.describe(),
                cause.label()
            ),
            is_certain: false,
        })
    }

    /// A change can stop calls before they reach the proxy, as when it removes the name of a service from DNS.
    pub(crate) fn find_stop(&self) -> Option<Regression> {
        (self.calls.has_stopped && self.calls.staged.activity() == 0.0 && self.calls.others.activity() == 0.0).then(
            || {
                let message = format!("{} were steady, and have stopped with this stage", self.describe());
                Regression { message, is_certain: true }
            },
        )
    }

    /// `rise_min` is the least rise of the share that matters, from 0 to 1.
    pub(crate) fn compare(
        &self,
        measure: Measure,
        rise_min: f64,
        thresholds: &TrafficThresholds,
        rows: usize,
    ) -> Option<Regression> {
        let staged = Some(measure.count(&self.calls.staged)).filter(|it| it.bad > 0.0)?;
        let mut others = measure.count(self.others);
        // Another workload that is always denied does not explain timeouts.
        if matches!(measure, Measure::Failed) {
            others.bad = self.others.failed(|cause| self.calls.staged.failed(|own| own == cause) > 0.0);
        }
        let preceding = measure.count(&self.calls.preceding);
        let mut references = vec![("before", measure.count(&self.calls.before))];
        match self.control {
            ControlGroup::Proxies => references.push(("at other proxies", others)),
            ControlGroup::Backends(_) => references.push(("at the other backends", others)),
            ControlGroup::DrainedZone => {
                references.extend([("just before", preceding), ("at the drained zone", others)])
            }
        }
        let is_better = |reference: &MeasuredCalls| staged.share() >= 1.1 * reference.share() + rise_min;
        // Even a few calls can show that the change may not be the cause.
        let is_alone = references.iter().all(|(_, sample)| sample.all == 0.0 || is_better(sample));
        // The change may be the fix for a new outage, after which each open connection still fails once.
        let may_be_leftover = staged.bad < LEFTOVER_CALLS_MAX
            && preceding.bad >= f64::from(thresholds.calls_min)
            && !is_better(&preceding);
        references.retain(|(_, sample)| sample.all >= REFERENCE_CALLS_MIN);
        if references.is_empty() && matches!(measure, Measure::Failed) {
            references.push(("tolerated", MeasuredCalls { bad: thresholds.failure_percent * 100.0, all: 10_000.0 }));
        }
        let weigh = |(_, reference): &(_, MeasuredCalls)| {
            if is_better(reference) { compute_log_ratio(staged, *reference) - (rows as f64).ln() } else { 0.0 }
        };
        let log_ratio = references.iter().map(weigh).reduce(f64::min).filter(|it| *it > LOG_RATIO_MIN / 2.0)?;
        let compared = references.iter().map(|(name, it)| format!("{} {name}", format_percent(*it)));
        Some(Regression {
            message: format!(
                "{} of {} {}: {} of {}, against {}",
                format_percent(staged),
                self.describe(),
                describe_measure(measure, &self.calls.staged),
                staged.bad,
                staged.all,
                Vec::from_iter(compared).join(" and ")
            ),
            is_certain: is_alone
                && !may_be_leftover
                && log_ratio > LOG_RATIO_MIN
                && staged.bad >= f64::from(thresholds.calls_min),
        })
    }

    pub(crate) fn describe(&self) -> String {
        let port = name_port(self.port);
        let group = self.group;
        match (self.viewpoint, self.control) {
            (_, ControlGroup::Backends(called)) => {
                format!("the calls to {} that go from {group} to the backend {port}", name_port(called))
            }
            (CallViewpoint::Sent | CallViewpoint::Caller, _) => format!("the calls from {group} to {port}"),
            (CallViewpoint::Received | CallViewpoint::Reached, _) => {
                format!("the calls to {port} at the staged proxies")
            }
            (CallViewpoint::ReachedZone, _) => format!("the calls to {port} in zone {group}"),
        }
    }
}
