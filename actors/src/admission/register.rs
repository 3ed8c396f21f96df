//! Stores the inline Dataplane of a proxy, and deletes it after the proxy has disconnected.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use limits::Budget;
use model::kinds::dataplane::{Dataplane, Registration};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::labels::WORKLOAD;
use model::registry::MESH;
use model::{Key, Labels, Resource, Spec};
use store::{CommitError, GuardFailure, Put, State, StatusChange, Txn};
use tracing::{info, warn};

use super::authenticate::{Credential, check_claimant};
use super::error::{AdmissionError, RegistrationError};
use super::grants::{Claimant, Grants};
use super::inline_dataplane::InlineDataplane;
use super::presented_token::PresentedToken;
use super::recent_workloads::WORKLOADS_MAX;
use crate::context::{SharedContext, endpoints_cost};
use crate::proxy_id::ProxyId;

/// How often a write is retried after a conflict.
const ATTEMPTS_MAX: usize = 5;

/// Stores the Dataplane, and returns what the token grants. The token must grant the Dataplane in the state that is
/// changed. It must also belong to the Dataplane that is replaced: otherwise a token for a whole mesh could take over any
/// name in it.
pub(crate) async fn register(
    shared: &SharedContext,
    inline: &InlineDataplane,
    credential: &PresentedToken,
) -> Result<Grants, AdmissionError> {
    let settings = &shared.settings;
    let key = inline.id.dataplane();
    let mesh = Key::global(MESH, &inline.id.mesh);
    let labels = inline.stored_labels(settings);
    let presented = Credential { token: credential, account: None };
    for _ in 0..ATTEMPTS_MAX {
        let state = shared.store.snapshot();
        if state.get(&mesh).is_none() {
            return Err(RegistrationError::NoMesh(inline.id.mesh.to_string()).into());
        }
        let claimant = Claimant { id: &inline.id, labels: &labels, spec: &inline.spec, created: None };
        let grants = check_claimant(settings, &state, &presented, claimant)?;
        let spec = inline.stored_spec(settings, state.get(&key).map(|stored| &**stored))?;
        // The labels of a Dataplane without an owner are granted by the user who stored it. With other labels it becomes
        // the proxy's own, and only a new resource gets an owner.
        let of_user = state.get(&key).filter(|stored| stored.meta.owner.is_none());
        let takes_over = of_user.is_some_and(|stored| stored.meta.labels != labels);
        let claimed_labels = grants.claimed_labels(&state, settings, claimant);
        let token_id = credential.id();
        let registration = Registration { claimed_labels, token_id: token_id.clone() };
        let replaced = state.get(&key).map(Arc::as_ref).filter(|_| !takes_over);
        let has_no_status = replaced.is_some_and(|stored| is_as_user_stored(stored, &spec));
        let status = if has_no_status { StatusChange::Keep } else { status_change(replaced, registration)? };
        let txn = match state.get(&key) {
            None => Txn::new().require_absent(key.clone()),
            Some(stored) => {
                let claimant = Claimant::stored(&inline.id, stored);
                grants.check(&state, settings, claimant).map_err(|_| RegistrationError::Override)?;
                if stored.meta.labels == labels && stored.spec == spec && matches!(status, StatusChange::Keep) {
                    return Ok(grants);
                }
                Txn::new().require_version(key.clone(), stored.meta.version)
            }
        };
        // Another stream of the proxy may have changed the Dataplane, or used the budget, while this one waited for its slot.
        let cost = cost_of_change(inline, &labels, state.get(&key).map(Arc::as_ref));
        let budget = ports_budget(shared, &inline.id);
        if !cost.is_zero() && budget.is_used_up() {
            return Err(RegistrationError::Throttled.into());
        }
        let chosen = labels.get(WORKLOAD).filter(|_| grants.binds_only_name());
        if chosen.is_some_and(|workload| !shared.recent_workloads.claim(&inline.id, token_id, workload)) {
            return Err(RegistrationError::Workloads(WORKLOADS_MAX).into());
        }
        let txn = if takes_over { txn.delete(key.clone()) } else { txn };
        let owner = Some(mesh.clone());
        let txn = txn.put_with(Put { key: key.clone(), labels: labels.clone(), spec, status, owner, times: None });
        match shared.store.commit(credential.guard(txn, &state)).await {
            Ok(committed) => {
                budget.charge(cost);
                info!(proxy = %inline.id, revision = %committed.revision, "registered");
                return Ok(grants);
            }
            Err(CommitError::Guard(GuardFailure::NoTarget(_))) => {
                return Err(RegistrationError::NoMesh(inline.id.mesh.to_string()).into());
            }
            Err(CommitError::Guard(_) | CommitError::Unknown) => {}
            Err(error) => return Err(RegistrationError::Store(error).into()),
        }
    }
    Err(RegistrationError::Contended.into())
}

/// Whether a user has stored the Dataplane with this spec, and no proxy has written it since.
fn is_as_user_stored(stored: &Resource, spec: &Spec) -> bool {
    stored.meta.owner.is_none() && stored.status.is_none() && stored.spec == *spec
}

fn status_change(stored: Option<&Resource>, registration: Registration) -> Result<StatusChange, RegistrationError> {
    let former = stored.and_then(Resource::status::<Registration>);
    if *former.unwrap_or(&Registration::default()) == registration {
        return Ok(StatusChange::Keep);
    }
    Spec::of(registration).map(StatusChange::Set).map_err(|why| RegistrationError::Invalid(why.to_string()))
}

