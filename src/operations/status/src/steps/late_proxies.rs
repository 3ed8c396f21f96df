//! Decides which proxies still have to acknowledge one step.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::PropagationTotal;
use controllers::identities::intermediate_age::StageSkip;
use model::FaultReason;

use crate::questions::question::NoAnswer;

/// The time that a step gets before anybody is skipped, so that the proxies which answer take the steps in order. It is also all
/// the time that a change gets where nobody can confirm it: through MeshTrusts that were copied by hand.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(15);

/// The operator may skip a connected proxy that has not answered for this long. Even the largest meshes are updated sooner.
const ANSWER_TIMEOUT_MS: u64 = 120_000;

/// A message names this many zones and proxies, and counts the others.
const NAMES_MAX: usize = 4;

/// Why a step waits for somebody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Obstacle {
    pub(super) text: String,
    /// Whether `--skip-unreachable` passes it.
    pub(super) can_skip: bool,
}

/// Whom a step waits for, besides the proxies that are connected or offline.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Audience {
    /// The lost proxies whose Dataplanes are gone. They may call, but are not called.
    pub(super) has_deleted: bool,
    /// The proxies whose certificates cannot be renewed.
    pub(super) has_unrenewed: bool,
    /// The proxies that wait for a certificate. They carry traffic only if they have run in plaintext.
    pub(super) has_uncertified: bool,
}

/// The late proxies of one zone, as far as they are known.
#[derive(Debug, Default)]
struct ZoneWait {
    /// The proxies that were behind in every report so far; `None` before the first. A proxy that was up to date once has the
    /// step, so later changes of a busy mesh do not prolong the wait.
    proxies: Option<BTreeMap<String, Obstacle>>,
    /// Why the zone did not answer the last time.
    error: Option<String>,
}

/// The wait for one step, by zone. In a zone, its own proxies are under the empty name.
#[derive(Debug, Default)]
pub(super) struct LateProxies(BTreeMap<String, ZoneWait>);

impl LateProxies {
    /// Whether a zone has to be asked.
    pub(super) fn needs(&self, zone: &str) -> bool {
        !self.0.get(zone).and_then(|wait| wait.proxies.as_ref()).is_some_and(BTreeMap::is_empty)
    }

    /// Records a zone's report on its newest configuration. It must have been requested after the step began.
    pub(super) fn record(
        &mut self,
        mesh: &str,
        audience: Audience,
        zone: &str,
        report: Result<&PropagationTotal, &NoAnswer>,
    ) {
        let wait = self.0.entry(zone.to_owned()).or_default();
        wait.error = report.err().map(NoAnswer::to_string);
        if let Some(report) = report.ok().filter(|report| report.propagation.folded) {
            let mut behind = find_behind(mesh, audience, report);
            behind.retain(|name, _| wait.proxies.as_ref().is_none_or(|before| before.contains_key(name)));
            wait.proxies = Some(behind);
        }
    }

    /// Stops waiting for the proxies that `is_concerned` does not select by their names.
    pub(super) fn narrow(&mut self, is_concerned: impl Fn(&str) -> bool) {
        self.0.values_mut().flat_map(|wait| &mut wait.proxies).for_each(|it| it.retain(|name, _| is_concerned(name)));
    }

    pub(super) fn list_obstacles(&self, zone: &str) -> Vec<Obstacle> {
        let in_zone = if zone.is_empty() { String::new() } else { format!(" in zone {zone}") };
        match self.0.get(zone) {
            _ if !self.needs(zone) => Vec::new(),
            Some(ZoneWait { error: Some(why), .. }) => {
                vec![Obstacle { text: format!("zone {zone} ({why:.150})"), can_skip: true }]
            }
            Some(ZoneWait { proxies: Some(proxies), .. }) => (proxies.iter())
                .map(|(name, why)| Obstacle { text: format!("proxy {name}{in_zone} ({})", why.text), ..*why })
                .collect(),
            _ => vec![Obstacle { text: format!("the control plane{in_zone}"), can_skip: false }],
        }
    }
}

/// Names who is waited for; `None` if nobody is. `skip_command` is `None` while those who cannot answer are skipped.
pub(super) fn describe(mut obstacles: Vec<Obstacle>, age: Duration, skip_command: Option<&str>) -> Option<String> {
    obstacles.retain(|obstacle| !(obstacle.can_skip && skip_command.is_none() && age >= GRACE_PERIOD));
    let names = model::names::list_first(obstacles.iter().map(|obstacle| &obstacle.text), NAMES_MAX);
    let advice = skip_command.filter(|_| obstacles.iter().any(|obstacle| obstacle.can_skip));
    let advice = advice.map(|command| format!(". To continue anyway: {command}")).unwrap_or_default();
    (!obstacles.is_empty()).then(|| format!("waiting for {names}{advice}"))
}

