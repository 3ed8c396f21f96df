//! `inspect services`, `service`, `proxies` and `proxy`, and `search`.

use anyhow::{Context, Result};
use model::printable;
use serde_json::Value;

use crate::cli::{Format, InspectFlags};
use crate::client::{Client, escaped, query_string};
use crate::commands::unapplied::{list, text};
use crate::commands::wait::unheard;
use crate::output::{formatted, table};

/// The largest page of the API. The output says if there are more items.
const SIZE_DEFAULT: usize = 1000;

pub(super) async fn inspect(flags: &InspectFlags, client: &Client) -> Result<String> {
    let name = || flags.name.as_deref().map(escaped).context("accepts 1 arg(s), received 0");
    let (path, render): (_, fn(&Value) -> String) = match flags.what.as_str() {
        "services" => ("_services".to_owned(), services),
        "service" => (format!("_services/{}/_neighbors", name()?), neighbors),
        "proxies" => ("_proxies".to_owned(), proxies),
        _ => (format!("_proxies/{}", name()?), model::yaml::to_string),
    };
    let size = if flags.size == 0 { SIZE_DEFAULT } else { flags.size }.to_string();
    let query = query_string(&[
        ("name", flags.name.as_deref()),
        ("zone", flags.zone.as_deref()),
        ("status", flags.state.as_deref()),
        ("service", flags.service.as_deref()),
        ("type", flags.kind.as_deref()),
        ("size", Some(&size)),
        ("offset", Some(&flags.offset)),
    ]);
    formatted(flags.output, &client.get(&format!("/meshes/{}/{path}?{query}", escaped(&flags.mesh))).await?, render)
}

/// Prints what a text refers to.
pub(crate) async fn search(words: &[String], format: Format, client: &Client) -> Result<()> {
    let body = client.get(&format!("/_search?q={}", escaped(&words.join(" ")))).await?;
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