/// For a proxy that brings no Dataplane. If it has registered one earlier, its token may now grant labels that were only claimed.
pub(crate) async fn confirm_labels(
    shared: &SharedContext,
    state: &State,
    id: &ProxyId,
    grants: &Grants,
    token: &PresentedToken,
) -> Result<(), RegistrationError> {
    let Some(stored) = state.get(&id.dataplane()) else { return Ok(()) };
    let former = stored.status::<Registration>().filter(|former| !former.claimed_labels.is_empty());
    let Some(former) = former else { return Ok(()) };
    let claimed = grants.claimed_labels(state, &shared.settings, Claimant::stored(id, stored));
    let registration = Registration { claimed_labels: &claimed & &former.claimed_labels, ..former.clone() };
    let StatusChange::Set(status) = status_change(Some(stored), registration)? else { return Ok(()) };
    let txn = Txn::new().require_version(id.dataplane(), stored.meta.version).put_status(id.dataplane(), status);
    match shared.store.commit(token.guard(txn, state)).await {
        Ok(_) => Ok(()),
        Err(CommitError::Guard(_) | CommitError::Unknown) => Err(RegistrationError::Contended),
        Err(error) => Err(RegistrationError::Store(error)),
    }
}

/// Refuses a proxy that may not replace the stored Dataplane, and waits for the budget of one that may. This comes before it takes
/// the connection slot of that name, so that it neither keeps another proxy out nor spends that one's budgets.
pub(crate) async fn prepare(
    shared: &SharedContext,
    inline: &InlineDataplane,
    grants: &Grants,
) -> Result<(), AdmissionError> {
    let cost = {
        let state = shared.store.snapshot();
        let stored = state.get(&inline.id.dataplane()).map(Arc::as_ref);
        if let Some(claimant) = stored.map(|stored| Claimant::stored(&inline.id, stored)) {
            grants.check(&state, &shared.settings, claimant).map_err(|_| RegistrationError::Override)?;
        }
        cost_of_change(inline, &inline.stored_labels(&shared.settings), stored)
    };
    if !cost.is_zero() {
        ports_budget(shared, &inline.id).available().await;
    }
    Ok(())
}

/// New ports and endpoints go to all other proxies. They have a budget of their own, so that a proxy with many ports gets its first
/// configuration at once.
fn ports_budget(shared: &SharedContext, id: &ProxyId) -> Budget {
    shared.budget_of(&format!("ports of {id}"))
}

fn cost_of_change(inline: &InlineDataplane, labels: &Labels, stored: Option<&Resource>) -> Duration {
    const PORT_COST: Duration = Duration::from_millis(250);
    let ports = |spec: &Spec| -> BTreeSet<_> {
        let inbounds = spec.get::<Dataplane>().map_or(&[][..], Dataplane::inbounds).iter();
        // The order decides which of two ports with the same name counts.
        inbounds.map(|inbound| (inbound.port, inbound.name.clone(), inbound.protocol.clone())).enumerate().collect()
    };
    if stored.is_some_and(|stored| stored.spec == inline.spec && stored.meta.labels == *labels) {
        return Duration::ZERO;
    }
    // The ports of another workload are those of another service.
    let stored = stored.filter(|stored| stored.meta.labels.get(WORKLOAD) == labels.get(WORKLOAD));
    let (new, old) = (ports(&inline.spec), stored.map(|stored| ports(&stored.spec)).unwrap_or_default());
    new.difference(&old).map(|_| PORT_COST).sum::<Duration>() + endpoints_cost(labels, new.len())
}

/// Deletes the Dataplane after a delay, unless its proxy has reconnected to any replica, or it has become that of another proxy.
pub(crate) async fn deregister_later(shared: Arc<SharedContext>, id: ProxyId, grants: Grants) {
    tokio::select! {
        () = tokio::time::sleep(shared.settings.deregistration_delay) => {}
        () = shared.draining.cancelled() => return,
    }
    // A replica that lags behind does not know that the proxy has connected to another one.
    for _ in 0..ATTEMPTS_MAX {
        let state = shared.store.caught_up().await.unwrap_or_else(|_| shared.store.snapshot());
        let Some(txn) = deregistration(&shared, &state, &id, &grants) else { return };
        match shared.store.commit(txn).await {
            Ok(committed) => return info!(proxy = %id, revision = %committed.revision, "deregistered"),
            Err(CommitError::Guard(_)) => {}
            Err(error) => return warn!(proxy = %id, %error, "could not deregister"),
        }
    }
    warn!(proxy = %id, "could not deregister: others keep writing the Dataplane or its insight");
}

pub(super) fn deregistration(shared: &SharedContext, state: &State, id: &ProxyId, grants: &Grants) -> Option<Txn> {
    if shared.publisher(&id.mesh).has(&id.name) || shared.draining.is_cancelled() {
        return None;
    }
    let stored = state.get(&id.dataplane())?;
    let newest = state.get(&id.insight()).and_then(|insight| insight.spec::<DataplaneInsight>()?.last_subscription());
    let elsewhere = newest.is_some_and(|newest| newest.control_plane_instance_id != *shared.settings.instance_id);
    if elsewhere || grants.check_stored(state, &shared.settings, id, stored).is_err() {
        return None;
    }
    Some(Txn::new().require_as_in(state, id.dataplane()).require_as_in(state, id.insight()).delete(id.dataplane()))
}
