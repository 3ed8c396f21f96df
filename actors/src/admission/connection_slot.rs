//! Connection slots limit each proxy to one stream at a time. Standby streams, which additional Envoys open during a reload,
//! are exempt.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use server::http::ConnectionDrain;

use super::departure::Departure;
use super::register::deregister_later;
use crate::context::SharedContext;
use crate::credentials::{Grants, PresentedToken};
use crate::insights::StreamEnd;
use crate::proxy_id::ProxyId;
use crate::publisher::{MeshPublisher, ViewReceiver};

/// How long a new stream waits for the old stream of the same proxy to end. A proxy can reconnect before
/// the old connection is closed.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// The connection slot of a connected proxy. The slot is released when this value is dropped, no matter how the actor ends.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    pub(crate) id: ProxyId,
    /// The sequence number that identifies the stream within this process.
    pub(crate) stream: u64,
    pub(crate) is_standby: bool,
    /// Receives the new mesh views that affect the proxy.
    pub(crate) offers: ViewReceiver,
    /// How the stream ended.
    pub(crate) departure: Departure,
    /// Tells whether this replica has sent the proxy to another one.
    pub(crate) connection: ConnectionDrain,
    publisher: Arc<MeshPublisher>,
    shared: Arc<SharedContext>,
    /// The grants and the token with which the proxy registered its Dataplane; `None` without an inline Dataplane.
    registered: Option<(Grants, Arc<PresentedToken>)>,
}

impl ConnectionSlot {
    /// Takes the slot of the proxy; `None` if another stream still holds it after [`HANDOVER_TIMEOUT`].
    pub(crate) async fn take(shared: &Arc<SharedContext>, id: ProxyId) -> Option<Self> {
        let stream = shared.next_stream();
        let publisher = shared.publisher(&id.mesh);
        let joined = async {
            loop {
                let slot_freed = publisher.slot_freed.notified();
                if let Some(offers) = publisher.join(&id.name, stream) {
                    return offers;
                }
                slot_freed.await;
            }
        };
        let offers = tokio::time::timeout(HANDOVER_TIMEOUT, joined).await.ok()?;
        Some(Self::new(shared, id, stream, offers, false))
    }

    /// Creates a slot for an Envoy that is starting or draining during a reload. Such an Envoy receives all configuration
    /// changes, but does not appear in any status or DataplaneInsight.
    pub(crate) fn standby(shared: &Arc<SharedContext>, id: ProxyId) -> Self {
        let stream = shared.next_stream();
        let offers = shared.publisher(&id.mesh).join_as_standby(&id.name, stream);
        Self::new(shared, id, stream, offers, true)
    }

    fn new(shared: &Arc<SharedContext>, id: ProxyId, stream: u64, offers: ViewReceiver, is_standby: bool) -> Self {
        let publisher = shared.publisher(&id.mesh);
        let shared = Arc::clone(shared);
        Self {
            id,
            stream,
            is_standby,
            offers,
            departure: Departure::default(),
            connection: ConnectionDrain::default(),
            publisher,
            shared,
            registered: None,
        }
    }

    pub(crate) fn publisher(&self) -> &Arc<MeshPublisher> {
        &self.publisher
    }

    /// Makes dropping this slot schedule a delayed deletion of the Dataplane. [`deregister_later`] then decides whether the
    /// proxy has really stopped.
    pub(crate) fn deregister_on_drop(&mut self, grants: Grants, token: Arc<PresentedToken>) {
        self.registered = Some((grants, token));
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        if self.registered.is_some() {
            self.shared.last_ended_streams().insert(self.id.clone(), self.stream);
        }
        let end = if self.connection.target().is_some() { StreamEnd::Moved } else { StreamEnd::Lost };
        let recorded = self.shared.insights.record_disconnect(self.stream, clock::now(), end);
        self.publisher.leave(&self.id.name, self.stream);
        if let Some((grants, token)) = self.registered.take() {
            let deregister =
                deregister_later(Arc::clone(&self.shared), self.id.clone(), self.stream, grants, token, self.departure);
            // The delay starts after the disconnect is stored, so that a replica that has the proxy has time to correct it.
            self.shared.spawn(recorded.cancelled_owned().then(|()| deregister));
        }
    }
}
