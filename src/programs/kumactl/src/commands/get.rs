//! `kumactl get`.

mod watch;

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use model::registry::{DATAPLANE, ZONE};
use model::{Form, Kind, Scope};
use reqwest::Method;
use serde_json::Value;

use crate::cli::{Format, GetFlags};
use crate::client::Client;
use crate::commands::zones::ZoneStates;
use crate::output::{ago, indent, resource_yaml, table, time};
use crate::pages::{self, Page};
use crate::resources::{by_argument, by_list_argument, item_path, list_path, successor};

/// Prints a resource or a list.
///
/// # Errors
/// If the type or the resource is unknown, or the control plane returns an error.
pub(crate) async fn run(flags: &GetFlags, client: &Client, now: Timestamp) -> Result<()> {
    let kind = match (&flags.name, by_argument(&flags.kind), by_list_argument(&flags.kind)) {
        (Some(_), Some(kind), _) | (None, _, Some(kind)) => kind,
        (None, Some(_), None) => bail!("accepts 1 arg(s), received 0"),
        _ => bail!("unknown command {:?} for \"kumactl get\"{}", flags.kind, successor(&flags.kind)),
    };
    if flags.watch {
        return watch::run(flags, kind, client).await;
    }
    let text = match &flags.name {
        Some(name) => item(flags, kind, name, client, now).await?,
        None => list(flags, kind, client, now).await?,
    };
    print!("{text}");
    Ok(())
}

async fn item(flags: &GetFlags, kind: Kind, name: &str, client: &Client, now: Timestamp) -> Result<String> {
    let answer = client.send(Method::GET, &item_path(kind, &flags.mesh, name), None).await?;
    if answer.status.as_u16() == 404 {
        match kind.scope {
            Scope::Mesh => bail!("No resources found in {} mesh", flags.mesh),
            Scope::Global => bail!("No resources found"),
        }
    }
    let body = answer.success().with_context(|| format!("failed to get {name} in mesh {}", flags.mesh))?;
    let document: Value = serde_json::from_str(&body).context("the response is not JSON")?;
    Ok(match flags.output {
        Format::Json => indent(&body),
        Format::Yaml => resource_yaml(&document, kind.form == Form::Proto),
        Format::Table => {
            let states = if kind == ZONE { ZoneStates::fetch(client).await } else { None };
            rows(kind, std::slice::from_ref(&document), states.as_ref(), now)
        }
    })
}

async fn list(flags: &GetFlags, kind: Kind, client: &Client, now: Timestamp) -> Result<String> {
    let path = list_path(kind, &flags.mesh);
    let body = match one_page(&flags.offset, flags.size) {
        Some(query) => client.get(&format!("{path}?{query}")).await,
        None => pages::all(client, &path).await,
    };
    let body = body.with_context(|| format!("failed to list {kind}"))?;
    let list = Page::read(&body)?;
    let items = &list.items;
    let more = list
        .next_offset()
        .map(|offset| format!("Rerun command with --offset={offset} argument to retrieve more resources"));
    if let (Some(more), Format::Json | Format::Yaml) = (&more, flags.output) {
        eprintln!("{more}");
    }
    match flags.output {
        Format::Json => {
            Ok(indent(&format!("{{\"total\":{},\"items\":[{}],\"next\":null}}", list.total, items.join(","))))
        }
        Format::Yaml => {
            let items = documents(items)?;
            let list = serde_json::json!({"total": list.total, "items": items, "next": null});
            Ok(model::yaml::to_string(&list))
        }
        Format::Table => {
            let more = more.map(|more| format!("\n{more}\n")).unwrap_or_default();
            let states = if kind == ZONE { ZoneStates::fetch(client).await } else { None };
            Ok(rows(kind, &documents(items)?, states.as_ref(), now) + &more)
        }
    }
}

/// The query for the requested page; `None` if all pages are requested.
pub(crate) fn one_page(offset: &str, size: usize) -> Option<String> {
    let offset = (!offset.is_empty()).then(|| format!("offset={offset}"));
    let size = (size > 0).then(|| format!("size={size}"));
    let query: Vec<_> = offset.into_iter().chain(size).collect();
    (!query.is_empty()).then(|| query.join("&"))
}

fn documents(items: &[&str]) -> Result<Vec<Value>> {
    items.iter().map(|item| serde_json::from_str(item).context("an item is not JSON")).collect()
}

/// One row per resource; for zones also how they do, as far as the control plane tells it.
fn rows(kind: Kind, documents: &[Value], states: Option<&ZoneStates>, now: Timestamp) -> String {
    let (headers, rows) = cells(kind, documents, states, now);
    table(&headers, &rows)
}

/// The headers and the rows of that table.
fn cells(
    kind: Kind,
    documents: &[Value],
    states: Option<&ZoneStates>,
    now: Timestamp,
) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let text =
        |document: &Value, field: &str| document.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
    let mut headers = Vec::new();
    if kind.scope == Scope::Mesh {
        headers.push("MESH");
    }
    headers.push("NAME");
    if kind == DATAPLANE {
        headers.extend(["TAGS", "ADDRESS"]);
    }
    headers.push("AGE");
    headers.extend(states.into_iter().flat_map(|_| ["STATUS", "SINCE"]));
    let row = |document: &Value| {
        let mut row = Vec::new();
        if kind.scope == Scope::Mesh {
            row.push(text(document, "mesh"));
        }
        row.push(text(document, "name"));
        if kind == DATAPLANE {
            row.push(tags(document));
            let address = document.pointer("/networking/address").and_then(Value::as_str);
            row.push(address.unwrap_or_default().to_owned());
        }
        row.push(ago(time(document.get("modificationTime")), now));
        row.extend(states.into_iter().flat_map(|states| states.connection(&text(document, "name"), now)));
        row
    };
    (headers, documents.iter().map(row).collect())
}

/// Labels as `key=value`, sorted.
pub(crate) fn tags(dataplane: &Value) -> String {
    let labels: std::collections::BTreeMap<_, _> = dataplane["labels"].as_object().into_iter().flatten().collect();
    let pairs = labels.into_iter().map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
    pairs.collect::<Vec<_>>().join(" ")
}
