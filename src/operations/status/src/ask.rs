//! Asks the other replicas, and zones through whichever replica they are connected to.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use model::kinds::zone_insight::ZoneInsight;
use model::registry::ZONE;
use serde::{Deserialize, Serialize};
use store::{State, Store};

use crate::questions::peers::{ReplicaAddress, ReplicaPeers, ReplicaReply, ZoneConnections};
use crate::questions::question::{Gathered, NoAnswer, Question};
use crate::questions::timeout;
use crate::questions::wire::{self, ZoneReply, ZoneRequest};

/// Why the answer of a zone lacks the other zones.
pub const ONLY_GLOBAL: &str = "only the global control plane can ask other zones; use it for the whole answer";

/// Asks a replica to pass a request on to a zone, if that is connected there.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ForwardToZone {
    pub(crate) zone: String,
    pub(crate) question: ZoneRequest,
    /// The timeout of the forwarded question.
    #[serde(skip)]
    timeout: Duration,
}

impl Question for ForwardToZone {
    type Answer = ZoneReply;
    const NAME: &'static str = "zone";
    const TIMEOUT: Duration = Duration::ZERO;

    fn wait(&self) -> Duration {
        self.timeout
    }
}

/// Sends questions to the other replicas and to zones.
#[derive(Clone)]
pub struct PeerClient {
    pub(crate) store: Arc<dyn Store>,
    /// The other replicas of this control plane; `None` if the store cannot be shared.
    pub replicas: Option<Arc<dyn ReplicaPeers>>,
    /// The zones that are connected to this replica; `None` if this is not a global control plane.
    pub zones: Option<Arc<dyn ZoneConnections>>,
}

impl PeerClient {
    /// Asks all other replicas at the same time.
    pub async fn ask_replicas<Q: Question>(&self, question: &Q) -> Gathered<Q::Answer, ReplicaAddress> {
        let mut gathered = Gathered::default();
        for ReplicaReply { id, address, answer } in join_all(self.send_to_replicas(question)).await {
            match answer {
                Ok(answer) => drop(gathered.answers.insert((id, address), answer)),
                Err(why) => gathered.unreachable.push(why.for_replica(id, address)),
            }
        }
        gathered
    }

    /// The replies of the other replicas, for a caller that may not need all of them.
    pub(crate) fn send_to_replicas<Q: Question>(
        &self,
        question: &Q,
    ) -> Vec<BoxFuture<'static, ReplicaReply<Q::Answer>>> {
        let Some(peers) = &self.replicas else { return Vec::new() };
        let message = wire::encode(question).and_then(|message| serde_json::from_str(&message));
        // The replicas do not understand `null`, so they are listed as unreachable.
        let message =
            message.inspect_err(|error| tracing::error!(%error, "could not encode a question")).unwrap_or_default();
        let read = |ReplicaReply { id, address, answer }| ReplicaReply {
            id,
            address,
            answer: answer.and_then(wire::read_replica_reply),
        };
        peers.ask(&message, time_limit(question)).into_iter().map(|reply| reply.map(read).boxed()).collect()
    }

    /// The names of all zones, connected or not. Only a global control plane has any.
    pub fn zone_names(&self, state: &State) -> Vec<String> {
        state.list_kind(ZONE).filter(|_| self.zones.is_some()).map(|zone| zone.key.name.to_string()).collect()
    }

    /// Asks these zones at the same time.
    pub async fn ask_zones<Q: Question>(&self, zones: Vec<String>, question: &Q) -> Gathered<Q::Answer> {
        let results = join_all(zones.iter().map(|zone| self.ask_zone(zone, question))).await;
        let mut gathered = Gathered::default();
        for (zone, result) in zones.into_iter().zip(results) {
            match result {
                Ok(answer) => drop(gathered.answers.insert(zone, answer)),
                Err(why) => gathered.unreachable.push(why.for_zone(&zone)),
            }
        }
        gathered
    }

    /// Asks one zone.
    ///
    /// # Errors
    /// If the zone does not answer.
    pub async fn ask_zone<Q: Question>(&self, zone: &str, question: &Q) -> Result<Q::Answer, NoAnswer> {
        let request = ZoneRequest::encode(question)?;
        let timeout = time_limit(question);
        let is_page = request.is_for_page();
        if let Some(zones) = &self.zones {
            let reply = tokio::time::timeout(timeout, request.clone().send(&**zones, zone)).await;
            let reply = reply.map_err(|_| NoAnswer::Failed(format!("no answer within {timeout:?}")))?;
            if let Some(answer) = reply.read(is_page) {
                return answer;
            }
        }
        let forwarded = ForwardToZone { zone: zone.to_owned(), question: request, timeout };
        let mut replies: FuturesUnordered<_> = self.send_to_replicas(&forwarded).into_iter().collect();
        let mut failures = String::new();
        while let Some(ReplicaReply { id, address, answer }) = replies.next().await {
            match answer.map(|reply| reply.read(is_page)) {
                Ok(Some(answer)) => return answer,
                Ok(None) => {}
                Err(why) => failures += &format!("; replica {id} at {address} does not answer: {why}"),
            }
        }
        Err(NoAnswer::Offline(describe_absence(&self.store.snapshot(), zone) + &failures))
    }
}

fn time_limit<Q: Question>(question: &Q) -> Duration {
    timeout::shorten(Q::TIMEOUT.saturating_add(question.wait()))
}

/// Since when a zone has not been connected.
fn describe_absence(state: &State, zone: &str) -> String {
    let insight: Option<&ZoneInsight> = state.spec(&ZoneInsight::key(zone));
    match insight.and_then(ZoneInsight::last_subscription) {
        None => "it has never been connected".to_owned(),
        Some(last) => match last.disconnect_time {
            // Nobody needs fractions of a second.
            Some(time) => format!("it has not been connected since {time:.0}", time = time.0),
            None => "it is not connected".to_owned(),
        },
    }
}
