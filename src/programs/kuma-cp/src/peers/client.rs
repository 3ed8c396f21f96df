//! Asks the replicas in the catalog.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::Value;
use status::{NoAnswer, PeerReplica, ReplicaPeers, ReplicaReply};
use store::{Change, Store};
use tokio::sync::watch;
use zones::global::{GlobalInstances, LiveInstances};

use super::catalog;

/// The only path of a replica's server.
pub(super) const PATH: &str = "/question";

/// The question that a replica answers with its instance id.
pub(super) const INSTANCE: &str = "instance";
/// A replica that needs longer for an answer without work counts as unreachable.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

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
    pub(super) instance_id: String,
    pub(super) store: Arc<dyn Store>,
    pub(super) membership: watch::Receiver<Membership>,
}

impl ReplicaPeers for CatalogPeers {
    fn ask(&self, question: &Value, timeout: Duration) -> Vec<BoxFuture<'static, ReplicaReply<Value>>> {
        let reply = |address: String, answer| ReplicaReply { id: catalog::id(&address), address, answer };
        let Membership { address: own, client } = self.membership.borrow().clone();
        let Some(client) = client else {
            // Its resources and its catalog may be out of date.
            let why = "the replica cannot register in the store; see its log".to_owned();
            return vec![std::future::ready(reply(own, Err(NoAnswer::Offline(why)))).boxed()];
        };
        let state = self.store.snapshot();
        let others = catalog::entries(&state).map(|(entry, _)| entry.address).filter(|address| *address != own);
        let ask = |address: String| {
            let request = client.post(format!("https://{address}{PATH}")).timeout(timeout).json(question);
            send(request)
                .map(move |answer| {
                    reply(address, answer.map_err(|error| NoAnswer::Offline(error.root_cause().to_string())))
                })
                .boxed()
        };
        others.map(ask).collect()
    }

    fn members(&self) -> Vec<PeerReplica> {
        let own = self.membership.borrow().address.clone();
        let member = |address: String| PeerReplica { id: catalog::id(&address), is_own: address == own, address };
        catalog::entries(&self.store.snapshot()).map(|(entry, _)| member(entry.address)).collect()
    }

    fn changes_members(&self, change: &Change) -> bool {
        catalog::changes_members(change)
    }
}

impl GlobalInstances for CatalogPeers {
    fn live(&self) -> BoxFuture<'_, LiveInstances> {
        async {
            // A replica that has just started cannot ask yet.
            let mut membership = self.membership.clone();
            tokio::time::timeout(PROBE_TIMEOUT, membership.wait_for(|own| own.client.is_some()).map(drop)).await.ok();
            let mut live = LiveInstances { ids: [self.instance_id.clone()].into(), is_complete: true };
            for reply in futures::future::join_all(self.ask(&INSTANCE.into(), PROBE_TIMEOUT)).await {
                match reply.answer {
                    Ok(Value::String(id)) => live.ids.extend([id]),
                    Ok(_) | Err(_) => live.is_complete = false,
                }
            }
            live
        }
        .boxed()
    }
}

async fn send(request: reqwest::RequestBuilder) -> anyhow::Result<Value> {
    const ANSWER_LEN_MAX: usize = 64 << 20;
    let mut response = request.send().await?.error_for_status()?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        anyhow::ensure!(body.len() + chunk.len() <= ANSWER_LEN_MAX, "the response of the replica is too large");
        body.extend_from_slice(&chunk);
    }
    Ok(serde_json::from_slice(&body)?)
}

/// Whether a replica still runs at this address.
pub(super) async fn is_running(client: &reqwest::Client, address: &str) -> bool {
    client.head(format!("https://{address}{PATH}")).timeout(PROBE_TIMEOUT).send().await.is_ok()
}
