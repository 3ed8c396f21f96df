//! Passes Envoy's ADS streams through the filter that withholds unused services, on their way to the relay.

use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::filter::{FilterAction, ServiceFilter};
use super::loader::ServiceLoader;
use crate::codec::AdsCall;

/// How long a load may delay the end of a stream. Envoy waits as long for the endpoints of a cluster.
const END_TIMEOUT: Duration = Duration::from_secs(15);

/// Opens a stream to the relay for each stream of Envoy. Runs as long as the socket.
pub(crate) async fn filter_streams(
    mut streams: UnboundedReceiver<AdsCall>,
    relay: UnboundedSender<AdsCall>,
    loader: ServiceLoader,
) {
    let mut filter = ServiceFilter::default();
    while let Some(mut envoy) = streams.next().await {
        let status = filter_stream(&mut filter, &mut envoy, &relay, &loader).await;
        envoy.send(Err(status));
    }
}

/// Returns why the stream ends. If the relay ends it, it stays open until the running loads are complete. So during an outage,
/// a service is loaded when Envoy next tries to connect.
async fn filter_stream(
    filter: &mut ServiceFilter,
    envoy: &mut AdsCall,
    relay: &UnboundedSender<AdsCall>,
    loader: &ServiceLoader,
) -> Status {
    let (to_relay, mut from_relay) = envoy.open_next(relay);
    let mut used = loader.watch_used();
    filter.open_stream(&used.borrow_and_update());
    let mut end = None;
    let mut deadline = None;
    loop {
        if let Some(addresses) = filter.take_unloaded() {
            loader.set_unloaded(addresses);
        }
        for action in filter.take_actions() {
            match action {
                FilterAction::ToEnvoy(response) => envoy.send(Ok(response)),
                FilterAction::ToControlPlane(request) => drop(to_relay.unbounded_send(Ok(request))),
                FilterAction::Forget(addresses) => loader.forget(&addresses),
                FilterAction::Reconnect(why) => {
                    tracing::warn!("Envoy has rejected a service at its first use: {:.500}", model::printable(&why));
                    end = Some(Status::unavailable("Envoy has rejected a service at its first use"));
                    deadline = Some(Instant::now());
                }
            }
        }
        if let Some(status) = end.take_if(|_| !filter.is_loading()) {
            return status;
        }
        deadline = end.as_ref().map(|_| deadline.unwrap_or_else(|| Instant::now() + END_TIMEOUT));
        tokio::select! {
            request = envoy.requests.next() => match request {
                Some(Ok(request)) => filter.read_request(request),
                _ => return Status::unavailable("Envoy has closed its stream"),
            },
            response = from_relay.next(), if end.is_none() => match response {
                Some(Ok(response)) => filter.read_response(response),
                Some(Err(status)) => end = Some(status),
                None => end = Some(Status::unavailable("kuma-dp is stopping")),
            },
            _ = used.changed() => filter.mark_used(&used.borrow_and_update()),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => filter.stop_waiting(),
        }
    }
}
