//! The actor of a mesh: it updates the view of the mesh, and notifies the affected proxies.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use futures::StreamExt;
use model::registry::MESH_ROLLOUT;
use model::{Change, Timestamp};
use store::{ChangeBatch, Event, KindFilter, Revision, State};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tracing::field::Empty;
use tracing::span::EnteredSpan;
use tracing::{Span, debug, error, info_span};

use xds::view::ViewSettings;
use xds::{MeshView, Touched};

use super::addresses::{Found, ResolvedNames};
use super::lookups::{FOUND_LEN_MAX, PendingLookups};
use super::starts::{self, FLUSH_INTERVAL, ReplicaLoad, StartBatches, ViewUpdate};
use super::stored_addresses::StoredAddresses;
use super::view;
use crate::admission_rate::AdmissionRate;
use crate::context::SharedContext;
use crate::propagation::{RevisionEffect, ViewChanges};
use crate::publisher::{MeshPublisher, PublishedView};

/// Maximum number of change batches that are combined into one new view.
const BURST_LEN_MAX: usize = 64;

/// How long the actor waits for DNS lookups before it builds a view from a snapshot. Names that are resolved later are added to
/// a later view.
const LOOKUP_WAIT: Duration = Duration::from_secs(5);
/// Minimum interval between DNS lookups, whatever the settings say.
const NAMES_TTL_MIN: Duration = Duration::from_secs(1);

/// Events of the store that were ready at the same time.
struct StoreEvents(Vec<Event>);

/// Results of DNS lookups that were ready at the same time.
struct LookupResults(Vec<Found>);

/// A snapshot and the events that follow it. They are held back until the snapshot's host names are resolved.
struct Held {
    events: Vec<Event>,
    deadline: SpawnHandle,
}

/// Keeps the view of one mesh up to date. The actor can be restarted, because all its state can be rebuilt from the store and
/// DNS.
pub(crate) struct MeshActor {
    mesh: Arc<str>,
    publisher: Arc<MeshPublisher>,
    settings: Arc<ViewSettings>,
    view: Option<Arc<MeshView>>,
    /// See [`PublishedView::identity_epoch`].
    identity_epoch: u64,
    /// The last seen revision.
    revision: Revision,
    addresses: ResolvedNames,
    stored_addresses: StoredAddresses,
    /// Whether the resolved addresses are being written to the store, or the pause after such a write is still running.
    is_saving: bool,
    lookups: PendingLookups,
    /// Set while a snapshot waits for DNS lookups.
    held: Option<Held>,
    admission_rate: AdmissionRate,
    start_batches: StartBatches,
    /// Set while changes are collected, or callers have pending additions (see [`starts`]).
    flush_timer: Option<SpawnHandle>,
    names_ttl: Duration,
    /// Timer of the next DNS lookup.
    lookup_timer: Option<SpawnHandle>,
    /// Set if verification is enabled: each view is then compared with a view built from scratch.
    verifier: Option<Arc<SharedContext>>,
    /// Dropped when the actor ends, for whatever reason.
    _alive: oneshot::Sender<()>,
}

impl MeshActor {
    /// Starts the actor. The returned receiver resolves with an error when the actor has ended.
    pub(crate) fn start(shared: &Arc<SharedContext>, mesh: &Arc<str>) -> (Addr<Self>, oneshot::Receiver<()>) {
        let (alive, ended) = oneshot::channel();
        let changes = shared.store.watch(None, KindFilter::All).in_effect();
        let events = changes.into_stream().ready_chunks(BURST_LEN_MAX).map(StoreEvents);
        let publisher = shared.publisher(mesh);
        let settings = Arc::clone(&shared.settings.view);
        let mesh = Arc::clone(mesh);
        let (lookups, results) = PendingLookups::new(shared);
        let stored_addresses = StoredAddresses::new(Arc::clone(&shared.store), &mesh);
        let names_ttl = shared.settings.names_ttl.max(NAMES_TTL_MIN);
        let verifier = shared.settings.verify_views.then(|| Arc::clone(shared));
        let admission_rate = shared.admission_rate.clone();
        let actor = shared.mesh_arbiters.spawn(Span::none(), move |ctx: &mut Context<Self>| {
            ctx.add_stream(events.boxed());
            ctx.add_stream(ReceiverStream::new(results).ready_chunks(FOUND_LEN_MAX).map(LookupResults));
            Self {
                mesh,
                publisher,
                settings,
                view: None,
                identity_epoch: 0,
                revision: Revision(0),
                addresses: ResolvedNames::default(),
                stored_addresses,
                is_saving: false,
                lookups,
                held: None,
                admission_rate,
                start_batches: StartBatches::default(),
                flush_timer: None,
                names_ttl,
                lookup_timer: None,
                verifier,
                _alive: alive,
            }
        });
        (actor, ended)
    }

