//! What the connections of all zones share.

use std::sync::Arc;

use actors::Arbiters;
use model::{Key, registry};
use server::limits::{Client, OpenCall, OpenCalls};
use store::Store;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status};

use super::admission::{Refusals, ZoneCredential, ZoneRefused};
use super::connected_zones::ConnectedZones;
use super::insight::{GlobalInstances, Holder, disconnected, is_held_elsewhere};
use super::settings::GlobalSettings;
use super::subscription::Subscription;

/// Zones of Kuma have six open calls. Those of a former leader may still be open when it has another one.
const CALLS_MAX: usize = 32;

/// What the connections of all zones share.
pub(crate) struct GlobalContext {
    pub(super) store: Arc<dyn Store>,
    pub(super) settings: GlobalSettings,
    pub(super) connected: ConnectedZones,
    /// The instances of this global control plane.
    pub(super) instances: Arc<dyn GlobalInstances>,
    pub(super) arbiters: Arbiters,
    /// The runtime of tasks that are not actors.
    runtime: Handle,
    /// Cancelled when this control plane shuts down.
    draining: CancellationToken,
    refusals: Refusals,
    calls: OpenCalls,
    /// Streams on which zones of Kuma send their resources.
    senders: OpenCalls,
}

impl GlobalContext {
    /// For connections until `draining` is cancelled. Called on a tokio runtime.
    pub(crate) fn new(
        store: Arc<dyn Store>,
        settings: GlobalSettings,
        connected: ConnectedZones,
        instances: Arc<dyn GlobalInstances>,
        arbiters: Arbiters,
        draining: CancellationToken,
    ) -> Arc<Self> {
        let runtime = Handle::current();
        Arc::new(Self {
            store,
            settings,
            connected,
            instances,
            arbiters,
            runtime,
            draining,
            refusals: Refusals::default(),
            calls: OpenCalls::at_most(CALLS_MAX),
            senders: OpenCalls::at_most(1),
        })
    }

    /// Finds out who makes a call, before any message of it is read, and adds the [`ZoneCredential`] to it.
    pub(crate) fn admit(&self, mut call: Request<()>) -> Result<Request<()>, Status> {
        let state = self.store.snapshot();
        let admitted =
            self.settings.authentication.admit(call.metadata(), &self.settings.token_keys, &state, &self.calls);
        if let Some((zone, lockout)) =
            admitted.as_ref().err().and_then(|refused| refused.lockout(&state, call.metadata()))
        {
            self.connected.lockouts.record(&state, Key::global(registry::ZONE, zone), &lockout);
        }
        let credential = admitted.map_err(|refused| self.refuse(refused))?;
        let stream = call.extensions().get::<Client>().map(|client| Arc::new(client.authenticated_stream()));
        call.extensions_mut().insert(ZoneCredential { _stream: stream, ..credential });
        Ok(call)
    }

    /// Writes that a connection has ended, in a task of its own.
    pub(super) fn note_disconnect(&self, zone: &Arc<str>, subscription: Subscription) {
        let kept = self.settings.subscriptions_max;
        self.runtime.spawn(disconnected(Arc::clone(&self.store), Arc::clone(zone), subscription, kept));
    }

    /// Lets a zone of Kuma send its resources. Another zone of the same name would delete those of the first one.
    pub(super) fn let_send(&self, zone: &str) -> Result<OpenCall, Status> {
        self.senders.open(zone).ok_or_else(|| self.refuse_name(zone))
    }

    /// Refuses a zone while another instance of this control plane holds a connection of a zone of this name.
    pub(super) async fn refuse_second(&self, zone: &str, holder: Holder) -> Result<(), Status> {
        let own = &self.settings.instance_id;
        match is_held_elsewhere(&*self.store, &*self.instances, own, zone, holder).await {
            true => Err(self.refuse_name(zone)),
            false => Ok(()),
        }
    }

    /// Refuses a zone because there is another one of its name.
    pub(super) fn refuse_name(&self, zone: &str) -> Status {
        self.refuse(ZoneRefused::NameTaken { zone: zone.to_owned() })
    }

    /// Logs why a zone is refused, and returns the status for it.
    pub(super) fn refuse(&self, refused: ZoneRefused) -> Status {
        self.refusals.log(&refused);
        refused.into()
    }

    /// Waits until streams of a zone must end, and returns the status for it: this control plane stops, or the zone's
    /// token is no longer valid.
    pub(super) async fn end(&self, credential: &ZoneCredential) -> Status {
        tokio::select! {
            () = self.draining.cancelled() => Status::unavailable("the global control plane shuts down"),
            refused = credential.end(&*self.store) => self.refuse(refused),
        }
    }
}
