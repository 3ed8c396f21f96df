//! Decides who still has to acknowledge one stage of one MeshTrust.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::PropagationTotal;
use controllers::identities::intermediate_age::StageSkip;
use controllers::identities::rotation::published;
use controllers::identities::zone_trust::authorities;
use model::kinds::mesh_trust::rollout::{TrustStage, is_managed_copy};
use model::registry::{DATAPLANE_INSIGHT, MESH_TRUST};
use model::{FaultReason, Key, Resource};
use store::State;

use crate::questions::question::NoAnswer;

/// The time that a change gets to arrive where nobody can confirm it: in zones that run Kuma, whose synchronization takes a few
/// seconds, and through MeshTrusts that were copied by hand. Calls to a zone that needs longer fail until it has the change.
const GRACE_PERIOD: Duration = Duration::from_secs(15);

/// A connected proxy that has not answered for this long counts as unreachable. Even the largest meshes are updated sooner.
const ANSWER_TIMEOUT_MS: u64 = 120_000;

/// A message names this many zones and proxies, and counts the others.
const NAMES_MAX: usize = 4;

/// Why a stage waits for somebody.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Obstacle {
    text: String,
    /// Whether `--skip-unreachable` passes it.
    can_skip: bool,
}

/// What is known about the proxies of one zone.
#[derive(Debug, Default)]
struct ZoneWait {
    /// The proxies that were behind in every report so far; `None` before the first. A proxy that was up to date once has the
    /// stage, so later changes of a busy mesh do not prolong the wait.
    proxies: Option<BTreeMap<String, Obstacle>>,
    /// Why the zone did not answer the last time.
    error: Option<String>,
}

/// The wait for one version of a MeshTrust.
#[derive(Debug)]
pub(super) struct StageWait {
    stage: TrustStage,
    /// By name. In a zone, its own proxies are under the empty name.
    zones: BTreeMap<String, ZoneWait>,
    /// The age of the wait when a manual copy with the new CA arrived.
    copied_after: Option<Duration>,
}

impl StageWait {
    pub(super) fn new(stage: TrustStage) -> Self {
        Self { stage, zones: BTreeMap::new(), copied_after: None }
    }

    /// Whether a zone has to be asked.
    pub(super) fn needs(&self, zone: &str) -> bool {
        !self.zones.get(zone).and_then(|wait| wait.proxies.as_ref()).is_some_and(BTreeMap::is_empty)
    }

    /// Records a zone's report on its newest configuration. It must have been requested after the stage began.
    pub(super) fn record(
        &mut self,
        state: &State,
        mesh: &str,
        zone: &str,
        report: Result<&PropagationTotal, &NoAnswer>,
    ) {
        let wait = self.zones.entry(zone.to_owned()).or_default();
        wait.error = report.err().map(NoAnswer::to_string);
        if let Some(report) = report.ok().filter(|report| report.propagation.folded) {
            let mut behind = proxies_behind(state, mesh, self.stage, report);
            behind.retain(|name, _| wait.proxies.as_ref().is_none_or(|before| before.contains_key(name)));
            wait.proxies = Some(behind);
        }
    }

    /// Says who is waited for; `None` when the stage is over.
    pub(super) fn message(
        &mut self,
        state: &State,
        trust: &Resource,
        zones: &[String],
        age: Duration,
        skip: StageSkip,
    ) -> Option<String> {
        let skips = skip != StageSkip::Nobody;
        let mut obstacles: Vec<_> = zones.iter().flat_map(|zone| self.obstacles_in(zone)).collect();
        if trust.is_local() && (skip != StageSkip::OtherZones || age < GRACE_PERIOD) {
            obstacles.extend(self.other_zones(state, trust, age));
        }
        obstacles.retain(|obstacle| !(obstacle.can_skip && skips && age >= GRACE_PERIOD));
        let what = match self.stage {
            TrustStage::Distributing => "the new CA is not used until all proxies trust it",
            TrustStage::Issuing => "the old CA stays trusted until all proxies have new certificates",
            TrustStage::Removing => "some proxies may still trust the old CA",
        };
        let names = model::names::list_first(obstacles.iter().map(|obstacle| &obstacle.text), NAMES_MAX);
        let mut message = format!("{what}; waiting for {names}");
        if !skips && obstacles.iter().any(|obstacle| obstacle.can_skip) {
            let mesh = &trust.key.mesh;
            message += &format!(". To continue anyway: kumactl rotate mesh-ca -m {mesh} --resume --skip-unreachable");
        }
        (!obstacles.is_empty()).then_some(message)
    }

