//! Stores the inline Dataplane of a proxy, and deletes that Dataplane after the proxy has stopped.

use std::collections::BTreeSet;
use std::sync::Arc;

use controllers::selectors::is_drained;
use identity::token::JoinedMember;
use model::kinds::dataplane::{Dataplane, Presence, Registration, registering_token};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::labels::NAMESPACE;
use model::names::DISPLAY_NAME_LEN_MAX;
use model::registry::MESH;
use model::{Key, Labels, Resource, Spec};
use store::{CommitError, GuardFailure, Put, ReconnectPeriod, State, StatusChange, Txn};
use tracing::{info, warn};

use super::authenticate::{Credential, check_claimant};
use super::departure::Departure;
use super::inline_dataplane::InlineDataplane;
use crate::context::SharedContext;
use crate::credentials::{
    AdmissionError, Claimant, Grants, OwnDataplane, PresentedToken, RegistrationError, is_protected_from,
    is_same_but_for_health,
};
use crate::insights::DeferredRegistration;
use crate::proxy_id::ProxyId;

/// Maximum number of attempts to commit a write that conflicts with concurrent writes.
const ATTEMPTS_MAX: usize = 5;

/// The result of [`register`].
pub(super) struct Registered {
    pub(super) grants: Grants,
    pub(super) dataplane: OwnDataplane,
    pub(super) deferred: Option<DeferredRegistration>,
}

/// Stores the inline Dataplane, unless it is already stored. The token is checked against the same store snapshot that the
/// transaction is based on. The token must also be valid for the stored Dataplane that is being replaced: otherwise a mesh-wide
/// token could take over any Dataplane name in the mesh.
pub(super) async fn register(
    shared: &SharedContext,
    inline: &InlineDataplane,
    credential: &PresentedToken,
    agent_id: &str,
    is_resumed: bool,
) -> Result<Registered, AdmissionError> {
    let settings = &shared.settings;
    let key = inline.id.dataplane();
    let mesh = Key::global(MESH, &inline.id.mesh);
    let labels = inline.stored_labels(settings);
    for _ in 0..ATTEMPTS_MAX {
        let state = shared.store.snapshot();
        if state.get(&mesh).is_none() {
            return Err(RegistrationError::NoMesh(inline.id.mesh.to_string()).into());
        }
        let claimant = Claimant { id: &inline.id, labels: &labels, spec: &inline.spec, created: None };
        let grants = check_claimant(settings, &state, &Credential { token: credential, account: None }, claimant)?;
        let stored = state.get(&key);
        let spec = choose_spec(shared, &state, inline, is_resumed)?;
        let registered = |since, deferred: Option<DeferredRegistration>| {
            let previous = deferred.as_ref().and_then(|it| registering_token(&it.known)).map(str::to_owned);
            let token_ids = previous.into_iter().chain([credential.id()]).collect();
            let dataplane = OwnDataplane::inline(&grants, labels.clone(), spec.clone(), token_ids, since);
            Ok(Registered { grants: grants.clone(), dataplane, deferred })
        };
        // A stored Dataplane without an owner was created by a user, and a proxy may rely on the labels that the user chose. If
        // the proxy sends different labels, the proxy takes the Dataplane over, and the mesh becomes the owner. An owner can
        // only be set on a new resource, so the Dataplane is deleted and recreated.
        let takes_over = stored.is_some_and(|stored| stored.meta.owner.is_none() && stored.meta.labels != labels);
        let claimed_labels = grants.claimed_labels(&state, settings, claimant);
        check_name_at_global(&inline.id, &grants, &claimed_labels)?;
        let is_pod = settings.is_pod(&inline.id);
        let presence = if is_pod { Presence::Serving } else { presence(stored, &spec, agent_id) };
        let registration =
            Registration { presence, claimed_labels, token_id: credential.id(), agent_id: agent_id.to_owned() };
        let deferred = stored.filter(|_| !is_pod).and_then(|it| defer(it, &labels, &spec, &registration));
        let replaced = stored.map(Arc::as_ref).filter(|_| !takes_over);
        let has_no_status = replaced.is_some_and(|stored| is_unchanged_user_dataplane(stored, &spec));
        let status = if has_no_status { StatusChange::Keep } else { status_change(replaced, registration)? };
        if let Some(stored) = stored {
            check_replacement(shared, &state, inline, &grants, stored)?;
            let is_same = stored.meta.labels == labels && stored.spec == spec;
            if is_same && matches!(status, StatusChange::Keep) || is_protected_from(&grants, stored) {
                return registered(state.revision(), None);
            }
            if is_same && deferred.is_some() && registering_token(stored).unwrap_or_default() == credential.id() {
                return registered(state.revision(), deferred);
            }
        }
        let txn = Txn::new().require_as_in(&state, key.clone());
        let txn = if takes_over { txn.delete(key.clone()) } else { txn };
        let owner = Some(mesh.clone());
        let put = Put { key: key.clone(), labels: labels.clone(), spec: spec.clone(), status, owner, times: None };
        let txn = txn.put_with(put);
        settings.quotas.check(&state, &txn).map_err(RegistrationError::Quota)?;
        match shared.store.commit(credential.guard(txn, &state)).await {
            Ok(committed) => {
                info!(proxy = %inline.id, revision = %committed.revision, "registered");
                return registered(committed.revision, None);
            }
            Err(CommitError::Guard(GuardFailure::NoTarget(_))) => {
                return Err(RegistrationError::NoMesh(inline.id.mesh.to_string()).into());
            }
            // The registration differs from the stored Dataplane only in the token or the health, so the write can be deferred
            // until the store is available again.
            Err(error) if error.is_outage() && deferred.is_some() => return registered(state.revision(), deferred),
            Err(CommitError::Guard(_) | CommitError::Unknown) => {}
            Err(error) => return Err(RegistrationError::Store(error).into()),
        }
    }
    Err(RegistrationError::Contended.into())
}

