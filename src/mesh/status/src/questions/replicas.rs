//! What the replicas of one control plane ask each other.

use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::replicas::propagation_query::PropagationQuery;
use crate::replicas::replica_admin::ReplicaReply;
use crate::response::silent::not_understood;
use crate::settings::ApiState;
use crate::status::list::UnappliedList;
use crate::zones::response_size::ask_here;
use crate::zones::zone_question::{ZoneQuestion, ZoneReply};

/// A question to the other replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ReplicaQuestion {
    /// Which of its proxies run a revision.
    Propagation(PropagationQuery),
    /// What is not in effect there.
    Unapplied,
    /// A question to a zone, in case that it is connected there.
    Zone { zone: String, question: ZoneQuestion },
    /// How the zones do that are connected there.
    Zones,
}

impl ReplicaQuestion {
    /// Asks the other replicas, each with the timeout `timeout`. The answers arrive independently.
    pub(crate) fn ask<A: DeserializeOwned + 'static>(
        &self,
        api: &ApiState,
        timeout: Duration,
    ) -> Vec<BoxFuture<'static, ReplicaReply<A>>> {
        let Some(peers) = &api.peers else { return Vec::new() };
        let question = serde_json::to_value(self).unwrap_or_else(|error| {
            tracing::error!(%error, "could not write a question to the other replicas");
            Value::Null
        });
        let timeout = crate::request::question_timeout::shortened(timeout);
        peers.ask(&question, timeout).into_iter().map(|reply| reply.map(read).boxed()).collect()
    }
}

fn read<A: DeserializeOwned>(reply: ReplicaReply<Value>) -> ReplicaReply<A> {
    let ReplicaReply { id, address, answer } = reply;
    let answer = answer.and_then(|answer| serde_json::from_value(answer).map_err(not_understood));
    ReplicaReply { id, address, answer }
}

/// Answers a message of another replica. The answer is `null` if there is none.
pub async fn answer_replica(api: &ApiState, message: &Value) -> Value {
    let answered = match ReplicaQuestion::deserialize(message) {
        Ok(question) => answer(api, question).await,
        Err(error) => Err(error),
    };
    answered.unwrap_or_else(|error| {
        tracing::warn!(%error, "could not answer a message of another replica");
        Value::Null
    })
}

async fn answer(api: &ApiState, question: ReplicaQuestion) -> Result<Value, serde_json::Error> {
    match (question, &api.running, &api.zones) {
        (ReplicaQuestion::Propagation(asked), Some(running), _) => {
            serde_json::to_value(asked.answer(api, &**running).await)
        }
        (ReplicaQuestion::Unapplied, _, _) => serde_json::to_value(UnappliedList::of_this_replica(api)),
        (ReplicaQuestion::Zone { zone, question }, _, Some(zones)) => {
            serde_json::to_value(ask_here(&**zones, &zone, question).await)
        }
        (ReplicaQuestion::Zone { .. }, _, None) => serde_json::to_value(ZoneReply::NotConnected),
        (ReplicaQuestion::Zones, _, Some(zones)) => serde_json::to_value(zones.vitals()),
        // It serves no proxies, or has no zones.
        (_, None, _) | (_, _, None) => Ok(Value::Null),
    }
}
