//! Questions that a zone answers from its resources. They travel as JSON, so a new one needs no change of the protocol.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use history::HistoryFilter;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::ask_zone::{self, NoAnswer};
use super::zone_answers::NameAtGlobal;
use super::zone_question::ZoneQuestion;
use crate::explain::in_zone::{self, ExplainQuestion};
use crate::inventory::in_zone::{NeighborQuestion, search};
use crate::preview::effects;
use crate::request::question_timeout::with_timeout;
use crate::response::silent::Silent;
use crate::settings::ApiState;
use crate::traffic::in_zone::{self as traffic, TrafficQuestion};

/// A zone may have to generate the configuration of all its proxies. After this time it counts as silent.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// A query is one message, and one that is too long would close the connection of the zone. A longer query is not sent.
const QUERY_BYTES_MAX: usize = 8 << 20;

/// A question to a zone. The global control plane has checked the permissions of the user.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ZoneQuery {
    /// Its part of an explanation.
    Explain { mesh: String, question: ExplainQuestion },
    /// Its part of the neighbors of a service.
    Neighbors(NeighborQuestion),
    /// What this text refers to among its resources.
    Search(String),
    /// The live traffic of its proxies.
    Traffic(TrafficQuestion),
    /// Whether its permissions allow these calls.
    RefusedCalls { mesh: String, calls: Vec<answers::traffic::RefusedCall> },
    /// The writes that users made there.
    History(HistoryFilter),
    /// One of these writes.
    Change { revision: u64 },
    /// What these changes would do to its proxies.
    Preview(zones::link::ProposedCopies),
}

/// Asks a zone, through whichever replica it is connected to.
pub(crate) async fn ask<T: DeserializeOwned>(api: &ApiState, zone: &str, query: &ZoneQuery) -> Result<T, Silent> {
    let answer = async {
        let json = serde_json::to_string(query).map_err(|error| NoAnswer::Refused(error.to_string()))?;
        if json.len() > QUERY_BYTES_MAX {
            return Err(NoAnswer::Refused(format!(
                "the request has over {QUERY_BYTES_MAX} bytes: send fewer resources"
            )));
        }
        let answer = ask_zone::ask(api, zone, ZoneQuestion::Query(json), TIMEOUT).await?;
        answer.ok_or_else(|| NoAnswer::Refused("its answer is empty".to_owned()))
    };
    answer.await.map_err(|why| why.of_zone(zone))
}

/// Asks zones at the same time. Returns the answers by zone, and who gave none within `timeout`.
pub(crate) async fn ask_each<T: DeserializeOwned>(
    api: &ApiState,
    zones: Vec<String>,
    query: &ZoneQuery,
    timeout: Duration,
) -> (BTreeMap<String, T>, Vec<Silent>) {
    let asked = futures::future::join_all(zones.iter().map(|zone| ask::<T>(api, zone, query)));
    let (results, mut silent) = (with_timeout(Some(timeout), asked).await, Vec::new());
    let answers = zones.into_iter().zip(results);
    let answers = answers.filter_map(|(zone, it)| Some((zone, it.map_err(|why| silent.push(why)).ok()?))).collect();
    (answers, silent)
}

/// Answers a query of the global control plane, as JSON. Poll it on a blocking thread.
///
/// # Errors
/// The reason, for the user who asked.
pub async fn answer(api: &Arc<ApiState>, query: &str, name_at_global: &NameAtGlobal) -> Result<Vec<u8>, String> {
    let query = serde_json::from_str(query).map_err(|_| "this zone does not know the question: upgrade it")?;
    let answer = match query {
        ZoneQuery::Explain { mesh, question } => serde_json::to_vec(&in_zone::answer(api, &mesh, &question).await),
        ZoneQuery::Neighbors(question) => question.answer(api),
        ZoneQuery::Search(text) => serde_json::to_vec(&search(api, &text, name_at_global)),
        ZoneQuery::Traffic(question) => serde_json::to_vec(&traffic::for_global(api, &question, name_at_global).await),
        ZoneQuery::RefusedCalls { mesh, calls } => serde_json::to_vec(&traffic::are_allowed(api, &mesh, &calls)),
        ZoneQuery::History(filter) => serde_json::to_vec(&api.history.page(&api.store.snapshot(), &filter)),
        ZoneQuery::Change { revision } => {
            serde_json::to_vec(&api.history.change(&api.store.snapshot(), revision))
        }
        ZoneQuery::Preview(copies) => {
            serde_json::to_vec(&effects::of_copies(api, copies, name_at_global).map_err(|error| error.to_string())?)
        }
    };
    answer.map_err(|error| error.to_string())
}
