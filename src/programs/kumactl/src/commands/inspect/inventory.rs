//! `inspect services`, `service`, `proxies` and `proxy`, and `search`.

use anyhow::{Context, Result};
use model::printable;
use serde_json::Value;

use super::formatted;
use crate::cli::{Format, InspectFlags};
use crate::client::Client;
use crate::commands::unapplied::{list, text};
use crate::commands::wait::unheard;
use crate::output::table;

/// The largest page of the API. The output says if there are more items.
const SIZE_DEFAULT: usize = 1000;

pub(super) async fn inspect(flags: &InspectFlags, client: &Client) -> Result<String> {
    let name = || flags.name.as_deref().context("accepts 1 arg(s), received 0");
    let (path, render): (_, fn(&Value) -> String) = match flags.what.as_str() {
        "services" => ("_services".to_owned(), services),
        "service" => (format!("_services/{}/_neighbors", name()?), neighbors),
        "proxies" => ("_proxies".to_owned(), proxies),
        _ => (format!("_proxies/{}", name()?), model::yaml::to_string),
    };
    let size = if flags.size == 0 { SIZE_DEFAULT } else { flags.size }.to_string();
    let filters = [
        ("name", &flags.name),
        ("zone", &flags.zone),
        ("status", &flags.state),
        ("service", &flags.service),
        ("type", &flags.kind),
    ];
    let query = filters.into_iter().filter_map(|(key, value)| Some((key, value.as_deref()?)));
    let query: Vec<_> = query.chain([("size", &*size), ("offset", &*flags.offset)]).collect();
    formatted(flags.output, &get(client, &format!("/meshes/{}/{path}", flags.mesh), &query).await?, render)
}

/// Prints what a text refers to.
pub(crate) async fn search(words: &[String], format: Format, client: &Client) -> Result<()> {
    let body = get(client, "/_search", &[("q", &words.join(" "))]).await?;
    let row = |hit: &Value| {
        let resource = cells(&hit["resource"], &["type", "mesh", "displayName", "zone"]);
        [cells(hit, &["term"]), resource, cells(hit, &["meaning"])].concat()
    };
    let render = |found: &Value| {
        let rows: Vec<_> = list(found, "items").iter().map(row).collect();
        let more =
            if found["more"] == true { "There are more results: search for something more specific.\n" } else { "" };
        let headers = ["TERM", "TYPE", "MESH", "NAME", "ZONE", "MEANING"];
        let shown = if rows.is_empty() { "Nothing was found.\n".to_owned() } else { table(&headers, &rows) };
        shown + more + &partial(found)
    };
    print!("{}", formatted(format, &body, render)?);
    Ok(())
}

async fn get(client: &Client, path: &str, query: &[(&str, &str)]) -> Result<String> {
    let url = reqwest::Url::parse_with_params(&format!("api:{path}"), query)?;
    client.get(url.as_str().trim_start_matches("api:")).await
}

fn services(answer: &Value) -> String {
    let row = |item: &Value| cells(item, &["displayName", "namespace", "type", "zone", "status", "message"]);
    page(answer, &["NAME", "NAMESPACE", "TYPE", "ZONE", "STATUS", "DETAILS"], row) + &partial(answer)
}

fn proxies(answer: &Value) -> String {
    let row = |item: &Value| cells(item, &["displayName", "zone", "address", "status", "message"]);
    page(answer, &["NAME", "ZONE", "ADDRESS", "STATUS", "DETAILS"], row) + &partial(answer)
}

fn neighbors(answer: &Value) -> String {
    let row = |item: &Value| {
        let decision = |it: &Value| format!("port {} in {}: {}", it["port"], text(it, "zone"), text(it, "message"));
        let decisions: Vec<_> = list(item, "decisions").iter().map(decision).collect();
        [cells(item, &["name", "zone", "access"]), vec![printable(&decisions.join("; "))]].concat()
    };
    let tables = [("callers", "CALLER"), ("callees", "CALLED SERVICE")]
        .map(|(field, title)| page(&answer[field], &[title, "ZONE", "ACCESS", "DECISION"], row));
    tables.join("\n") + &partial(answer)
}

fn page(page: &Value, headers: &[&str], row: impl Fn(&Value) -> Vec<String>) -> String {
    let rows: Vec<_> = list(page, "items").iter().map(row).collect();
    let more = format!("{} of {} are shown: use --offset for the others.\n", rows.len(), page["total"]);
    table(headers, &rows) + if page["total"] == rows.len() { "" } else { &more }
}

fn cells(item: &Value, fields: &[&str]) -> Vec<String> {
    fields.iter().map(|field| printable(item[*field].as_str().filter(|text| !text.is_empty()).unwrap_or("-"))).collect()
}

fn partial(answer: &Value) -> String {
    match list(answer, "unknown") {
        [] => String::new(),
        silent => format!("\nThe answer is partial. Not included:\n{}\n", unheard(silent)),
    }
}
