//! The steps of a [`Transition`].

use std::time::Duration;

use controllers::identities::intermediate_age::StageSkip;
use controllers::identities::transitions::read_tls_terms;
use model::Resource;
use model::labels::Site;
use model::transition::{Transition, TransitionStep};
use store::State;

use super::late_proxies::{Audience, GRACE_PERIOD, Obstacle, describe, describe_for_wait};
use crate::propagation::unsettled::describe_step;

/// How long late proxies may delay a change between plaintext and mTLS. Until it ends, ports accept plaintext that should not, or new
/// proxies cannot start. Two steps may follow, each of which gets the [`GRACE_PERIOD`], and then five minutes are over.
const PLAINTEXT_WAIT_MAX: Duration = Duration::from_secs(250);

/// The wait for one version of the record.
#[derive(Debug)]
pub(super) struct TransitionWait {
    pub(super) transition: Transition,
    step: TransitionStep,
}

impl TransitionWait {
    /// `None` unless a step waits.
    pub(super) fn read(record: &Resource) -> Option<Self> {
        let transition = model::kinds::config::Record::<Transition>::parse(record).filter(|it| !it.is_acknowledged)?;
        Some(Self { step: transition.find_step()?, transition })
    }

    /// Servers begin a change between plaintext and mTLS, and callers end it. For a new SPIFFE ID it is the other way round.
    pub(super) fn choose_audience(&self) -> Audience {
        let changes = self.transition.find_difference();
        let has_deleted = match self.step {
            TransitionStep::Accepting => !changes.encrypted,
            TransitionStep::Using => changes.encrypted || changes.tls,
        };
        Audience { has_deleted, has_unrenewed: false, has_uncertified: self.transition.delays_encryption() }
    }

    /// Says who is waited for; `None` when the step is over.
    pub(super) fn describe(
        &self,
        state: &State,
        (site, mesh): (&Site, &str),
        mut obstacles: Vec<Obstacle>,
        age: Duration,
        requested: StageSkip,
    ) -> Option<String> {
        let is_bounded = self.transition.delays_encryption() || self.transition.delays_plaintext();
        // The system clock may have been set back, and another leader may have waited before.
        let stored_age = self.transition.plaintext_since.and_then(|it| clock::now().duration_since(it).try_into().ok());
        if is_bounded && age >= GRACE_PERIOD && age.max(stored_age.unwrap_or_default()) >= PLAINTEXT_WAIT_MAX {
            let skipped = describe(obstacles, Duration::ZERO, None)?;
            tracing::warn!(
                mesh,
                "a change between plaintext and mTLS has reached its time limit, and is no longer {skipped}"
            );
            return None;
        }
        if site.is_federated_zone() && self.is_ahead_of_other_zones(state, mesh) {
            let text = "the global control plane to confirm this for all zones (run kumactl check there)".to_owned();
            obstacles.push(Obstacle { text, can_skip: true });
        }
        let who = describe_for_wait(obstacles, age, &format!("mesh {mesh}"), requested)?;
        Some(format!("{}; {who}", describe_step(&self.transition)))
    }

    /// Whether a policy of the global control plane changes TLS versions or ciphers, and other zones may not accept the new ones yet.
    fn is_ahead_of_other_zones(&self, state: &State, mesh: &str) -> bool {
        let Transition { used, next, .. } = &self.transition;
        let next = next.as_ref().filter(|next| next.tls != used.tls);
        let Some((next, global)) = next.zip(state.record(&Transition::record(mesh, true))) else { return false };
        let of_global = read_tls_terms(state, mesh, |policy| !policy.is_local());
        !of_global.0.is_subset(&global.used.tls.0)
            || used.tls.0.difference(&next.tls.0).any(|it| global.used.tls.0.contains(it))
    }
}
