//! Asks a zone through whichever replica of the global control plane it is connected to.

use std::sync::LazyLock;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use limits::SharesByKey;
use model::kinds::zone_insight::ZoneInsight;
use serde::de::DeserializeOwned;
use store::State;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::envoy_admin::direct_admin::answer::Memory;
use crate::replicas::replica_question::ReplicaQuestion;
use crate::settings::ApiState;
use crate::zones::list_memory::{self, ListMemory, ask_here};
use crate::zones::zone_question::{ZoneQuestion, ZoneReply};

/// For pages and configurations. A zone has the share of one proxy.
static MEMORY: LazyLock<Memory> = LazyLock::new(Memory::default);

/// Why a zone did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoAnswer {
    /// It is not connected to the global control plane.
    #[error("{0}")]
    Offline(String),
    /// What the zone says.
    #[error("{0}")]
    Refused(String),
}

/// Asks a zone for a list. `None` if the question is about a revision that has nothing for the zone.
pub(crate) async fn ask<T: DeserializeOwned>(
    api: &ApiState,
    zone: &str,
    question: ZoneQuestion,
    patience: Duration,
) -> Result<Option<(T, ListMemory)>, NoAnswer> {
    let list = ask_wherever_it_is(api, zone, question, patience).await?;
    list.map(|list| list_memory::parse(zone, &list).map_err(NoAnswer::Refused)).transpose()
}

/// Asks a zone for a page or a configuration. Its memory counts until the permits are dropped.
pub(crate) async fn ask_for_page(
    api: &ApiState,
    zone: &str,
    question: ZoneQuestion,
    patience: Duration,
) -> Result<(String, Vec<OwnedSemaphorePermit>), NoAnswer> {
    let page = ask_wherever_it_is(api, zone, question, patience).await?.unwrap_or_default();
    let mut permits = Vec::new();
    MEMORY.of(&ZoneInsight::key(zone)).cover(page.len(), &mut permits).map_err(NoAnswer::Refused)?;
    Ok((page, permits))
}

async fn ask_wherever_it_is(
    api: &ApiState,
    zone: &str,
    question: ZoneQuestion,
    patience: Duration,
) -> Result<Option<String>, NoAnswer> {
    let late = || ZoneReply::Refused(format!("no answer within {patience:?}"));
    let here = match &api.zones {
        Some(zones) => timeout(patience, ask_here(&**zones, zone, question.clone())).await.unwrap_or_else(|_| late()),
        None => ZoneReply::NotConnected,
    };
    if let Some(answer) = outcome(here) {
        return answer;
    }
    let turn = timeout(patience, turn_to_forward(zone, question.is_page().into())).await;
    let _turn = turn.map_err(|_| NoAnswer::Refused("too many pages are asked for at the same time".to_owned()))?;
    let forwarded = ReplicaQuestion::Zone { zone: zone.to_owned(), question };
    let mut replies: FuturesUnordered<_> = forwarded.ask::<ZoneReply>(api, patience).into_iter().collect();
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

/// Both replicas hold several copies of a page that is forwarded. A zone that does not answer keeps its turns, so it gets only one.
async fn turn_to_forward(zone: &str, pages: u32) -> impl Sized + use<> {
    static ALL: Semaphore = Semaphore::const_new(4);
    static BY_ZONE: SharesByKey<String, 1> = SharesByKey::new();
    (BY_ZONE.of(&zone.to_owned()).acquire_many_owned(pages).await, ALL.acquire_many(pages).await)
}

/// What a reply means; `None` if the zone is not connected there.
fn outcome(reply: ZoneReply) -> Option<Result<Option<String>, NoAnswer>> {
    match reply {
        ZoneReply::Answer(answer) => Some(Ok(Some(answer))),
        ZoneReply::Unconcerned => Some(Ok(None)),
        ZoneReply::Refused(why) => Some(Err(NoAnswer::Refused(why))),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_zone_keeps_no_pages_of_another_back() {
        let mut waiting: Vec<_> = (0..8).map(|_| Box::pin(turn_to_forward("silent", 1))).collect();
        let turns: Vec<_> = waiting.iter_mut().filter_map(futures::FutureExt::now_or_never).collect();
        assert_eq!(turns.len(), 1);
        timeout(Duration::from_secs(60), turn_to_forward("west", 1)).await.unwrap();
    }
}
