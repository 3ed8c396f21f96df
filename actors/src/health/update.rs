//! Writes the health of workloads into their Dataplanes.

use model::kinds::dataplane::{Dataplane, Registration};
use model::{Resource, Spec};
use store::{CommitError, Put, State, StatusChange, Txn};

use crate::admission::{AdmissionError, Grants, PresentedToken};
use crate::context::{CHANGE_COST, SharedContext, endpoints_cost};
use crate::proxy_id::ProxyId;

/// How often a write is retried after a conflict.
const ATTEMPTS_MAX: usize = 5;

/// A proxy that reports the health of its workload.
pub(super) struct Reporter<'a> {
    pub(super) id: &'a ProxyId,
    pub(super) grants: Grants,
    /// The id of its token, if that is valid for other proxies too.
    pub(super) shared_token: Option<String>,
    /// The id of its token, if it reports that it stops. Empty if proxies need no token.
    pub(super) stops_with: Option<String>,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(id: &'a ProxyId, token: &PresentedToken, grants: Grants) -> Self {
        Self { id, shared_token: grants.is_for_any_name().then(|| token.id()), grants, stops_with: None }
    }

    /// Whether the Dataplane was registered with the shared token of this proxy. `None` if its token is its own, or no token has
    /// registered the Dataplane.
    fn has_registered(&self, stored: &Resource) -> Option<bool> {
        let registered = stored.status::<Registration>().map(|registration| &registration.token_id);
        Some(self.shared_token.as_ref()? == registered.filter(|id| !id.is_empty())?)
    }

    /// Only the next registration undoes the notice that a proxy stops. So a Dataplane that a user has written takes none.
    fn may_stop(&self, token_id: &str, stored: &Resource) -> bool {
        match self.shared_token {
            Some(_) => self.has_registered(stored) == Some(true),
            None if token_id.is_empty() => stored.meta.owner.is_some(),
            None => stored.status::<Registration>().is_some_and(|registration| !registration.token_id.is_empty()),
        }
    }

    /// [`Self::check`] with the newest state.
    pub(super) fn check_now(&self, shared: &SharedContext) -> Result<(), AdmissionError> {
        let state = shared.store.snapshot();
        state.get(&self.id.dataplane()).map_or(Ok(()), |stored| self.check(shared, &state, stored))
    }

    /// Checks that the Dataplane still is that of the proxy.
    ///
    /// # Errors
    /// Another proxy may have its name now.
    pub(super) fn check(&self, shared: &SharedContext, state: &State, stored: &Resource) -> Result<(), AdmissionError> {
        self.grants.check_stored(state, &shared.settings, self.id, stored)?;
        if self.stops_with.as_ref().is_some_and(|token_id| !self.may_stop(token_id, stored)) {
            Err(AdmissionError::NotRegistered(self.id.clone()))
        } else if self.has_registered(stored) == Some(false) {
            Err(AdmissionError::OtherToken(self.id.clone()))
        } else {
            Ok(())
        }
    }
}

/// Stores what `change` makes of the Dataplane, if it exists and changes. A failed write is logged.
pub(super) async fn update(
    shared: &SharedContext,
    reporter: &Reporter<'_>,
    mut change: impl FnMut(&Dataplane) -> Option<Dataplane>,
) {
    let id = reporter.id;
    for _ in 0..ATTEMPTS_MAX {
        let state = shared.store.snapshot();
        let Some(stored) = state.get(&id.dataplane()) else { return };
        if let Err(error) = reporter.check(shared, &state, stored) {
            return tracing::warn!(%error, "the report of a proxy does not count");
        }
        let Some(changed) = stored.spec::<Dataplane>().and_then(&mut change) else { return };
        shared.budget(id).charge(CHANGE_COST.max(endpoints_cost(&stored.meta.labels, changed.inbounds().len())));
        let written = match Spec::of(changed) {
            Ok(spec) => shared.store.commit(write(stored, spec)).await,
            Err(error) => return tracing::error!(proxy = %id, %error, "could not encode a Dataplane"),
        };
        match written {
            Ok(committed) => {
                tracing::info!(proxy = %id, revision = %committed.revision, "health of the workload changed");
                return;
            }
            Err(CommitError::Guard(_) | CommitError::Unknown) => {}
            Err(error) => return tracing::warn!(proxy = %id, %error, "could not store the health of the workload"),
        }
    }
}

fn write(stored: &Resource, spec: Spec) -> Txn {
    let put = Put {
        key: stored.key.clone(),
        labels: stored.meta.labels.clone(),
        spec,
        status: StatusChange::Keep,
        owner: stored.meta.owner.clone(),
        times: None,
    };
    Txn::new().require_version(stored.key.clone(), stored.meta.version).put_with(put)
}
