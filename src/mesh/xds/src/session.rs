//! The delta xDS protocol with one proxy, as a state machine: configurations and requests go in, responses come out.
//!
//! The session stores what the proxy has. A response is the difference between the newest configuration and what the
//! proxy has. It is computed when it can be sent, so a configuration that is replaced before that costs nothing, and
//! a response never names a resource that the proxy has unsubscribed from. The number of unanswered responses is
//! limited, so a slow proxy needs little memory.
//!
//! New resources are sent before old ones are removed: runtime keys, clusters, endpoints, secrets, filters, routes, listeners, then
//! removals of what listeners referred to. Below, "listeners" includes their filters and routes.
//! Envoy answers clusters only when none of them is warming any more, so:
//!
//! - Missing endpoints and secrets are not delayed: clusters warm until they have them. After a cluster its endpoints are
//!   sent again, even if they have not changed.
//! - More clusters can follow as soon as the proxy has read the last ones.
//! - Many clusters or listeners are replaced in batches, each after the answer to the previous one. New ones do not wait for these.
//! - Listeners wait for the answer to clusters. Health checks and DNS can delay that answer for long, so
//!   [`Session::stop_waiting`] lets those listeners go that name no new cluster: see [`new_clusters`].
//! - Changed permissions wait only for clusters of which the proxy has no version yet.
//! - A listener that may need a filter which the proxy rejects is sent as a trial first: see [`trials`].
//! - If a listener takes over the address of another one, the same response first removes the other one.
//!
//! Old listeners still use their clusters while they drain: see [`Session::retain_clusters`]. Filters and routes are never
//! removed, because a listener serves until its successor is ready. The proxy unsubscribes from them.

mod addresses;
mod due;
mod endpoints;
mod in_flight;
mod known_versions;
mod message;
mod new_clusters;
mod renewals;
mod resent_filters;
mod retention;
mod subscription;
mod suspects;
#[cfg(test)]
mod tests;
mod trials;
mod type_state;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use in_flight::WARMING_TIMEOUT;
pub use message::{
    CloseReason, DeltaRequest, DeltaResponse, MESSAGE_LEN_MAX, Nonce, Rejection, RequestKind, RevisionRange,
};
pub use retention::RETENTION_TICK;

use crate::proxy_config::{ProxyConfig, ResourceType, TypeConfig};
use ResourceType::{Cluster, Endpoint, ExtensionConfig, Listener, Route, Runtime, Secret};
use renewals::Renewals;
use retention::RevokedGrants;
use trials::Trials;
use type_state::{Part, TypeState};

/// Maximum number of names of one type that a proxy may have or subscribe to.
const NAMES_LEN_MAX: usize = 1 << 17;

/// Maximum size of these names together, in bytes.
const NAME_BYTES_MAX: usize = 8 << 20;

/// How many resources of a type are kept for the last good versions of rejected ones. Then all are removed: others can cause a
/// rejection, and make new clusters without end.
const WITHHELD_REMOVALS_MAX: usize = 256;

/// A response with more clusters or listeners than this is large.
const SMALL_LEN_MAX: usize = 16;

/// The order in which new and changed resources are sent.
const ADDITION_ORDER: [ResourceType; 7] = [Runtime, Cluster, Endpoint, Secret, ExtensionConfig, Route, Listener];

/// Listeners and their parts.
const LISTENER_TYPES: [ResourceType; 3] = [ExtensionConfig, Route, Listener];

/// The xDS session of one stream.
#[derive(Clone, Debug)]
pub struct Session {
    offer: Option<Offer>,
    /// By type, in the order of [`ResourceType::ALL`].
    type_states: [TypeState; ResourceType::ALL.len()],
    last_nonce: u64,
    /// Clusters that were sent before the proxy reported which endpoints it has from an earlier stream.
    stale_endpoints: BTreeSet<Arc<str>>,
    /// By type, whether the next response does not wait for clusters.
    hurries: [bool; ResourceType::ALL.len()],
    retains_clusters: bool,
    revoked_grants: RevokedGrants,
    renewals: Renewals,
    /// Whether the proxy has resources from an earlier stream.
    is_resumed: bool,
    /// See [`Self::with_seed`].
    seed: u64,
}

