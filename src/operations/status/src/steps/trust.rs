//! The stages of a new CA. A zone acknowledges those of its own MeshTrusts, and a global control plane those of its copies.

use std::time::Duration;

use controllers::identities::intermediate_age::StageSkip;
use controllers::identities::rotation::published;
use controllers::identities::zone_trust::authorities;
use model::Resource;
use model::kinds::mesh_trust::rollout::{REQUESTED, ROTATING, TrustStage, is_managed_copy};
use model::registry::{DATAPLANE, MESH_TRUST};
use store::State;

use super::late_proxies::{Audience, GRACE_PERIOD, Obstacle, describe};

/// The wait for one version of a MeshTrust.
#[derive(Debug)]
pub(super) struct TrustWait {
    stage: TrustStage,
    /// The age of the wait when a manual copy with the new CA arrived.
    copied_after: Option<Duration>,
}

impl TrustWait {
    /// `None` unless a stage waits.
    pub(super) fn read(trust: &Resource) -> Option<Self> {
        TrustStage::pending(trust).map(|stage| Self { stage, copied_after: None })
    }

    /// A rotation that a revocation has started does not wait for proxies that were lost before.
    pub(super) fn choose_audience(&self, state: &State, mesh: &str) -> Audience {
        let follows_theft =
            published(state, mesh).any(|it| it.label(REQUESTED).is_some_and(|name| it.label(ROTATING) == Some(name)));
        Audience {
            has_deleted: !follows_theft,
            has_unrenewed: self.stage == TrustStage::Issuing,
            has_uncertified: false,
        }
    }

    /// Says who is waited for; `None` when the stage is over.
    pub(super) fn describe(
        &mut self,
        state: &State,
        trust: &Resource,
        mut obstacles: Vec<Obstacle>,
        age: Duration,
        requested: StageSkip,
    ) -> Option<String> {
        let skip = requested.max(StageSkip::to_avoid_expiry(trust, clock::now()));
        if trust.is_local() && (skip != StageSkip::OtherZones || age < GRACE_PERIOD) {
            obstacles.extend(self.other_zones(state, trust, age));
        }
        let what = match self.stage {
            TrustStage::Distributing => "the new CA is not used until all proxies trust it",
            TrustStage::Issuing => "the old CA stays trusted until all proxies have new certificates",
            TrustStage::Removing => "some proxies may still trust the old CA",
        };
        let command = format!("kumactl rotate mesh-ca -m {} --resume --skip-unreachable", trust.key.mesh);
        describe(obstacles, age, (skip == StageSkip::Nobody).then_some(&command)).map(|who| format!("{what}; {who}"))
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
        // The first CA of an identity takes over the proxies of other identities. A zone without proxies has no calls to lose.
        let replaced: Vec<_> = match own.len() {
            1 if state.in_mesh(DATAPLANE, mesh).next().is_none() => Vec::new(),
            1 => published(state, mesh).flat_map(|other| authorities(other)).collect(),
            _ => own.clone(),
        };
        let is_trusted_elsewhere = copies.iter().flat_map(|(_, cas)| cas).any(|ca| replaced.contains(ca));
        waiting("a copy of this MeshTrust from the global control plane (run kumactl check there)", true)
            .filter(|_| is_trusted_elsewhere)
    }
}