/// Chooses the spec to store. An inbound with health checks normally keeps its stored readiness, and a new one starts as not ready.
///
/// A restore from a backup loses the results of health checks. After a restore, a proxy that was already running is therefore
/// stored with the spec that it sent, without being marked as not ready. So the proxy keeps receiving calls until its next health report.
fn choose_spec(
    shared: &SharedContext,
    state: &State,
    inline: &InlineDataplane,
    is_resumed: bool,
) -> Result<Spec, RegistrationError> {
    let stored = state.get(&inline.id.dataplane()).map(Arc::as_ref);
    if is_resumed && ReconnectPeriod::find(state).is_some() && stored.is_none_or(|it| it.meta.owner.is_some()) {
        return inline.merge_spec(stored, false);
    }
    inline.stored_spec(&shared.settings, stored)
}

/// Returns a registration whose write can be postponed. Until the write, the proxy runs with the stored Dataplane. Returns
/// `None` if the stored and the inline Dataplane would give the proxy different configurations or permissions.
fn defer(
    stored: &Arc<Resource>,
    labels: &Labels,
    spec: &Spec,
    registration: &Registration,
) -> Option<DeferredRegistration> {
    let is_known = Presence::default().in_status_of(stored).claimed_labels == registration.claimed_labels
        && is_same_but_for_health(stored, labels, spec);
    is_known.then(|| DeferredRegistration {
        known: Arc::clone(stored),
        spec: spec.clone(),
        registration: registration.clone(),
    })
}

/// Rejects a name or a namespace label that could prevent the Dataplane from being synced to the global control plane. The
/// synced Dataplane's name is derived from both values. Without this check, a proxy could hide from the global control plane by
/// choosing values that make the sync fail.
fn check_name_at_global(
    id: &ProxyId,
    grants: &Grants,
    claimed_labels: &BTreeSet<String>,
) -> Result<(), RegistrationError> {
    if claimed_labels.contains(NAMESPACE) {
        let message = format!("labels[{NAMESPACE:?}]: leave the label out, or use a token that names it as a tag");
        return Err(RegistrationError::Invalid(message));
    }
    if grants.is_for_any_name() && id.name.len() > DISPLAY_NAME_LEN_MAX {
        return Err(RegistrationError::Invalid(format!(
            "name: must be no more than {DISPLAY_NAME_LEN_MAX} characters"
        )));
    }
    Ok(())
}

/// Rejects a proxy that may not replace the stored Dataplane with its inline Dataplane.
fn check_replacement(
    shared: &SharedContext,
    state: &State,
    inline: &InlineDataplane,
    grants: &Grants,
    stored: &Resource,
) -> Result<(), RegistrationError> {
    // Only one joined machine has this name. If it has joined again with other labels, its token does not match its old Dataplane.
    if grants.is_from_joining() && registering_token(stored).and_then(JoinedMember::key_of_token).is_some() {
        return Ok(());
    }
    let settings = &shared.settings;
    grants.check(state, settings, Claimant::stored(&inline.id, stored)).map_err(|_| RegistrationError::Override)?;
    if !is_protected_from(grants, stored) {
        return Ok(());
    }
    let labels = inline.stored_labels(settings);
    let spec = inline.stored_spec(settings, Some(stored))?;
    if is_same_but_for_health(stored, &labels, &spec) { Ok(()) } else { Err(RegistrationError::OfUser) }
}

/// Whether a user has stored the Dataplane with this spec, and no proxy has written the Dataplane since.
fn is_unchanged_user_dataplane(stored: &Resource, spec: &Spec) -> bool {
    let is_unregistered = Presence::default().in_status_of(stored) == Registration::default();
    stored.meta.owner.is_none() && is_unregistered && stored.spec == *spec
}

/// Chooses the presence to store. A `kuma-dp` process that merely reconnects keeps its stored presence. If the process is new
/// or its spec has changed, a proxy with inbounds or zone proxy listeners starts as `Pending`. Callers are then not routed to
/// the proxy until it has its configuration.
fn presence(stored: Option<&Arc<Resource>>, spec: &Spec, agent_id: &str) -> Presence {
    let is_same_agent = |stored: &Resource| stored.status::<Registration>().map_or("", |it| &it.agent_id) == agent_id;
    match stored {
        Some(stored) if stored.spec == *spec && is_same_agent(stored) => Presence::from_dataplane(stored),
        _ if spec.get().is_some_and(Dataplane::is_callable) => Presence::Pending,
        _ => Presence::Serving,
    }
}