#[derive(Clone, Debug)]
struct Offer {
    revision: u64,
    /// What is sent: `intended`, with `trials` instead of their listeners.
    config: Arc<ProxyConfig>,
    /// `generated`, with the runtime keys and endpoints that are retained, and the routes that renew connections.
    intended: Arc<ProxyConfig>,
    generated: Arc<ProxyConfig>,
    trials: Arc<Trials>,
}

impl Offer {
    fn resources(&self, ty: ResourceType) -> &TypeConfig {
        self.config.resources(ty)
    }
}

impl Default for Session {
    fn default() -> Self {
        Self::new()
    }
}

impl Session {
    /// A session before the first message.
    pub fn new() -> Self {
        Self {
            offer: None,
            type_states: ResourceType::ALL.map(TypeState::new),
            last_nonce: 0,
            stale_endpoints: BTreeSet::new(),
            hurries: Default::default(),
            retains_clusters: false,
            revoked_grants: RevokedGrants::default(),
            renewals: Renewals::default(),
            is_resumed: false,
            seed: 0,
        }
    }

    /// The mesh is at `revision`, which changes nothing for this proxy.
    pub fn pass(&mut self, revision: u64) {
        if let Some(offer) = &mut self.offer {
            offer.revision = offer.revision.max(revision);
            self.settle();
        }
    }

    /// The configuration that the proxy should run from now on, and its revision.
    pub fn offer(&mut self, revision: u64, config: Arc<ProxyConfig>) {
        let with_grants = self.with_revoked_grants(Arc::clone(&config));
        let intended = self.with_renewals(with_grants);
        let intended = self.with_warming_endpoints(intended);
        self.replace_offer(self.build_offer(revision, intended, config));
    }

    fn replace_offer(&mut self, next: Offer) {
        let former = self.offer.take();
        let may_wait = match former {
            None => self.type_state(Endpoint).asked_for(),
            Some(_) => {
                [self.type_state(Cluster).in_flight().upserted(), self.type_state(Endpoint).list_lacking()].concat()
            }
        };
        let nothing = TypeConfig::default();
        let span = RevisionRange { after: former.as_ref().map_or(0, |offer| offer.revision), upto: next.revision };
        for ty in ResourceType::ALL {
            let before = former.as_ref().map_or(&nothing, |offer| offer.resources(ty));
            if !before.is_same(next.resources(ty)) {
                self.type_state(ty).config_changed(before, next.resources(ty), span);
            }
        }
        if former.is_none() {
            self.type_state(Cluster).retain_foreign(next.resources(Cluster));
        }
        if let Some(former) = former.filter(|former| !former.resources(Cluster).is_same(next.resources(Cluster))) {
            self.postpone_endpoints(&former, &next);
            self.retain_removed_clusters(&former.config, next.resources(Cluster));
            // Listeners have not waited for new clusters yet.
            if self.type_state(Cluster).difference(next.resources(Cluster)).may_bring_new() {
                self.hurries = Default::default();
            }
        }
        self.offer = Some(next);
        self.tell_of_missing_endpoints(&may_wait);
        self.settle();
    }

