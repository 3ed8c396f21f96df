//! `GET /_search`, over all meshes. It never looks at secrets, which have no identifier.

use std::time::Duration;

use answers::search::{SearchHit, SearchTerms};
use model::registry;
use schemars::JsonSchema;
use serde::Serialize;

use super::in_zone::{HITS_MAX, keep_best, search};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::response::silent::Silent;
use crate::zones::propagation::zones;
use crate::zones::zone_query::{ZoneQuery, ask_each};

/// Enough for a line of a log in JSON. A longer text is refused.
const TEXT_BYTES_MAX: usize = 4096;

/// Somebody is typing. After this time a zone is listed as unknown.
const ZONE_TIMEOUT: Duration = Duration::from_secs(2);

/// What a text refers to.
#[derive(Serialize, JsonSchema)]
pub(super) struct SearchResults {
    /// The best first, and at most 20 for each term.
    items: Vec<SearchHit>,
    /// Whether hits or terms were left out.
    more: bool,
    /// Zones whose virtual addresses, hostnames and identities were not searched.
    unknown: Vec<Silent>,
}

pub(super) async fn answer(call: Call) -> Answer {
    let (api, text) = (&call.api, call.query.get("q").unwrap_or_default());
    if text.len() > TEXT_BYTES_MAX {
        return Err(Problem::bad_request(format!(
            "q: expected at most {TEXT_BYTES_MAX} bytes; search for one line at a time"
        )));
    }
    let (terms, state) = (SearchTerms::parse(text), call.state().await?);
    let zones = if api.zones.is_some() && terms.depends_on_zone() { zones(&state) } else { Vec::new() };
    let query = ZoneQuery::Search(text.to_owned());
    let (of_zones, unknown) = ask_each::<Vec<SearchHit>>(api, zones, &query, ZONE_TIMEOUT).await;
    let mut hits = search(api, text, &|it| it.key.name.to_string());
    hits.extend(of_zones.into_values().flatten());
    hits.retain(|hit| {
        let kind = hit.resource.as_ref().and_then(|it| registry::by_name(&it.kind));
        kind.is_some_and(|kind| call.may_access(kind).is_ok())
    });
    let more = keep_best(&mut hits, HITS_MAX) || terms.is_shortened;
    Ok(json::response(&SearchResults { items: [terms.explained, hits].concat(), more, unknown }))
}
