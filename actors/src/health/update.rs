//! Writes the health of workloads into their Dataplanes.

use model::kinds::dataplane::{Dataplane, Presence, Registration, registering_token};
use model::{Resource, Spec};
use store::{CommitError, ConflictRetries, Put, ReadMode, State, StatusChange, Txn, UpdateError, Updated};

use crate::context::SharedContext;
use crate::credentials::{AdmissionError, Grants, PresentedToken};
use crate::proxy_id::ProxyId;

/// Maximum number of attempts when a write conflicts with concurrent writes.
pub(super) const ATTEMPTS_MAX: usize = 5;

/// A proxy that reports the health of its workload.
pub(super) struct Reporter<'a> {
    pub(super) id: &'a ProxyId,
    pub(super) grants: Grants,
    pub(super) token: &'a PresentedToken,
    /// The id of the token. Empty if proxies need no token.
    pub(super) token_id: String,
    /// The id of the `kuma-dp` process. Empty if the proxy runs upstream Kuma's `kuma-dp`, or has no inline Dataplane.
    pub(super) agent_id: &'a str,
    /// Whether the report is a stop notice, or a request to drain or undrain.
    pub(super) stops: bool,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(id: &'a ProxyId, token: &'a PresentedToken, grants: Grants, agent_id: &'a str) -> Self {
        Self { id, grants, token, token_id: token.id(), agent_id, stops: false }
    }

    /// Whether the reporter's token is valid for any proxy name, and the Dataplane was registered with a different token.
    fn is_registered_by_other_token(&self, stored: &Resource) -> bool {
        self.grants.is_for_any_name() && registering_token(stored).is_some_and(|id| id != self.token_id)
    }

    /// Whether a `kuma-dp` process other than the reporter has registered the Dataplane. If so, the reporter was rejected or
    /// replaced, or has not connected yet.
    pub(super) fn is_registered_by_other_agent(&self, stored: &Resource) -> bool {
        let registration = stored.status::<Registration>().filter(|it| it.is_by_proxy());
        !self.agent_id.is_empty() && registration.is_some_and(|it| it.agent_id != self.agent_id)
    }

    /// Whether the store shows that the reporter's `kuma-dp` process has received its configuration. If so, the health in the
    /// Dataplane describes this process and not an earlier one.
    pub(super) fn has_started(&self, stored: &Resource) -> bool {
        let own = stored.status::<Registration>().filter(|it| !it.agent_id.is_empty() && it.agent_id == self.agent_id);
        own.is_some_and(|it| it.presence == Presence::Serving)
    }

    /// Whether the reporter's Envoy may run the probes of a Dataplane. The proxy that registers a Dataplane chooses its probes.
    /// Running another proxy's probes could therefore show that proxy which ports are open on the reporter's host.
    pub(super) fn may_probe(&self, stored: &Resource) -> bool {
        !self.grants.is_limited_by_token() || registering_token(stored).is_none_or(|id| id == self.token_id)
    }

    /// Whether a stop notice is allowed for this Dataplane. Only the proxy's next registration undoes a stop notice, so the
    /// notice is not allowed for a Dataplane that a user has written.
    fn may_stop(&self, stored: &Resource) -> bool {
        if self.token_id.is_empty() && !self.grants.is_for_any_name() {
            return stored.meta.owner.is_some();
        }
        registering_token(stored).is_some() && !self.is_registered_by_other_token(stored)
    }

    /// Runs [`Self::check`] against the newest state of the store.
    pub(super) fn check_now(&self, shared: &SharedContext) -> Result<(), AdmissionError> {
        let state = shared.store.snapshot();
        state.get(&self.id.dataplane()).map_or(Ok(()), |stored| self.check(shared, &state, stored))
    }

    /// Checks that the Dataplane still belongs to the reporter.
    ///
    /// # Errors
    /// The reporter may not report on this Dataplane, for example because another proxy has taken over the name.
    pub(super) fn check(&self, shared: &SharedContext, state: &State, stored: &Resource) -> Result<(), AdmissionError> {
        self.grants.check_stored(state, &shared.settings, self.id, stored)?;
        if self.stops && !self.may_stop(stored) {
            Err(AdmissionError::NotRegistered(self.id.clone()))
        } else if self.is_registered_by_other_token(stored) {
            Err(AdmissionError::OtherToken(self.id.clone()))
        } else if self.stops && self.is_registered_by_other_agent(stored) {
            Err(AdmissionError::OtherAgent(self.id.clone()))
        } else {
            Ok(())
        }
    }
}

/// Applies `change` to the stored Dataplane, and writes the result unless `change` returns `None`. A failed write is logged.
pub(super) async fn update(
    shared: &SharedContext,
    reporter: &Reporter<'_>,
    mut change: impl FnMut(&Dataplane) -> Option<Dataplane>,
) {
    let id = reporter.id;
    let plan = move |state: &State| {
        let Some(stored) = find_writable(shared, reporter, state) else { return Ok(((), Txn::new())) };
        let Some(changed) = stored.spec::<Dataplane>().and_then(&mut change) else { return Ok(((), Txn::new())) };
        Spec::from_typed(changed).map(|spec| ((), reporter.token.guard(write(stored, spec), state)))
    };
    let retries = ConflictRetries::attempts(ATTEMPTS_MAX).including_unknown();
    match store::update(&*shared.store, ReadMode::Snapshot, retries, plan).await {
        Ok(Updated { revision: Some(revision), .. }) => {
            tracing::info!(proxy = %id, %revision, "health of the workload changed");
        }
        Ok(_) | Err(UpdateError::Commit(CommitError::Guard(_) | CommitError::Unknown)) => {}
        Err(UpdateError::Plan(error)) => tracing::error!(proxy = %id, %error, "could not encode a Dataplane"),
        Err(error) => tracing::warn!(proxy = %id, %error, "could not store the health of the workload"),
    }
}

/// Returns the reporter's Dataplane if the report may change it. A refusal is logged.
fn find_writable<'a>(shared: &SharedContext, reporter: &Reporter<'_>, state: &'a State) -> Option<&'a Resource> {
    let id = reporter.id;
    let stored = state.get(&id.dataplane())?;
    if let Err(error) = reporter.check(shared, state, stored) {
        tracing::warn!(%error, "ignored a health report from an unauthorized proxy");
        return None;
    }
    if let Some(error) = reporter.token.find_error(&shared.settings, state, &id.mesh) {
        tracing::warn!(proxy = %id, %error, "ignored a health report: the token of the proxy is no longer valid");
        return None;
    }
    // Ignore the report but keep the health stream open: after a restart, the new process may open its health stream before
    // it has registered the Dataplane.
    if reporter.is_registered_by_other_agent(stored) {
        tracing::debug!(proxy = %id, "ignored a health report: another process has registered the Dataplane");
        return None;
    }
    Some(stored)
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