    /// Processes a request of the proxy.
    ///
    /// # Errors
    /// The stream must be closed for this reason.
    pub fn request(&mut self, request: &DeltaRequest) -> Result<RequestKind, CloseReason> {
        let named = request.initial_versions.len().max(request.subscribe.len()).max(request.unsubscribe.len());
        if named > NAMES_LEN_MAX {
            return Err(CloseReason::TooManyNames);
        }
        let is_reconnect_while_warming =
            request.ty == Endpoint && !self.type_state(Cluster).is_opened() && !self.type_state(Endpoint).is_opened();
        let opens_clusters = request.ty == Cluster && !self.type_state(Cluster).is_opened();
        let brings_clusters = request.ty == Cluster && self.brings_new(request);
        let fixes_filters = request.ty == ExtensionConfig && self.brings_new(request);
        self.is_resumed |= !request.initial_versions.is_empty();
        let translated = self.with_own_versions(request);
        let type_state = self.type_state(request.ty);
        let kind = type_state.hear(&translated);
        let only_subscribes =
            request.ty != Endpoint && request.initial_versions.is_empty() && request.unsubscribe.is_empty();
        if type_state.subscribes_to_more_than(NAMES_LEN_MAX, NAME_BYTES_MAX)
            || (named > 0 && !only_subscribes && type_state.has_more_names_than(NAMES_LEN_MAX, NAME_BYTES_MAX))
        {
            return Err(CloseReason::TooManyNames);
        }
        if self.only_queues(request) {
            return Ok(kind);
        }
        if is_reconnect_while_warming {
            // The answer does not name the clusters. Some of them wait for endpoints, and it is not known which.
            self.type_state(Endpoint).forget_all();
        }
        self.note_what_was_read(request, kind);
        if brings_clusters && kind == RequestKind::Ack {
            LISTENER_TYPES.into_iter().for_each(|ty| self.type_state(ty).retry_refused());
        } else if fixes_filters && kind == RequestKind::Ack {
            // A new version of a listener starts with the last filters, even if Envoy has rejected them.
            self.type_state(Listener).retry_refused();
        }
        if request.ty == Endpoint {
            self.tell_of_missing_endpoints(&request.subscribe);
        } else if opens_clusters {
            if let Some(offer) = self.offer.clone() {
                self.type_state(Cluster).retain_foreign(offer.resources(Cluster));
            }
            let asked_for = self.type_state(Endpoint).asked_for();
            self.tell_of_missing_endpoints(&asked_for);
        }
        self.send_stale_endpoints_again();
        self.update_trials(request);
        self.settle();
        Ok(kind)
    }

    /// Whether a request only asks for filters that must wait for an answer. Nothing else follows from it, and a starting
    /// Envoy sends one for each filter.
    pub fn only_queues(&mut self, request: &DeltaRequest) -> bool {
        let only_subscribes = request.nonce.is_none() && request.unsubscribe.is_empty();
        request.ty == ExtensionConfig && only_subscribes && !self.type_state(ExtensionConfig).in_flight().is_empty()
    }

    /// Whether an answer says that the proxy has new resources. Listeners that it rejected may have needed them.
    fn brings_new(&mut self, answer: &DeltaRequest) -> bool {
        self.rejections().any(|rejection| rejection.ty.is_part_of_listeners())
            && answer.nonce.is_some_and(|nonce| self.type_state(answer.ty).in_flight().brings_new(nonce))
    }

    /// It is known that the proxy has read clusters before it answers them.
    fn note_what_was_read(&mut self, request: &DeltaRequest, kind: RequestKind) {
        let clusters = self.type_state(Cluster).in_flight();
        match (kind, request.nonce) {
            (RequestKind::Ack | RequestKind::Nack, Some(nonce)) => clusters.read_before(nonce),
            _ if request.ty == Endpoint => clusters.read_with(&request.subscribe),
            _ => {}
        }
    }

    /// Whether resources wait for the answer to clusters that would be sent after [`Self::stop_waiting`].
    pub fn waits_for_clusters(&mut self) -> bool {
        let Some(offer) = self.offer.clone() else { return false };
        let clusters = self.type_state(Cluster);
        if !clusters.may_become_overdue() {
            return false;
        }
        clusters.is_due(offer.resources(Cluster)) || LISTENER_TYPES.into_iter().any(|ty| self.can_send(ty, &offer))
    }

    /// The proxy has needed another [`WARMING_TIMEOUT`] for its clusters. What does not depend on them can be sent now.
    pub fn stop_waiting(&mut self) {
        for ty in LISTENER_TYPES {
            self.hurries[ty as usize] = self.offer.clone().is_some_and(|offer| self.can_send(ty, &offer));
        }
        self.type_state(Cluster).stop_waiting();
    }

    /// Listeners whose address the machine of the proxy has refused can be sent again: another program may have given it up.
    pub fn retry_addresses(&mut self) {
        self.type_state(Listener).retry_addresses();
        self.settle();
    }

    fn can_send(&mut self, ty: ResourceType, offer: &Offer) -> bool {
        let state = self.type_state(ty);
        state.in_flight().has_room() && state.has_upserts(offer.resources(ty))
    }

    /// The next response to send; `None` when nothing can be sent until the proxy answers or subscribes, or the
    /// configuration changes.
    pub fn next_response(&mut self) -> Option<DeltaResponse> {
        self.next_up_to(usize::MAX)
    }

