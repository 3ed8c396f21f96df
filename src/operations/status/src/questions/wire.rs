//! The forms in which questions and answers travel. The previous release reads them, so they must not change.
//!
//! A question is the message `{"NAME": fields}`, or `"NAME"` if it has no fields. Replicas exchange such messages. For a zone
//! the message becomes a [`ZoneRequest`].

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zones::zone::DispatchError;

use super::peers::ZoneConnections;
use super::question::{NoAnswer, Question};
use super::zone_questions::{AdminPageQuestion, ProxyConfigQuestion, ZoneFaultsQuestion, ZonePropagationQuestion};

/// A query is one message, and one that is too long would close the connection of the zone. A longer query is not sent.
const QUERY_BYTES_MAX: usize = 8 << 20;
/// The maximum size of a zone's answer in JSON.
const LIST_BYTES_MAX: usize = 16 << 20;
/// The same for a parsed answer, an admin page or a configuration.
const RESPONSE_BYTES_MAX: usize = 40 << 20;

/// The questions that have variants of their own in [`ZoneRequest`]. A zone applies other limits to them, and refuses them as
/// queries.
const OWN_VARIANTS: [&str; 4] =
    [AdminPageQuestion::NAME, ProxyConfigQuestion::NAME, ZoneFaultsQuestion::NAME, ZonePropagationQuestion::NAME];

/// A question on its way to a zone. The variants are those of `Request` in `zone_link.proto`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ZoneRequest {
    Admin(AdminPageQuestion),
    Config(ProxyConfigQuestion),
    Faults,
    Propagation(ZonePropagationQuestion),
    /// The message of any other question.
    Query(String),
}

/// The reply to a [`ZoneRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ZoneReply {
    /// JSON, or the text of a page.
    Answer(String),
    /// The revision has nothing for the zone.
    Unconcerned,
    /// The zone is not connected to the replica that was asked.
    NotConnected,
    /// Why the zone does not answer.
    Refused(String),
    /// The zone is connected, but does not know the question.
    Unsupported(String),
}

/// The message that a replica sends instead of an answer. No answer has its tag with a text as the value.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "noAnswer", rename_all = "camelCase")]
pub(crate) enum ReplicaRefusal {
    UnknownQuestion,
    Failed { why: String },
}

impl From<DispatchError> for ReplicaRefusal {
    fn from(error: DispatchError) -> Self {
        match error {
            DispatchError::UnknownQuestion => Self::UnknownQuestion,
            DispatchError::Failed(error) => Self::Failed { why: error.to_string() },
        }
    }
}

