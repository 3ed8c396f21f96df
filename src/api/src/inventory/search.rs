//! `GET /_search`, over all meshes. It never looks at secrets, which have no identifier.

use analysis::search::SearchTerms;
use api_types::SearchResults;
use diagnostics::{HITS_MAX, SearchQuestion, keep_best};
use model::{Key, registry};
use status::Gathered;

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

/// Enough for a line of a log in JSON. A longer text is refused.
const TEXT_BYTES_MAX: usize = 4096;

pub(super) async fn answer(call: Call) -> Answer {
    let api = &call.api;
    let text = call.query.get("q").unwrap_or_default();
    if text.len() > TEXT_BYTES_MAX {
        return Err(Problem::bad_request(format!(
            "q: expected at most {TEXT_BYTES_MAX} bytes; search for one line at a time"
        )));
    }
    let terms = SearchTerms::parse(text);
    let state = call.state().await?;
    let zones = if terms.depends_on_zone() { api.status.peers.zone_names(&state) } else { Vec::new() };
    let Gathered { answers, unreachable: unknown } =
        api.status.peers.ask_zones(zones, &SearchQuestion(text.to_owned())).await;
    let mut hits =
        api.inspector.resources.search(text, &|it| call.permissions.may_read(it).then(|| it.key.name.to_string()));
    hits.extend(answers.into_values().flatten().filter(|hit| {
        let key = hit.resource.as_ref().and_then(|it| Some(Key::new(registry::by_name(&it.kind)?, &it.mesh, &it.name)));
        key.is_some_and(|key| call.check_read(&key).is_ok())
    }));
    let more = keep_best(&mut hits, HITS_MAX) || terms.is_shortened;
    Ok(json::response(&SearchResults { items: [terms.explained, hits].concat(), more, unknown }))
}