/// The same for the steps that `kumactl wait` skips. `subject` are its arguments for the resource that waits.
pub(super) fn describe_for_wait(
    obstacles: Vec<Obstacle>,
    age: Duration,
    subject: &str,
    skip: StageSkip,
) -> Option<String> {
    match skip {
        StageSkip::Nobody => describe(obstacles, age, Some(&format!("kumactl wait {subject} --skip-unreachable"))),
        _ => describe(obstacles, age, None).map(|who| format!("{who}. As requested, unreachable ones will be skipped")),
    }
}

/// The proxies of a mesh that may not run the newest configuration. Those of a replica that did not answer count as offline.
fn find_behind(mesh: &str, audience: Audience, report: &PropagationTotal) -> BTreeMap<String, Obstacle> {
    let mut behind = BTreeMap::new();
    let mut add = |name: &String, text: &str, can_skip| {
        behind.insert(name.clone(), Obstacle { text: text.to_owned(), can_skip });
    };
    for proxy in report.propagation.pending.iter().filter(|proxy| proxy.mesh == mesh) {
        let is_silent = proxy.for_ms > ANSWER_TIMEOUT_MS;
        add(
            &proxy.name,
            if is_silent { "no answer" } else { "no answer yet, can be skipped after 2 minutes" },
            is_silent,
        );
    }
    for proxy in report.propagation.rejected.iter().filter(|proxy| proxy.mesh == mesh) {
        add(&proxy.name, "rejects its configuration", true);
    }
    let lost = report.impact.lost.iter().filter(|proxy| proxy.mesh == mesh);
    for proxy in lost.filter(|proxy| audience.has_deleted || report.impact.offline.contains(proxy)) {
        add(&proxy.name, "offline", true);
    }
    let with = |reason| report.impact.unapplied.iter().filter(move |item| item.mesh == mesh && item.reason == reason);
    for item in with(FaultReason::CertificateNotRenewed).filter(|_| audience.has_unrenewed) {
        add(&item.dataplane, "its certificate cannot be renewed", true);
    }
    for item in with(FaultReason::NoCertificate).filter(|_| !audience.has_uncertified) {
        behind.remove(&item.dataplane);
    }
    behind
}

#[cfg(test)]
mod tests {
    use api_types::{PendingProxyStatus, ProxyName};

    use super::*;

    /// The message after these reports of one zone, each with its pending proxies.
    fn message(reports: &[Result<&[&str], &str>], age: Duration, skips: bool) -> Option<String> {
        let mut late = LateProxies::default();
        for report in reports {
            let report = report.map_err(|why| NoAnswer::Offline(why.to_owned())).map(|names| {
                let mut total = PropagationTotal::empty(1, 1);
                total.propagation.pending.extend(names.iter().map(|name| PendingProxyStatus {
                    zone: String::new(),
                    mesh: "m".to_owned(),
                    name: (*name).to_owned(),
                    for_ms: 1,
                }));
                total
            });
            late.record("m", Audience::default(), "east", report.as_ref());
        }
        describe(late.list_obstacles("east"), age, (!skips).then_some("--skip-unreachable"))
    }

    #[test]
    fn a_proxy_that_was_up_to_date_once_is_not_waited_for() {
        let waiting = message(&[Ok(&["a", "b"]), Ok(&["b", "c"])], Duration::ZERO, false).unwrap();
        assert_eq!(waiting, "waiting for proxy b in zone east (no answer yet, can be skipped after 2 minutes)");
        assert_eq!(message(&[Ok(&["a"]), Ok(&["b"]), Err("gone")], Duration::ZERO, false), None);
    }

    #[test]
    fn only_who_cannot_answer_is_skipped_and_only_on_request() {
        assert!(message(&[Err("gone")], GRACE_PERIOD, false).unwrap().contains("--skip-unreachable"));
        assert!(message(&[Err("gone")], Duration::ZERO, true).is_some());
        assert_eq!(message(&[Err("gone")], GRACE_PERIOD, true), None);
        assert!(message(&[Ok(&["a"])], GRACE_PERIOD, true).is_some());
        assert!(message(&[], GRACE_PERIOD, true).is_some());
    }

    #[test]
    fn a_proxy_that_has_never_run_delays_no_step_and_a_deleted_one_only_those_of_callers() {
        let mut report = PropagationTotal::empty(1, 1);
        report.impact.offline = ["never", "offline"].map(|name| ProxyName::new("m", name)).into();
        report.impact.lost = ["deleted", "offline"].map(|name| ProxyName::new("m", name)).into();
        for (has_deleted, expected) in [(false, &["offline"][..]), (true, &["deleted", "offline"])] {
            let behind = find_behind("m", Audience { has_deleted, ..Audience::default() }, &report);
            assert_eq!(Vec::from_iter(behind.keys()), expected);
        }
    }
}
