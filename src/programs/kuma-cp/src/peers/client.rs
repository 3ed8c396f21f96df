//! Asks the replicas in the catalog.

use std::sync::Arc;
use std::time::Duration;

use api::ReplicaPeers;
use api::replica_admin::ReplicaReply;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::Value;
use store::Store;
use tokio::sync::watch;

use super::catalog;

/// The only path of a replica's server.
pub(super) const PATH: &str = "/question";

/// Whether this replica is in the catalog.
#[derive(Clone, Debug, Default)]
pub(super) struct Membership {
    /// Its own address.
    pub(super) address: String,
    /// `None` unless its last heartbeat was stored.
    pub(super) client: Option<reqwest::Client>,
}

/// The other replicas in the catalog.
pub(super) struct CatalogPeers {
    pub(super) store: Arc<dyn Store>,
    pub(super) membership: watch::Receiver<Membership>,
}

impl ReplicaPeers for CatalogPeers {
    fn ask(&self, question: &Value, timeout: Duration) -> Vec<BoxFuture<'static, ReplicaReply<Value>>> {
        let reply = |address: String, answer| ReplicaReply { id: catalog::id(&address), address, answer };
        let Membership { address: own, client } = self.membership.borrow().clone();
        let Some(client) = client else {
            // Its resources and its catalog may be out of date.
            let why = "it cannot register in the store; its log says why".to_owned();
            return vec![std::future::ready(reply(own, Err(why))).boxed()];
        };
        let state = self.store.snapshot();
        let others = catalog::entries(&state).map(|(entry, _)| entry.address).filter(|address| *address != own);
        let ask = |address: String| {
            let request = client.post(format!("https://{address}{PATH}")).timeout(timeout).json(question);
            send(request)
                .map(move |answer| reply(address, answer.map_err(|error| error.root_cause().to_string())))
                .boxed()
        };
        others.map(ask).collect()
    }

    fn count(&self) -> usize {
        catalog::entries(&self.store.snapshot()).count().max(1)
    }
}

async fn send(request: reqwest::RequestBuilder) -> anyhow::Result<Value> {
    const ANSWER_LEN_MAX: usize = 64 << 20;
    let (mut response, mut body) = (request.send().await?.error_for_status()?, Vec::new());
    while let Some(chunk) = response.chunk().await? {
        anyhow::ensure!(body.len() + chunk.len() <= ANSWER_LEN_MAX, "its answer is too long");
        body.extend_from_slice(&chunk);
    }
    Ok(serde_json::from_slice(&body)?)
}

/// Whether a replica still runs at this address.
pub(super) async fn is_running(client: &reqwest::Client, address: &str) -> bool {
    const TIMEOUT: Duration = Duration::from_secs(2);
    client.head(format!("https://{address}{PATH}")).timeout(TIMEOUT).send().await.is_ok()
}
