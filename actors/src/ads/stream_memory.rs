//! The memory that an admitted stream makes the control plane keep: its requests, the names in them, and its unread responses.
//!
//! No Envoy comes near the free amounts. What is beyond counts in the pool of the port for proxies. When that is full, those who keep
//! most are disconnected.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures::Stream;
use limits::{Budget, Client, Reservation};
use tonic::Status;
use xds::session::DeltaResponse;

use super::request::WireRequest;
use super::request_reader::RequestReader;

/// So many bytes of requests and names do not count: enough for 5,000 clusters.
const FREE_BYTES: usize = 2 << 20;
/// The same for the removals in one response.
const FREE_REMOVAL_BYTES: usize = 256 << 10;
/// How long a proxy can still read its responses after its stream has ended.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Counts the memory of one stream. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct StreamMemory {
    client: Client,
    kept: Arc<Mutex<Kept>>,
}

/// In bytes.
#[derive(Debug, Default)]
struct Kept {
    /// What was read since the last complete request.
    unfinished: usize,
    names: usize,
    reserved: Option<(usize, Reservation)>,
}

impl StreamMemory {
    pub(crate) fn new(client: Client) -> Self {
        Self { client, kept: Arc::default() }
    }

    /// Counts a part of a request.
    pub(crate) fn read(&self, len: usize) {
        self.update(|kept| kept.unfinished += len);
    }

    /// A request is complete.
    pub(crate) fn decoded(&self) {
        self.update(|kept| kept.unfinished = 0);
    }

    /// The requests of the proxy, as fast as its budget allows.
    pub(crate) fn throttled(
        self,
        requests: RequestReader,
        budget: Budget,
    ) -> impl Stream<Item = Result<WireRequest, Status>> {
        futures::stream::unfold((self, requests, budget), async |(memory, mut requests, budget)| {
            let request = budget.measure(requests.next()).await.transpose()?;
            memory.wait_with(request.as_ref().unwrap_or(&WireRequest::default()), &budget).await;
            Some((request, (memory, requests, budget)))
        })
    }

    /// Waits for the budget of the proxy. Meanwhile a decoded request counts: it can be many times larger than its bytes.
    async fn wait_with(&self, request: &WireRequest, budget: &Budget) {
        if budget.is_used_up() {
            let _reservation = request.decoded_len().checked_sub(FREE_BYTES).map(|len| self.client.reserve(len));
            budget.available().await;
        }
    }

    /// The session keeps so many bytes for names.
    pub(crate) fn set_names(&self, len: usize) {
        self.update(|kept| kept.names = len);
    }

    /// Counts the removals in a response until the result is dropped. They repeat names that the proxy may have invented.
    pub(crate) fn reserve_for(&self, response: &DeltaResponse) -> Option<Reservation> {
        let len: usize = response.removals.iter().map(|name| name.len() + xds::session::NAME_OVERHEAD).sum();
        (len > FREE_REMOVAL_BYTES).then(|| self.client.reserve(len))
    }

    /// Closes the connection, unless the last response of an ended stream is soon sent. `unsent` exists until then. Otherwise a proxy
    /// could end stream after stream, and leave all their responses here.
    pub(crate) fn close_unless_sent<T: Send + Sync>(&self, unsent: Weak<T>) -> impl Future<Output = ()> + use<T> {
        let client = self.client.clone();
        async move {
            tokio::time::sleep(READ_TIMEOUT).await;
            if unsent.strong_count() > 0 {
                client.close_late();
            }
        }
    }

    fn update(&self, change: impl FnOnce(&mut Kept)) {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut kept);
        let excess = (kept.unfinished + kept.names).saturating_sub(FREE_BYTES);
        if excess != kept.reserved.as_ref().map_or(0, |(len, _)| *len) {
            // The former one goes first, so that both never count together.
            kept.reserved = None;
            kept.reserved = (excess > 0).then(|| (excess, self.client.reserve(excess)));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use limits::{Gate, GateLimits, Requester};
    use xds::ResourceType;
    use xds::session::Nonce;

    use super::*;

    const MIB: usize = 1 << 20;

    fn removal(len: usize) -> DeltaResponse {
        let removals = vec!["x".repeat(len).into()];
        DeltaResponse { ty: ResourceType::Endpoint, nonce: Nonce(1), revision: 1, upserts: Vec::new(), removals }
    }

    #[tokio::test]
    async fn admitted_streams_that_keep_much_share_one_pool() {
        type Use = fn(&StreamMemory) -> Option<Reservation>;
        let acks: Use = |memory| {
            for _ in 0..1000 {
                memory.read(3 * MIB);
                memory.decoded();
            }
            memory.set_names(MIB);
            memory.reserve_for(&removal(100_000))
        };
        let request: Use = |memory| {
            memory.read(7 * MIB);
            None
        };
        let names: Use = |memory| {
            memory.set_names(7 * MIB);
            None
        };
        let response: Use = |memory| memory.reserve_for(&removal(5 * MIB));
        for (case, uses, open) in
            [("ACKs", acks, 20), ("request", request, 2), ("names", names, 2), ("response", response, 2)]
        {
            let gate = Gate::new("test", GateLimits { user_bytes: 12 * MIB, ..GateLimits::default() });
            let streams: Vec<_> = (0..20)
                .map(|host| {
                    let connection = gate.admit((), [10, 0, 0, host].into()).unwrap();
                    connection.client().identify(Requester::User(host.to_string().into()));
                    let memory = StreamMemory::new(connection.client().clone());
                    (connection.client().authenticated_stream(Budget::default()), uses(&memory), memory, connection)
                })
                .collect();
            let is_open = |memory: &StreamMemory| memory.client.clone().closed().now_or_never().is_none();
            assert_eq!(streams.iter().filter(|(_, _, memory, _)| is_open(memory)).count(), open, "{case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_decoded_request_counts_while_it_waits() {
        for (names, is_closed) in [(5000, false), (100_000, true)] {
            let gate = Gate::new("test", GateLimits { user_bytes: 4 * MIB, ..GateLimits::default() });
            let (connection, budget) = (gate.admit((), [10, 0, 0, 1].into()).unwrap(), Budget::default());
            let client = connection.client();
            client.identify(Requester::User("web".into()));
            let _stream = client.authenticated_stream(budget.clone());
            budget.charge(Duration::from_secs(60));
            let (request, memory) =
                (prost::Message::decode(&[42, 0].repeat(names)[..]).unwrap(), StreamMemory::new(client.clone()));
            tokio::join!(memory.wait_with(&request, &budget), memory.wait_with(&request, &budget));
            assert_eq!(client.clone().closed().now_or_never().is_some(), is_closed);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_keeps_no_responses_of_ended_streams() {
        for is_read in [true, false] {
            let (client, unsent) = (Client::default(), Arc::new(()));
            let closing = StreamMemory::new(client.clone()).close_unless_sent(Arc::downgrade(&unsent));
            let _unsent = Some(unsent).filter(|_| !is_read);
            closing.await;
            assert_eq!(client.closed().now_or_never().is_none(), is_read);
        }
    }
}
