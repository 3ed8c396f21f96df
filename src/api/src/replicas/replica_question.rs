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
use crate::zones::response_size::ask_here;
use crate::zones::zone_question::{ZoneQuestion, ZoneReply};

/// A question to the other replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum ReplicaQuestion {
    Named(NamedQuestion),
    /// Which of its proxies run a revision. It has no name, because older versions know no other question.
    Propagation(PropagationQuery),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum NamedQuestion {
    /// What could not be applied to its proxies, and what their Envoys rejected.
    Faults,
    /// A question to a zone, in case that it is connected there.
    Zone { zone: String, question: ZoneQuestion },
    /// How the zones do that are connected there.
    Zones,
}

impl ReplicaQuestion {
    /// Asks the other replicas, each with the timeout `patience`. The answers arrive independently.
    pub(crate) fn ask<A: DeserializeOwned + 'static>(
        &self,
        api: &ApiState,
        patience: Duration,
    ) -> Vec<BoxFuture<'static, ReplicaReply<A>>> {
        let Some(group) = &api.group else { return Vec::new() };
        let question = serde_json::to_value(self).unwrap_or_else(|error| {
            tracing::error!(%error, "could not write a question to the other replicas");
            Value::Null
        });
        group.ask(&question, patience).into_iter().map(|reply| reply.map(read).boxed()).collect()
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
            serde_json::to_value(asked.answer(&**running, &*api.store).await)
        }
        (ReplicaQuestion::Named(NamedQuestion::Faults), Some(running), _) => serde_json::to_value(running.faults()),
        (ReplicaQuestion::Named(NamedQuestion::Zone { zone, question }), _, Some(zones)) => {
            serde_json::to_value(ask_here(&**zones, &zone, question).await)
        }
        (ReplicaQuestion::Named(NamedQuestion::Zone { .. }), _, None) => serde_json::to_value(ZoneReply::NotConnected),
        (ReplicaQuestion::Named(NamedQuestion::Zones), _, Some(zones)) => serde_json::to_value(zones.vitals()),
        // It serves no proxies, or has no zones.
        (_, None, _) | (_, _, None) => Ok(Value::Null),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn older_versions_understand_the_question_for_a_revision() {
        let asked = PropagationQuery { revision: Some(7), newest: 9, wait_ms: 5 };
        let message = serde_json::to_value(ReplicaQuestion::Propagation(asked)).unwrap();
        assert_eq!(message, json!({"revision": 7, "newest": 9, "waitMs": 5}));
        assert_eq!(ReplicaQuestion::deserialize(&message).unwrap(), ReplicaQuestion::Propagation(asked));
    }

    #[test]
    fn questions_are_read_as_they_are_written() {
        let question = ZoneQuestion::Propagation { revision: 7, newest: false, wait_ms: 5 };
        for question in
            [NamedQuestion::Faults, NamedQuestion::Zones, NamedQuestion::Zone { zone: "east".to_owned(), question }]
        {
            let question = ReplicaQuestion::Named(question);
            let message = serde_json::to_value(&question).unwrap();
            assert_eq!(ReplicaQuestion::deserialize(&message).unwrap(), question, "{message}");
        }
    }
}