pub(crate) fn encode<Q: Question>(question: &Q) -> Result<String, serde_json::Error> {
    let name = Q::NAME;
    let fields = serde_json::to_string(question)?;
    Ok(if fields == "null" { format!(r#""{name}""#) } else { format!(r#"{{"{name}":{fields}}}"#) })
}

/// The name of the question in a message; `None` if it is malformed.
pub(super) fn read_name(message: &str) -> Option<String> {
    match serde_json::from_str::<BTreeMap<String, IgnoredAny>>(message) {
        Ok(object) => object.into_keys().next(),
        Err(_) => serde_json::from_str(message).ok(),
    }
}

/// The question in a message that has its name; `None` if it has other fields.
pub(super) fn decode<Q: Question>(message: &str) -> Option<Q> {
    if message.starts_with('"') {
        return Q::deserialize(Value::Null).ok();
    }
    serde_json::from_str::<BTreeMap<String, Q>>(message).ok()?.remove(Q::NAME)
}

/// The answer in the reply of a replica, or why it gave none.
pub(crate) fn read_replica_reply<A: DeserializeOwned>(reply: Value) -> Result<A, NoAnswer> {
    match reply.get("noAnswer").and_then(|_| ReplicaRefusal::deserialize(&reply).ok()) {
        Some(ReplicaRefusal::UnknownQuestion) => {
            Err(NoAnswer::Unsupported("it does not know the question: upgrade it".to_owned()))
        }
        Some(ReplicaRefusal::Failed { why }) => Err(NoAnswer::Failed(why)),
        None => read_answer(reply),
    }
}

fn read_answer<A: DeserializeOwned>(answer: Value) -> Result<A, NoAnswer> {
    serde_json::from_value(answer).map_err(not_understood)
}

fn not_understood(error: serde_json::Error) -> NoAnswer {
    NoAnswer::Failed(format!("its answer is not understood ({})", server::limits::short_reason(&error)))
}

impl ZoneRequest {
    pub(crate) fn encode<Q: Question>(question: &Q) -> Result<Self, NoAnswer> {
        let failed = |error: serde_json::Error| NoAnswer::Failed(error.to_string());
        let message = encode(question).map_err(failed)?;
        if OWN_VARIANTS.contains(&Q::NAME) {
            serde_json::from_str(&message).map_err(failed)
        } else if message.len() > QUERY_BYTES_MAX {
            Err(NoAnswer::Failed(format!("the request has over {QUERY_BYTES_MAX} bytes: send fewer resources")))
        } else {
            Ok(Self::Query(message))
        }
    }

    /// The message of its question. A query cannot contain one of the other variants, which have stricter limits.
    pub(super) fn into_message(self) -> Option<String> {
        match self {
            Self::Query(message) => {
                read_name(&message).filter(|name| !OWN_VARIANTS.contains(&&**name)).map(|_| message)
            }
            request => serde_json::to_string(&request).ok(),
        }
    }

    /// Whether the answer is text, which is passed on without being parsed.
    pub(crate) fn is_for_page(&self) -> bool {
        matches!(self, Self::Admin(_) | Self::Config(_))
    }

    /// Sends it to a zone that may be connected to this replica, and limits the size of the answer.
    pub(crate) async fn send(self, zones: &dyn ZoneConnections, zone: &str) -> ZoneReply {
        let len_max = if self.is_for_page() { RESPONSE_BYTES_MAX } else { LIST_BYTES_MAX };
        match zones.ask(zone, self).await {
            ZoneReply::Answer(text) if text.len() > len_max => {
                ZoneReply::Refused(format!("its response has too many bytes: the limit is {len_max}"))
            }
            reply => reply,
        }
    }
}

impl ZoneReply {
    /// The answer, or why the zone gave none; `None` if the zone is not connected there.
    pub(crate) fn read<A: DeserializeOwned>(self, is_page: bool) -> Option<Result<A, NoAnswer>> {
        Some(match self {
            Self::NotConnected => return None,
            Self::Answer(page) if is_page => read_answer(Value::String(page)),
            Self::Answer(json) if model::parsed_json_len(json.as_bytes()) > RESPONSE_BYTES_MAX => {
                Err(NoAnswer::Failed("its response has too many fields and items".to_owned()))
            }
            Self::Answer(json) => serde_json::from_str(&json).map_err(not_understood),
            Self::Unconcerned => read_answer(Value::Null),
            Self::Refused(why) => Err(NoAnswer::Failed(why)),
            Self::Unsupported(why) => Err(NoAnswer::Unsupported(why)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AdminRequest;
    use crate::propagation::own::ReplicaPropagationQuestion;
    use crate::reports::stage::ReplicaStageQuestion;

    /// Checks the message, and that it is also the JSON of the request, which replicas forward.
    fn check<Q: Question>(question: &Q, expected: &str) {
        let request = ZoneRequest::encode(question).unwrap();
        assert_eq!(serde_json::to_string(&request).unwrap(), expected);
        assert_eq!(request.into_message().unwrap(), expected);
        assert_eq!(encode(&decode::<Q>(expected).unwrap()).unwrap(), expected);
        assert_eq!(ZoneRequest::Query(expected.to_owned()).into_message(), None);
    }

    #[test]
    fn requests_keep_their_form() {
        let mesh = || "m".to_owned();
        let dataplane = || "d".to_owned();
        let request = AdminRequest::Stats { json: true, used_only: false };
        check(&ZoneFaultsQuestion, r#""faults""#);
        check(
            &AdminPageQuestion { mesh: mesh(), dataplane: dataplane(), request },
            r#"{"admin":{"mesh":"m","dataplane":"d","request":{"stats":{"json":true,"used_only":false}}}}"#,
        );
        check(
            &ProxyConfigQuestion { mesh: mesh(), dataplane: dataplane(), shadow: true, diff: false },
            r#"{"config":{"mesh":"m","dataplane":"d","shadow":true,"diff":false}}"#,
        );
        check(
            &ZonePropagationQuestion { revision: 7, newest: false, wait_ms: 5, filter: None },
            r#"{"propagation":{"revision":7,"newest":false,"wait_ms":5}}"#,
        );
    }

    #[test]
    fn a_replica_says_why_it_gives_no_answer() {
        let to_reply = |error: DispatchError| serde_json::json!(ReplicaRefusal::from(error));
        let unknown = to_reply(DispatchError::UnknownQuestion);
        let failed = to_reply(DispatchError::Failed("no proxies".into()));
        assert!(matches!(read_replica_reply::<Value>(unknown), Err(NoAnswer::Unsupported(_))));
        assert_eq!(read_replica_reply::<Value>(failed.clone()), Err(NoAnswer::Failed("no proxies".to_owned())));
        assert!(matches!(read_replica_reply::<Vec<String>>(Value::Null), Err(NoAnswer::Failed(_))));
        // A replica that lacks refusals reads them as answers.
        assert!(read_answer::<BTreeMap<String, api_types::ZoneVitals>>(failed.clone()).is_err());
        assert!(read_answer::<<ReplicaStageQuestion as Question>::Answer>(failed.clone()).is_err());
        assert!(read_answer::<<ReplicaPropagationQuestion as Question>::Answer>(failed).is_err());
    }

    #[test]
    fn an_answer_that_lacks_a_field_is_no_answer() {
        let read = |json: &str| ZoneReply::Answer(json.to_owned()).read::<api_types::UnappliedList>(false).unwrap();
        assert!(read(r#"{"total":0,"items":[]}"#).is_ok());
        assert!(matches!(read(r#"{"total":0,"faults":[]}"#), Err(NoAnswer::Failed(_))));
    }
}