fn status_change(stored: Option<&Resource>, registration: Registration) -> Result<StatusChange, RegistrationError> {
    let previous = stored.and_then(Resource::status::<Registration>);
    if *previous.unwrap_or(&Registration::default()) == registration {
        return Ok(StatusChange::Keep);
    }
    Spec::from_typed(registration).map(StatusChange::Set).map_err(|why| RegistrationError::Invalid(why.to_string()))
}

/// Rejects a proxy that may not replace the stored Dataplane. This check runs early, so that such a proxy cannot take the
/// connection slot of the Dataplane's legitimate proxy.
pub(crate) fn precheck(
    shared: &SharedContext,
    inline: &InlineDataplane,
    grants: &Grants,
) -> Result<(), RegistrationError> {
    let state = shared.store.snapshot();
    let labels = inline.stored_labels(&shared.settings);
    let claimant = Claimant { id: &inline.id, labels: &labels, spec: &inline.spec, created: None };
    check_name_at_global(&inline.id, grants, &grants.claimed_labels(&state, &shared.settings, claimant))?;
    state.get(&inline.id.dataplane()).map_or(Ok(()), |stored| check_replacement(shared, &state, inline, grants, stored))
}

/// Deletes the Dataplane after a delay. The Dataplane is kept if its proxy has reconnected to any replica, or if another proxy
/// has taken the Dataplane over. The Dataplane of a machine is also kept if the proxy may still be answering calls and
/// its token has not been revoked. The leader is then responsible for the cleanup.
pub(crate) async fn deregister_later(
    shared: Arc<SharedContext>,
    id: ProxyId,
    stream: u64,
    grants: Grants,
    token: Arc<PresentedToken>,
    departure: Departure,
) {
    tokio::select! {
        () = tokio::time::sleep(shared.settings.deregistration_delay) => {}
        () = shared.draining.cancelled() => return,
    }
    // Each ended stream starts its own deregistration task. Only the task of the proxy's last stream continues, so that the
    // proxy gets the full delay to reconnect.
    let is_last = shared.last_ended_streams().extract_if(&id..=&id, |_, last| *last == stream).count() > 0;
    if !is_last || shared.publisher(&id.mesh).has(&id.name) {
        return;
    }
    // Each attempt first catches up with the store, because a lagging replica would not see that the proxy has connected to
    // another replica.
    for _ in 0..ATTEMPTS_MAX {
        let state = shared.store.caught_up().await.unwrap_or_else(|_| shared.store.snapshot());
        let is_final = shared.settings.is_pod(&id) || token.find_error(&shared.settings, &state, &id.mesh).is_some();
        let Some(dataplane) = state.get(&id.dataplane()).and_then(|stored| stored.spec::<Dataplane>()) else { return };
        if !is_final && !departure.has_stopped(dataplane).await {
            return;
        }
        // Build the transaction only now, because the proxy may have reconnected while its port was probed.
        let Some(txn) = build_deregistration(&shared, &state, &id, &grants, &token) else { return };
        match shared.store.commit(txn).await {
            Ok(committed) => return info!(proxy = %id, revision = %committed.revision, "deregistered"),
            Err(CommitError::Guard(_)) => {}
            Err(error) => return warn!(proxy = %id, %error, "could not deregister the Dataplane"),
        }
    }
    warn!(proxy = %id, "could not deregister the Dataplane: every attempt conflicted with another write");
}

/// Builds the transaction that deletes the Dataplane; `None` if the Dataplane must be kept.
pub(super) fn build_deregistration(
    shared: &SharedContext,
    state: &State,
    id: &ProxyId,
    grants: &Grants,
    token: &PresentedToken,
) -> Option<Txn> {
    if shared.publisher(&id.mesh).has(&id.name) || shared.draining.is_cancelled() {
        return None;
    }
    // Maintenance often includes stopping the proxy, and the drain must outlast that.
    let stored = state.get(&id.dataplane()).filter(|stored| !is_drained(stored))?;
    let txn = match registering_token(stored) {
        Some(registered) => (registered == token.id()).then(Txn::new)?,
        // A Dataplane that a user has written may be deleted only if the proxy's token is still valid.
        None => {
            token.find_error(&shared.settings, state, &id.mesh).is_none().then(|| token.guard(Txn::new(), state))?
        }
    };
    let newest = state.get(&id.insight()).and_then(|insight| insight.spec::<DataplaneInsight>()?.last_subscription());
    let elsewhere = newest.is_some_and(|newest| newest.control_plane_instance_id != *shared.settings.instance_id);
    if elsewhere
        || state.is_proxy_online(&id.dataplane())
        || is_protected_from(grants, stored)
        || grants.check_stored(state, &shared.settings, id, stored).is_err()
    {
        return None;
    }
    Some(txn.require_as_in(state, id.dataplane()).require_as_in(state, id.insight()).delete(id.dataplane()))
}
