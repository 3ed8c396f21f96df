//! Asks a zone through whichever replica of the global control plane it is connected to.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use model::kinds::zone_insight::ZoneInsight;
use serde::de::DeserializeOwned;
use store::State;
use tokio::time::timeout;

use crate::replicas::replica_question::ReplicaQuestion;
use crate::response::silent::Silent;
use crate::settings::ApiState;
use crate::zones::response_size::{ask_here, parse};
use crate::zones::zone_question::{ZoneQuestion, ZoneReply};

/// Why a zone did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoAnswer {
    /// It is not connected to the global control plane.
    #[error("{0}")]
    Offline(String),
    /// What the zone says.
    #[error("{0}")]
    Refused(String),
    /// It is connected, but runs Kuma, whose protocol does not have the question.
    #[error("{0}")]
    Unsupported(String),
}

impl NoAnswer {
    /// The same as responses list it.
    pub(crate) fn of_zone(&self, zone: &str) -> Silent {
        Silent::Zone { zone: zone.to_owned(), why: self.to_string(), unsupported: matches!(self, Self::Unsupported(_)) }
    }
}

/// Asks a zone for a list. `None` if the question is about a revision that has nothing for the zone.
pub(crate) async fn ask<T: DeserializeOwned>(
    api: &ApiState,
    zone: &str,
    question: ZoneQuestion,
    time_limit: Duration,
) -> Result<Option<T>, NoAnswer> {
    let list = ask_wherever_it_is(api, zone, question, time_limit).await?;
    list.map(|list| parse(&list).map_err(NoAnswer::Refused)).transpose()
}

/// Asks a zone for a page or a configuration.
pub(crate) async fn ask_for_page(
    api: &ApiState,
    zone: &str,
    question: ZoneQuestion,
    time_limit: Duration,
) -> Result<String, NoAnswer> {
    Ok(ask_wherever_it_is(api, zone, question, time_limit).await?.unwrap_or_default())
}

async fn ask_wherever_it_is(
    api: &ApiState,
    zone: &str,
    question: ZoneQuestion,
    time_limit: Duration,
) -> Result<Option<String>, NoAnswer> {
    let time_limit = crate::request::question_timeout::shortened(time_limit);
    let late = || ZoneReply::Refused(format!("no answer within {time_limit:?}"));
    let here = match &api.zones {
        Some(zones) => timeout(time_limit, ask_here(&**zones, zone, question.clone())).await.unwrap_or_else(|_| late()),
        None => ZoneReply::NotConnected,
    };
    if let Some(answer) = outcome(here) {
        return answer;
    }
    let forwarded = ReplicaQuestion::Zone { zone: zone.to_owned(), question };
    let mut replies: FuturesUnordered<_> = forwarded.ask::<ZoneReply>(api, time_limit).into_iter().collect();
    let mut silent = Vec::new();
    while let Some(reply) = replies.next().await {
        match reply.answer {
            Ok(reply) => {
                if let Some(answer) = outcome(reply) {
                    return answer;
                }
            }
            Err(why) => silent.push(format!("replica {} at {} does not answer: {why}", reply.id, reply.address)),
        }
    }
    let mut why = absence(&api.store.snapshot(), zone);
    if !silent.is_empty() {
        why = format!("{why}; {}", silent.join("; "));
    }
    Err(NoAnswer::Offline(why))
}

/// What a reply means; `None` if the zone is not connected there.
fn outcome(reply: ZoneReply) -> Option<Result<Option<String>, NoAnswer>> {
    match reply {
        ZoneReply::Answer(answer) => Some(Ok(Some(answer))),
        ZoneReply::Unconcerned => Some(Ok(None)),
        ZoneReply::Refused(why) => Some(Err(NoAnswer::Refused(why))),
        ZoneReply::Unsupported(why) => Some(Err(NoAnswer::Unsupported(why))),
        ZoneReply::NotConnected => None,
    }
}

/// Since when a zone has not been connected.
fn absence(state: &State, zone: &str) -> String {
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
