//! A page of items that have a status and a zone.

use std::collections::BTreeSet;

use api_types::{StatusPage, UnreachablePeer};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::request::call::Call;
use crate::request::paging;
use crate::response::errors::Problem;

const TITLE: &str = "Could not retrieve the list";

/// Filters, sorts and counts rows of status, zone and source. Only those on the page are rendered.
pub(super) fn status_page<T, S: Copy + Ord + std::fmt::Debug + DeserializeOwned, R>(
    call: &Call,
    mut rows: Vec<(S, &str, R)>,
    unknown: &[UnreachablePeer],
    render: impl Fn(R) -> T,
) -> Result<StatusPage<T>, Problem> {
    let size = paging::size(call, TITLE)?;
    let offset = paging::offset(call, TITLE)?;
    let wanted = call.query.non_empty("status").map(|text| serde_json::from_value::<S>(json!(text))).transpose();
    let wanted = wanted.map_err(|error| Problem::bad_request(format_args!("status: {error}")))?;
    let zones: BTreeSet<_> = rows.iter().map(|(_, zone, _)| *zone).filter(|zone| !zone.is_empty()).collect();
    rows.retain(|(_, zone, _)| call.query.non_empty("zone").is_none_or(|wanted| wanted == *zone));
    rows.sort_by_key(|(status, ..)| *status);
    let counts = rows.chunk_by(|a, b| a.0 == b.0).map(|same| (format!("{:?}", same[0].0), same.len())).collect();
    rows.retain(|(status, ..)| wanted.is_none_or(|wanted| wanted == *status));
    Ok(StatusPage {
        total: rows.len(),
        next: (offset.saturating_add(size) < rows.len()).then(|| paging::next_url(call, offset + size)),
        items: rows.into_iter().skip(offset).take(size).map(|(_, _, row)| render(row)).collect(),
        counts,
        zones: zones.into_iter().map(str::to_owned).collect(),
        unknown: unknown.to_vec(),
    })
}