    fn publish(&self, folded: Folded) {
        let Some(view) = &self.view else { return };
        let rebuilt = self.verifier.as_ref().map(|shared| Arc::new(self.rebuilt(view, shared)));
        let published = Arc::new(PublishedView {
            view: Arc::clone(view),
            with_host_names: self.addresses.named().clone(),
            failing_names: self.addresses.failing().clone(),
            rebuilt,
            number: self.publisher.newest().map_or(0, |newest| newest.number + 1),
            revision: folded.changes.revision,
            touched: folded.changes.touched(),
            committed_at: folded.committed_at,
            identity_epoch: self.identity_epoch,
            folded_at: Instant::now(),
            expected: None,
            propagation: metrics::histogram!("xds_propagation_seconds", "kind" => folded.kind),
        });
        let touched = self.publisher.publish(&published, &folded.changes);
        crate::metrics::hop("commit").record(folded.commit_s);
        crate::metrics::hop("fold").record(folded.began_at.elapsed().as_secs_f64());
        metrics::counter!("xds_dataplane_config_regenerated_total", "mesh" => self.mesh.to_string())
            .increment(touched as u64);
        debug!(mesh = %self.mesh, revision = folded.changes.revision.0, touched, "published a view");
    }

    /// Rebuilds `view` from scratch from its own resources. Any difference between the two views is a bug in the incremental
    /// update, and is logged.
    fn rebuilt(&self, view: &MeshView, shared: &SharedContext) -> MeshView {
        let rebuilt = view.rebuilt();
        if let Some(difference) = view.difference(&rebuilt) {
            shared.count_difference("view");
            error!(mesh = %self.mesh, difference, "the incremental view differs from one built from scratch");
        }
        rebuilt
    }

    /// Applies one batch to the view, and adds to `waking`. `None` if the batch does not affect the mesh.
    fn fold(&mut self, batch: &ChangeBatch, waking: &mut Waking) -> Option<RevisionEffect> {
        let first = Revision(std::mem::replace(&mut self.revision, batch.revision).0 + 1);
        self.identity_epoch += u64::from(view::decides_identities(batch));
        let view = self.view.as_deref().filter(|_| view::concerns(&self.mesh, batch))?;
        let translated = self.addresses.translated(&batch.changes);
        // Never defer endpoint updates on Kubernetes, where applications call a Pod by its address as soon as the Pod exists.
        // Do not defer them during verification either, which needs every view to reach every proxy.
        let load = (!self.settings.kubernetes && self.verifier.is_none()).then(|| self.read_load());
        let ViewUpdate { view, touched, urgent, delay } =
            starts::fold(view, translated.as_deref().unwrap_or(&batch.changes), load);
        *waking = Waking { urgent: std::mem::take(&mut waking.urgent).or(urgent), delay: waking.delay.max(delay) };
        let view = self.view.insert(Arc::new(view));
        let causes = batch.changes.iter().filter(|change| !view::is_dataplane_status(change));
        let changed = causes.map(|change| &change.key).filter(|key| MeshView::holds(&self.mesh, key));
        // If a MeshRollout has changed, list the policies that it stages instead. A NACK must be blamed on these policies, not
        // on the MeshRollout.
        let (rollouts, mut changed): (Vec<_>, Vec<_>) = changed.cloned().partition(|key| key.kind == MESH_ROLLOUT);
        let staged = view.staged().filter(|staged| rollouts.contains(&staged.rollout.key));
        changed.extend(staged.into_iter().flat_map(|staged| staged.changes.iter().map(|change| change.key.clone())));
        Some(RevisionEffect { first, revision: batch.revision, touched, changed: changed.into() })
    }

    /// Builds the view from a snapshot of the store. If a view exists already, the actor has received the snapshot because it
    /// fell behind the change feed. The existing view is then updated, because rebuilding a large view is slow and would make
    /// the actor fall behind again.
    fn build(&self, state: &State) -> MeshView {
        let own = state.iter().filter(|resource| MeshView::holds(&self.mesh, &resource.key));
        let resolved: Vec<_> = own.filter_map(|resource| self.addresses.resolved(resource)).collect();
        match &self.view {
            Some(view) => view.catch_up(&resolved),
            None => MeshView::build(&self.mesh, &resolved, &self.settings),
        }
    }

    /// Starts lookups of new host names, and returns whether there are any.
    fn look_up_new(&mut self, ctx: &mut Context<Self>) -> bool {
        let Some(new) = self.addresses.take_new() else { return false };
        self.lookups.retain(self.addresses.hosts());
        self.lookups.start(&new);
        self.schedule_lookups(ctx);
        !new.is_empty()
    }