    fn obstacles_in(&self, zone: &str) -> Vec<Obstacle> {
        let in_zone = if zone.is_empty() { String::new() } else { format!(" in zone {zone}") };
        match self.zones.get(zone) {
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

    /// In a zone: whether other zones are waited for. The copies from the global control plane show what they trust.
    fn other_zones(&mut self, state: &State, trust: &Resource, age: Duration) -> Option<Obstacle> {
        let mesh = &trust.key.mesh;
        let own = authorities(trust);
        let newest = own.last().filter(|_| self.stage != TrustStage::Issuing)?;
        let copies = state.in_mesh(MESH_TRUST, mesh).filter(|copy| !copy.is_local());
        let copies: Vec<_> = copies.map(|copy| (copy, authorities(copy))).collect();
        let with_newest = || copies.iter().filter(|(_, cas)| cas.contains(newest)).map(|(copy, _)| copy);
        if with_newest().any(|copy| {
            TrustStage::from_trust(copy) == Some(self.stage)
                && TrustStage::pending(copy).is_none()
                && is_managed_copy(copy)
        }) {
            return None;
        }
        let waiting = |text: &str, can_skip| Some(Obstacle { text: text.to_owned(), can_skip });
        if copies.iter().any(|(copy, cas)| is_managed_copy(copy) && cas.iter().any(|ca| own.contains(ca))) {
            return waiting("the global control plane to confirm this for all zones (run kumactl check there)", false);
        }
        if self.stage == TrustStage::Removing {
            return None;
        }
        if with_newest().next().is_some() {
            let has_arrived = age >= *self.copied_after.get_or_insert(age) + GRACE_PERIOD;
            return waiting("its copy to reach the other zones", false).filter(|_| !has_arrived);
        }
        // The first CA of an identity takes over the proxies of other identities.
        let replaced: Vec<_> = match own.len() {
            1 => published(state, mesh).flat_map(|other| authorities(other)).collect(),
            _ => own.clone(),
        };
        let is_trusted_elsewhere = copies.iter().flat_map(|(_, cas)| cas).any(|ca| replaced.contains(ca));
        waiting("a copy of this MeshTrust from the global control plane (run kumactl check there)", true)
            .filter(|_| is_trusted_elsewhere)
    }
}

/// The proxies of a mesh that may not run the newest configuration. Those of a replica that did not answer count as offline.
fn proxies_behind(
    state: &State,
    mesh: &str,
    stage: TrustStage,
    report: &PropagationTotal,
) -> BTreeMap<String, Obstacle> {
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
    // A proxy that has lost only its control plane still carries traffic. One without an insight has never connected.
    let has_connected = |name| state.get(&Key::new(DATAPLANE_INSIGHT, mesh, name)).is_some();
    for proxy in report.impact.offline.iter().filter(|proxy| proxy.mesh == mesh && has_connected(&proxy.name)) {
        add(&proxy.name, "offline", true);
    }
    let with = |reason| report.impact.unapplied.iter().filter(move |item| item.mesh == mesh && item.reason == reason);
    for item in with(FaultReason::CertificateNotRenewed).filter(|_| stage == TrustStage::Issuing) {
        add(&item.dataplane, "its certificate cannot be renewed", true);
    }
    // These carry no traffic, and may be waiting for the new CA.
    for item in with(FaultReason::NoCertificate) {
        behind.remove(&item.dataplane);
    }
    behind
}

#[cfg(test)]
mod tests {
    use api_types::PendingProxyStatus;
    use model::{Meta, Spec, Timestamp};

    use super::*;

    /// The message after these reports of one zone, each with its pending proxies.
    fn message(reports: &[Result<&[&str], &str>], age: Duration, skips: bool) -> Option<String> {
        let state = State::new();
        let mut wait = StageWait::new(TrustStage::Distributing);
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
            wait.record(&state, "m", "east", report.as_ref());
        }
        let key = Key::new(MESH_TRUST, "m", "t");
        let meta = Meta::new(Timestamp::UNIX_EPOCH);
        let trust = Resource { key, meta, spec: Spec::from_typed(serde_json::json!({})).unwrap(), status: None };
        wait.message(
            &state,
            &trust,
            &["east".to_owned()],
            age,
            if skips { StageSkip::Unreachable } else { StageSkip::Nobody },
        )
    }

    #[test]
    fn a_proxy_that_was_up_to_date_once_is_not_waited_for() {
        let waiting = message(&[Ok(&["a", "b"]), Ok(&["b", "c"])], Duration::ZERO, false).unwrap();
        assert!(
            waiting.ends_with("waiting for proxy b in zone east (no answer yet, can be skipped after 2 minutes)"),
            "{waiting}"
        );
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
}
