//! The state that the connections of all zones share on the global control plane.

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
use super::insight::{GlobalInstances, Holder, is_held_elsewhere, record_disconnect};
use super::settings::GlobalSettings;
use super::subscription::Subscription;

/// The maximum number of open gRPC calls per zone and token. A zone that runs Kuma uses six calls, and the calls of the zone's
/// previous leader may still be open when the next leader connects.
const CALLS_MAX: usize = 32;

/// The store, settings and limits that the connections of all zones share.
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
    /// Counts the streams on which Kuma zones send their resources. Each zone may have only one such stream.
    senders: OpenCalls,
}

impl GlobalContext {
    /// Creates the context. Connections are served until `draining` is cancelled. Must be called on a tokio runtime.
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

    /// Authenticates a call before any of its messages is read, and adds the [`ZoneCredential`] to its extensions.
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

    /// Records the end of a connection in the ZoneInsight, in a background task.
    pub(super) fn record_disconnect(&self, zone: &Arc<str>, subscription: Subscription) {
        let kept = self.settings.subscriptions_max;
        self.runtime.spawn(record_disconnect(Arc::clone(&self.store), Arc::clone(zone), subscription, kept));
    }

    /// Reserves the stream on which a Kuma zone sends its resources. Only one such stream is allowed per zone name, because a
    /// second zone with the same name would delete the first zone's resources.
    pub(super) fn reserve_send_stream(&self, zone: &str) -> Result<OpenCall, Status> {
        self.senders.open(zone).ok_or_else(|| self.refuse_name(zone))
    }

    /// Rejects a zone if another instance of this control plane holds a connection with the same zone name.
    pub(super) async fn refuse_if_held_elsewhere(&self, zone: &str, holder: Holder) -> Result<(), Status> {
        let own = &self.settings.instance_id;
        match is_held_elsewhere(&*self.store, &*self.instances, own, zone, holder).await {
            true => Err(self.refuse_name(zone)),
            false => Ok(()),
        }
    }

    /// Rejects a zone because another zone with the same name is connected.
    pub(super) fn refuse_name(&self, zone: &str) -> Status {
        self.refuse(ZoneRefused::NameTaken { zone: zone.to_owned() })
    }

    /// Logs why a zone's connection was rejected, and returns the gRPC status to send to the zone.
    pub(super) fn refuse(&self, refused: ZoneRefused) -> Status {
        self.refusals.log(&refused);
        refused.into()
    }

    /// Waits until the streams of a zone must be closed, because this control plane shuts down or the zone's token is no
    /// longer valid. Returns the gRPC status to close them with.
    pub(super) async fn end(&self, credential: &ZoneCredential) -> Status {
        tokio::select! {
            () = self.draining.cancelled() => Status::unavailable("the global control plane is shutting down"),
            refused = credential.end(&*self.store) => self.refuse(refused),
        }
    }
}