    /// Schedules the next lookup of all host names.
    fn schedule_lookups(&mut self, ctx: &mut Context<Self>) {
        if self.lookup_timer.is_none() && !self.addresses.hosts().is_empty() {
            self.lookup_timer = Some(ctx.run_later(self.names_ttl, |actor, ctx| {
                actor.lookup_timer = None;
                actor.lookups.start(actor.addresses.hosts());
                actor.schedule_lookups(ctx);
            }));
        }
    }

    /// Applies the events that were held back for DNS lookups.
    fn release(&mut self, ctx: &mut Context<Self>) {
        if let Some(Held { events, deadline }) = self.held.take() {
            ctx.cancel_future(deadline);
            self.apply_events(StoreEvents(events), ctx);
        }
    }

    /// Writes the resolved addresses of the host names to the store, if the addresses have changed.
    fn save_addresses(&mut self, ctx: &mut Context<Self>) {
        if self.is_saving || self.held.is_some() || !self.stored_addresses.is_writer() {
            return;
        }
        let Some(addresses) = self.addresses.find_unsaved() else { return };
        self.is_saving = true;
        ctx.spawn(self.stored_addresses.write(&addresses).into_actor(self).map(|(), actor, ctx| {
            actor.is_saving = false;
            actor.save_addresses(ctx);
        }));
    }

    /// Publishes a new view if host names have resolved to new addresses, or if the set of names with failed lookups has
    /// changed.
    fn publish_address_changes(&mut self, moved: &[Change]) {
        let is_current = |newest: Arc<PublishedView>| newest.failing_names == *self.addresses.failing();
        let has_changed = !moved.is_empty() || !self.publisher.newest().is_some_and(is_current);
        let Some(view) = self.view.as_deref().filter(|_| has_changed) else { return };
        let kind = moved.first().map_or("Mesh", |first| first.key.kind.name);
        let (view, touched) = view::fold(view, moved);
        self.view = Some(Arc::new(view));
        let mut folded = Folded::begin(self.revision, clock::now(), Instant::now(), kind);
        folded.changes.touched_otherwise = touched;
        self.publish(folded);
    }

    /// Enters the span `update_mesh`, unless the events concern only other meshes.
    fn start_update_span(&self, events: &[Event]) -> EnteredSpan {
        let concerns_mesh = events.iter().any(|event| match event {
            Event::Snapshot(_) => true,
            Event::Batch(batch) => view::concerns(&self.mesh, batch),
        });
        if !concerns_mesh {
            return Span::none().entered();
        }
        let first_revision = self.revision.0.cast_signed() + 1;
        info_span!(parent: None, "update_mesh", mesh = &*self.mesh, first_revision, revision = Empty).entered()
    }

    /// Updates the view with the events, and publishes it.
    fn apply_events(&mut self, burst: StoreEvents, ctx: &mut Context<Self>) {
        let began_at = Instant::now();
        if let Some(stored) = self.stored_addresses.read(&burst.0) {
            let moved = self.addresses.load(stored);
            if !matches!(burst.0.first(), Some(Event::Snapshot(_))) {
                self.publish_address_changes(&moved);
            }
        }
        let span = self.start_update_span(&burst.0);
        let mut folded = None::<Folded>;
        let mut waking = Waking::default();
        for event in burst.0 {
            match event {
                Event::Snapshot(state) => {
                    self.identity_epoch += 1;
                    self.view = Some(Arc::new(self.build(&state)));
                    self.revision = state.revision();
                    let mut from_snapshot = Folded::begin(self.revision, clock::now(), began_at, "Mesh");
                    from_snapshot.changes.snapshot_revision = Some(self.revision);
                    (folded, waking.urgent) = (Some(from_snapshot), Touched::All);
                }
                Event::Batch(batch) => match (self.fold(&batch, &mut waking), &mut folded) {
                    (None, None) => self.publisher.pass(batch.revision),
                    (None, Some(folded)) => folded.changes.revision = batch.revision,
                    (Some(step), folded) => {
                        let first = step.changed.first().or_else(|| batch.changes.first().map(|change| &change.key));
                        let kind = first.map_or("Mesh", |key| key.kind.name);
                        let begin = || Folded::begin(batch.revision, batch.at, began_at, kind);
                        let folded = folded.get_or_insert_with(begin);
                        folded.changes.revision = batch.revision;
                        folded.changes.steps.push(step);
                    }
                },
            }
        }
        if let Some(mut folded) = folded {
            folded.changes.urgent = waking.urgent;
            folded.changes.addition_delay = waking.delay;
            folded.changes.addition_interval = self.read_load().addition_interval();
            self.publish(folded);
            self.schedule_flush(ctx);
        }
        span.record("revision", self.revision.0.cast_signed());
        drop(span);
        self.look_up_new(ctx);
        self.save_addresses(ctx);
    }
}