    /// The same, but without responses of many clusters or listeners. Endpoints, secrets and permissions overtake these.
    pub fn next_small_response(&mut self) -> Option<DeltaResponse> {
        self.next_up_to(SMALL_LEN_MAX)
    }

    /// Whether a response can be sent that [`Self::next_small_response`] leaves out.
    pub fn has_large_response(&mut self) -> bool {
        let Some(offer) = self.offer.clone() else { return false };
        ResourceType::ALL
            .into_iter()
            .filter(|ty| can_be_large(*ty))
            .any(|ty| self.next_part(ty, &offer, SMALL_LEN_MAX) != self.next_part(ty, &offer, usize::MAX))
    }

    fn next_up_to(&mut self, len_max: usize) -> Option<DeltaResponse> {
        let offer = self.offer.clone()?;
        let response = match ADDITION_ORDER.into_iter().find_map(|ty| Some((ty, self.next_part(ty, &offer, len_max)?)))
        {
            Some((ty, part)) => self.send(ty, part, &offer),
            // The old versions of unsent clusters may use what would be removed.
            None if self.type_state(Cluster).sendable_len(offer.resources(Cluster)) > len_max => return None,
            None => self.next_removals(&offer)?,
        };
        self.settle();
        Some(response)
    }

    /// The newest revision that the proxy has fully accepted or rejected; `None` before it has subscribed to clusters
    /// and listeners and answered the first response of each.
    pub fn answered(&self) -> Option<u64> {
        self.type_states.iter().map(TypeState::answered).min().filter(|revision| *revision > 0)
    }

    /// The revision of the last offer.
    pub fn offered_revision(&self) -> Option<u64> {
        self.offer.as_ref().map(|offer| offer.revision)
    }

    /// Whether the proxy still has to get new versions, or to answer a response.
    pub fn is_busy(&self) -> bool {
        self.type_states.iter().any(TypeState::is_busy)
    }

    /// Whether the proxy has asked for secrets, filters or routes that it has not acknowledged yet.
    pub fn has_warming_listeners(&self) -> bool {
        self.type_states[Secret as usize].is_busy()
            || [ExtensionConfig, Route].into_iter().any(|ty| self.type_states[ty as usize].brings_new())
    }

    /// Resources that the proxy rejected and still needs, ordered by type and name.
    pub fn rejections(&self) -> impl Iterator<Item = &Rejection> {
        self.type_states.iter().flat_map(TypeState::rejections)
    }

    fn type_state(&mut self, ty: ResourceType) -> &mut TypeState {
        &mut self.type_states[ty as usize]
    }

    /// What can be sent of a type before the last removals, if a response may have `len_max` clusters or listeners.
    fn next_part(&mut self, ty: ResourceType, offer: &Offer, len_max: usize) -> Option<Part> {
        let hurries = self.hurries.contains(&true);
        let state = self.type_state(ty);
        let config = offer.resources(ty);
        let part = if state.tells_missing() || ty == Listener { Part::All } else { Part::Additions };
        let is_due = state.has_additions(config) || (part == Part::All && state.has_removals(config));
        if !is_due || !state.in_flight().has_room() || state.waits_for_batch(config) {
            return None;
        }
        // Listeners that wait no longer must not overtake the clusters that they may need.
        let is_urgent = hurries && ty == Cluster && state.difference(config).may_bring_new();
        let is_too_large = !is_urgent && can_be_large(ty) && state.sendable_len(config) > len_max;
        let has_permissions = !state.difference(config).permissions.is_empty();
        let waits = ty.is_part_of_listeners() && state.has_upserts(config) && self.must_wait_for_clusters(ty, offer);
        if self.would_overtake_permissions(ty, offer) {
            return None;
        }
        if !waits && !is_too_large && !self.would_overtake_cluster(ty, offer) {
            return Some(part);
        }
        (has_permissions && (!waits || self.type_state(Cluster).lacks_none(offer.resources(Cluster))))
            .then_some(Part::Permissions)
    }

    /// A filter would close the connections of a new caller without its runtime key. A listener that returns while its previous
    /// version drains would start with the permissions of that one.
    fn would_overtake_permissions(&mut self, ty: ResourceType, offer: &Offer) -> bool {
        match ty {
            ExtensionConfig => self.type_state(Runtime).has_upserts(offer.resources(Runtime)),
            Listener => [ExtensionConfig, Route]
                .into_iter()
                .any(|part| !self.type_state(part).difference(offer.resources(part)).permissions.is_empty()),
            Cluster | Endpoint | Route | Secret | Runtime => false,
        }
    }

