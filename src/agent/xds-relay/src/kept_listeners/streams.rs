//! Passes Envoy's ADS streams through the table of listeners, on their way to the relay.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender};
use prost::Message;
use server::socket_table::list_transfers;
use tokio::time::{MissedTickBehavior, interval};
use tonic::Status;

use super::listeners::{AddressUse, ListenerTable};
use crate::codec::AdsCall;
use crate::on_demand::ServiceLoader;

/// How often the connections to removed listeners are looked up.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Asks the kernel at most once. If it does not answer, no listener is kept for its connections.
struct CurrentUse<'a> {
    loader: &'a ServiceLoader,
    peers: OnceCell<BTreeSet<SocketAddr>>,
}

impl<'a> CurrentUse<'a> {
    fn new(loader: &'a ServiceLoader) -> Self {
        Self { loader, peers: OnceCell::new() }
    }
}

impl AddressUse for CurrentUse<'_> {
    fn is_loaded(&self, address: SocketAddr) -> bool {
        !self.loader.is_unloaded(address)
    }

    fn is_connected(&self, address: SocketAddr) -> bool {
        let list_peers = || list_transfers().into_iter().flatten().map(|socket| socket.peer).collect();
        self.peers.get_or_init(list_peers).contains(&address)
    }
}

/// Opens a stream to the relay for each stream of Envoy. Runs as long as the socket.
pub(crate) async fn keep_listeners(
    mut streams: UnboundedReceiver<AdsCall>,
    relay: UnboundedSender<AdsCall>,
    loader: ServiceLoader,
) {
    let mut table = ListenerTable::default();
    while let Some(mut envoy) = streams.next().await {
        // Kuma 2 can use the state-of-the-world protocol.
        if envoy.is_delta() {
            let status = translate_stream(&mut table, &mut envoy, &relay, &loader).await;
            envoy.send(Err(status));
        } else {
            drop(relay.unbounded_send(envoy));
        }
    }
}

/// Returns why the stream ends.
async fn translate_stream(
    table: &mut ListenerTable,
    envoy: &mut AdsCall,
    relay: &UnboundedSender<AdsCall>,
    loader: &ServiceLoader,
) -> Status {
    let (to_relay, mut from_relay) = envoy.open_next(relay);
    let mut idle_checks = interval(IDLE_CHECK_INTERVAL);
    idle_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    table.open_stream();
    loop {
        tokio::select! {
            request = envoy.requests.next() => match request {
                Some(Ok(request)) => drop(to_relay.unbounded_send(Ok(table.translate_request(request)))),
                _ => return Status::unavailable("Envoy has closed its stream"),
            },
            response = from_relay.next() => match response {
                Some(Ok(response)) => envoy.send(Ok(table.translate_response(response, &CurrentUse::new(loader)))),
                Some(Err(status)) => return status,
                None => return Status::unavailable("kuma-dp is stopping"),
            },
            _ = idle_checks.tick(), if table.has_removed() => {
                table.release_idle(&CurrentUse::new(loader)).into_iter().for_each(|response| envoy.send(Ok(response)));
            }
        }
        for request in table.own_requests.drain(..) {
            drop(to_relay.unbounded_send(Ok(request.encode_to_vec().into())));
        }
    }
}