/// When the proxies that a burst of store events affects are woken.
#[derive(Default)]
struct Waking {
    /// These are woken at once.
    urgent: Touched,
    /// The others wait at least this long.
    delay: Duration,
}

/// The view update that results from one burst of store events.
struct Folded {
    changes: ViewChanges,
    /// The approximate commit time: when the oldest revision of the update was proposed to the store.
    committed_at: Timestamp,
    /// Seconds from `committed_at` until the events reached the mesh actor.
    commit_s: f64,
    /// When the update began.
    began_at: Instant,
    /// Kind of the first changed resource.
    kind: &'static str,
}

impl Folded {
    fn begin(revision: Revision, committed_at: Timestamp, began_at: Instant, kind: &'static str) -> Self {
        let commit_s = clock::now().duration_since(committed_at).as_secs_f64().max(0.0);
        Self { changes: ViewChanges::new(revision), committed_at, commit_s, began_at, kind }
    }
}

impl Actor for MeshActor {
    type Context = Context<Self>;
}

impl StreamHandler<StoreEvents> for MeshActor {
    fn handle(&mut self, StoreEvents(events): StoreEvents, ctx: &mut Self::Context) {
        (0..starts::count_starts(&self.mesh, &events)).for_each(|_| self.admission_rate.starts.record());
        let due = self.start_batches.filter(events, self.read_load());
        self.receive(due, ctx);
        self.schedule_flush(ctx);
    }
}

impl MeshActor {
    fn read_load(&self) -> ReplicaLoad {
        if self.admission_rate.is_busy() { ReplicaLoad::Busy } else { ReplicaLoad::Normal }
    }

    /// Starts the timer that applies collected changes and wakes callers, if there are any.
    fn schedule_flush(&mut self, ctx: &mut Context<Self>) {
        if self.flush_timer.is_some() || self.start_batches.is_empty() && !self.publisher.has_deferred() {
            return;
        }
        let previous = self.read_load();
        self.flush_timer = Some(ctx.run_later(FLUSH_INTERVAL, move |actor, ctx| {
            actor.flush_timer = None;
            let collected = Vec::from_iter(actor.start_batches.take());
            actor.receive(collected, ctx);
            let load = actor.read_load();
            if (previous, load) == (ReplicaLoad::Busy, ReplicaLoad::Normal) {
                actor.publisher.end_delays();
            }
            actor.publisher.wake_deferred(load.addition_interval());
            actor.schedule_flush(ctx);
        }));
    }

    fn receive(&mut self, mut events: Vec<Event>, ctx: &mut Context<Self>) {
        if events.is_empty() {
            return;
        }
        let mut is_waiting = false;
        let is_snapshot = |event: &Event| matches!(event, Event::Snapshot(_));
        // Drop the events before the last snapshot, because the snapshot already includes their changes.
        events.drain(..events.iter().rposition(is_snapshot).unwrap_or(0));
        if let Some(Event::Snapshot(state)) = events.first() {
            self.addresses.begin(state.iter().filter(|resource| MeshView::holds(&self.mesh, &resource.key)));
            // Hold back the view until new host names are resolved. Otherwise proxies that reconnect after a control plane
            // restart would lose the endpoints that have host names.
            is_waiting = self.look_up_new(ctx);
            self.held.iter_mut().for_each(|held| held.events.clear());
        }
        match &mut self.held {
            Some(held) => held.events.append(&mut events),
            None if is_waiting => {
                self.held = Some(Held { events, deadline: ctx.run_later(LOOKUP_WAIT, Self::release) })
            }
            None => self.apply_events(StoreEvents(events), ctx),
        }
    }
}

impl StreamHandler<LookupResults> for MeshActor {
    fn handle(&mut self, LookupResults(found): LookupResults, ctx: &mut Self::Context) {
        self.lookups.finish(&found);
        let moved = self.addresses.learn(&found);
        if self.held.is_none() {
            self.publish_address_changes(&moved);
            self.save_addresses(ctx);
        } else if self.lookups.is_empty() {
            self.release(ctx);
        }
    }
}

/// The mesh was deleted.
pub(crate) struct MeshDeleted;

impl Message for MeshDeleted {
    type Result = ();
}

impl Handler<MeshDeleted> for MeshActor {
    type Result = ();

    fn handle(&mut self, _: MeshDeleted, ctx: &mut Self::Context) {
        self.publisher.notify_deleted();
        ctx.stop();
    }
}