    /// Whether listeners would refer to clusters that are not ready.
    fn must_wait_for_clusters(&mut self, ty: ResourceType, offer: &Offer) -> bool {
        let clusters = self.type_state(Cluster);
        let are_ready = !clusters.is_waited_for() && !clusters.has_upserts(offer.resources(Cluster));
        !are_ready && !self.hurries[ty as usize]
    }

    /// Whether resources can be removed because no listener refers to them any more: the proxy runs the newest
    /// listeners, and has the secrets that these need. What the last good version of a rejected listener may refer to
    /// is kept.
    fn next_removals(&mut self, offer: &Offer) -> Option<DeltaResponse> {
        let has_news = |state: &mut TypeState, config| state.has_additions(config) || state.in_flight().has_upserts();
        let is_busy = [Listener, Route, Secret, ExtensionConfig]
            .into_iter()
            .any(|ty| has_news(self.type_state(ty), offer.resources(ty)));
        if is_busy || self.type_state(Listener).is_due(offer.resources(Listener)) || self.keeps_last_good(offer) {
            return None;
        }
        for ty in [Cluster, Endpoint, Secret] {
            if self.type_state(ty).has_removals(offer.resources(ty)) {
                let has_room = self.type_state(ty).in_flight().has_room();
                return has_room.then(|| self.send(ty, Part::Removals, offer));
            }
            // A cluster uses its endpoints and secrets until its successor is ready. A removal takes effect as soon as the
            // proxy reads it, so nothing waits for that answer.
            if ty == Cluster && self.type_state(ty).in_flight().has_upserts() {
                return None;
            }
        }
        None
    }

    fn send(&mut self, ty: ResourceType, part: Part, offer: &Offer) -> DeltaResponse {
        self.last_nonce += 1;
        let nonce = Nonce(self.last_nonce);
        let mut sent = self.type_state(ty).send(offer.resources(ty), part, nonce, offer.revision);
        self.hurries[ty as usize] &= part == Part::Permissions && self.type_state(ty).has_upserts(offer.resources(ty));
        if ty == Cluster {
            let mut names = sent.upserts.iter().map(|cluster| Arc::clone(&cluster.resource.name)).collect();
            self.stale_endpoints.append(&mut names);
            self.send_stale_endpoints_again();
        } else if ty == Endpoint {
            for entry in &mut sent.upserts {
                entry.version = self.toggle_cluster(&entry.resource.name, entry.version);
            }
        } else if ty == ExtensionConfig {
            self.distinguish_resent_filters(&mut sent.upserts);
        }
        let values = Arc::clone(offer.resources(ty).values());
        DeltaResponse { ty, nonce, values, revision: offer.revision, upserts: sent.upserts, removals: sent.removals }
    }

    fn settle(&mut self) {
        let Some(offer) = self.offer.clone() else { return };
        self.release_endpoints(&offer);
        let keeps_last_good = self.keeps_last_good(&offer);
        for ty in ResourceType::ALL {
            // The proxy asks for what a listener needs before it answers the listener.
            let follows_listeners = matches!(ty, Route | Secret | ExtensionConfig);
            let waits_for_trial = ty == Listener && offer.has_pending_trial(self.type_state(Listener));
            let revision = if follows_listeners || waits_for_trial {
                self.type_state(Listener).answered()
            } else {
                offer.revision
            };
            self.type_state(ty).settle(offer.resources(ty), revision, keeps_last_good && ty != Listener);
        }
    }

    fn keeps_last_good(&self, offer: &Offer) -> bool {
        let mut types = ResourceType::ALL.into_iter().map(|ty| (&self.type_states[ty as usize], offer.resources(ty)));
        types.clone().any(|(state, config)| state.runs_last_good(config))
            && !types.any(|(state, config)| state.has_more_unwanted_than(WITHHELD_REMOVALS_MAX, config))
    }
}

/// Whether Envoy takes long to apply many resources of this type.
fn can_be_large(ty: ResourceType) -> bool {
    ty == Cluster || ty.is_part_of_listeners()
}
