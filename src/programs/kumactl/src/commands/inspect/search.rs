//! `kumactl search`.

use anyhow::Result;
use api_types::{SearchResults, SearchedResource};

use crate::cli::Format;
use crate::client::{Client, escaped};
use crate::output::faults::partial_note;
use crate::output::format_body;
use crate::output::table::{Fit, table};

/// Prints what a text refers to.
pub(crate) async fn run(words: &[String], format: Format, client: &Client) -> Result<()> {
    let body = client.get_json(&format!("/_search?q={}", escaped(&words.join(" ")))).await?;
    print!("{}", format_body(format, &body, |found| render(found, format))?);
    Ok(())
}

fn render(found: &SearchResults, format: Format) -> String {
    let headers = [
        ("TERM", Fit::Cut(3)),
        ("TYPE", Fit::Always),
        ("MESH", Fit::Optional(1)),
        ("NAME", Fit::Always),
        ("ZONE", Fit::Optional(2)),
        ("MEANING", Fit::Below),
    ];
    let rows = found.items.iter().map(|hit| match &hit.resource {
        Some(SearchedResource { kind, mesh, name, zone, .. }) => row![hit.term, kind, mesh, name, zone, hit.meaning],
        None => row![hit.term, "-", "", "-", "", hit.meaning],
    });
    let text = if found.items.is_empty() { "Nothing was found.\n".to_owned() } else { table(format, &headers, rows) };
    let more = if found.more { "There are more results: search for something more specific.\n" } else { "" };
    text + more + &partial_note(&found.unknown)
}

#[cfg(test)]
mod tests {
    use api_types::SearchHit;

    use super::*;
    use crate::testing::{POD, ZONE, check_tables, offline_zone};

    #[test]
    fn hits_are_listed_with_their_meaning() {
        let [kind, mesh, name, display_name, zone] = ["Dataplane", "default", POD, "", ZONE].map(str::to_owned);
        let resource = Some(SearchedResource { kind, mesh, name, display_name, zone });
        let hit = |term: &str, meaning: &str, resource| SearchHit {
            term: term.to_owned(),
            meaning: meaning.to_owned(),
            resource,
            rank: 0,
        };
        let items =
            vec![hit("10.244.113.201:8080", "Its inbound", resource), hit("UH", "No endpoint is healthy", None)];
        let found = SearchResults { items, more: true, unknown: vec![offline_zone("west")] };
        check_tables("search", |format| render(&found, format));
    }
}
