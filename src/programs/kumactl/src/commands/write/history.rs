//! `kumactl history`.

use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use model::{Kind, Scope};
use reqwest::Method;
use serde_json::Value;

use super::preview_text;
use crate::cli::{Format, HistoryFlags};
use crate::client::{ApiError, Client, query_string};
use crate::commands::unapplied::{list, qualified, text};
use crate::commands::wait::unheard;
use crate::output::{self, formatted};
use crate::resources::{by_argument, by_list_argument, successor};

/// Lists changes, or shows one.
///
/// # Errors
/// If the type or the revision is unknown. If a zone does not answer, after the rest is printed.
pub(crate) async fn run(flags: &HistoryFlags, client: &Client, now: Timestamp) -> Result<()> {
    let (kind, zone) = (flags.kind.as_deref().map(kind).transpose()?, ("zone", flags.zone.as_deref()));
    if let Some(revision) = flags.revision {
        let change = get(client, &format!("/history/{revision}"), &[zone]).await?;
        if let Some((kind, name)) = kind.zip(flags.name.as_ref()) {
            check_subject(&change["entry"], kind, flags.mesh.as_deref(), name)?;
        }
        print!("{}", formatted(flags.output, &change.to_string(), |it| describe(it) + "\n")?);
        return Ok(());
    }
    let [size, offset] = [flags.size, flags.offset].map(|number| number.to_string());
    let query = [
        ("type", kind.map(|kind| kind.name)),
        ("mesh", flags.mesh.as_deref().filter(|_| kind.is_none_or(|kind| kind.scope == Scope::Mesh))),
        ("name", flags.name.as_deref()),
        ("author", flags.author.as_deref()),
        ("until", flags.until.as_deref()),
        ("size", Some(&size)),
        ("offset", Some(&offset)),
        zone,
    ];
    let page = get(client, "/history", &query).await?;
    print!("{}", formatted(flags.output, &page.to_string(), |page| table(list(page, "items"), now) + "\n")?);
    if flags.output == Format::Table {
        if page.get("next").is_some() {
            eprintln!(
                "There are {} changes; older ones follow with --offset {}",
                page["total"],
                flags.offset + flags.size
            );
        }
        notes(&page).for_each(|note| eprintln!("{note}"));
    }
    let silent = list(&page, "unknown");
    ensure!(silent.is_empty(), "the history is partial; these did not answer:\n{}", unheard(silent));
    Ok(())
}

/// The kind for a singular or a plural, also as the table prints it.
pub(super) fn kind(argument: &str) -> Result<Kind> {
    let name = argument.to_lowercase();
    let kind = by_argument(&name).or_else(|| by_list_argument(&name));
    kind.with_context(|| format!("unknown TYPE: {argument}{}", successor(&name)))
}

/// Reads a path of the history, with the parameters that have a value.
pub(super) async fn get(client: &Client, path: &str, query: &[(&str, Option<&str>)]) -> Result<Value> {
    let answer = client.send(Method::GET, &format!("{path}?{}", query_string(query)), None).await?;
    if answer.status == 404 && serde_json::from_str::<ApiError>(&answer.body).is_err() {
        bail!("this control plane has no history: it runs Kuma, or an older release");
    }
    serde_json::from_str(&answer.success()?).context("the response is not JSON")
}

/// Refuses a mistyped revision, which is that of another resource.
pub(super) fn check_subject(entry: &Value, kind: Kind, mesh: Option<&str>, name: &str) -> Result<()> {
    let is_in_mesh = kind.scope == Scope::Global || mesh.is_none_or(|mesh| entry["mesh"] == mesh);
    ensure!(
        entry["type"] == kind.name && entry["name"] == name && is_in_mesh,
        "revision {} changed {}, not {kind} {name:?}: check the name and --mesh, or see `kumactl history {} {name}`",
        entry["revision"],
        subject(entry),
        kind.kumactl_arg,
    );
    Ok(())
}

pub(super) fn subject(entry: &Value) -> String {
    format!("{} {}", text(entry, "type"), qualified(entry, "name"))
}

pub(super) fn notes(page: &Value) -> impl Iterator<Item = String> {
    preview_text::strings(page, "notes").map(|note| format!("note: {note}"))
}

fn table(entries: &[Value], now: Timestamp) -> String {
    if entries.is_empty() {
        return "No changes are recorded.".to_owned();
    }
    let has = |field: &&str| entries.iter().any(|entry| entry.get(*field).is_some());
    let fields: Vec<_> = ["zone", "author", "address", "type", "mesh", "name"].into_iter().filter(has).collect();
    let row = |entry: &Value| {
        let cells =
            fields.iter().map(|field| text(entry, field)).map(|it| if it.is_empty() { "-".to_owned() } else { it });
        let age = output::ago(output::time(entry.get("time")), now);
        [entry["revision"].to_string(), age].into_iter().chain(cells).chain([summary(entry)]).collect()
    };
    let headers = ["revision", "age"].iter().chain(&fields).chain(&["change"]).map(|header| header.to_uppercase());
    let (headers, rows): (Vec<_>, Vec<_>) = (headers.collect(), entries.iter().map(row).collect());
    output::table(&Vec::from_iter(headers.iter().map(String::as_str)), &rows).trim_end().to_owned()
}

fn summary(entry: &Value) -> String {
    let mut words = vec![text(entry, "action")];
    words.extend(preview_text::strings(entry, "fields").next());
    words.extend((list(entry, "fields").len() > 1).then(|| "and more".to_owned()));
    words.extend(entry.get("via").map(|_| format!("by {}", text(entry, "via"))));
    let others = list(entry, "also").iter().filter_map(|it| it["count"].as_u64()).fold(0, u64::saturating_add);
    words.extend((others > 0).then(|| format!("(other resources: {others})")));
    words.join(" ")
}

fn describe(change: &Value) -> String {
    let entry = &change["entry"];
    let time = output::date(output::time(entry.get("time")));
    let mut title =
        vec![format!("Revision {}: {} was {} at {time}", entry["revision"], subject(entry), text(entry, "action"))];
    for (field, word) in [("author", "by"), ("address", "from"), ("zone", "in zone"), ("via", "through")] {
        title.extend(entry.get(field).map(|_| format!("{word} {}", text(entry, field))));
    }
    let mut details = preview_text::fields(&change["differences"]);
    if let Some(only) = change.get("before").xor(change.get("after")) {
        details.extend(model::yaml::to_string(only).lines().map(model::printable));
    }
    let mut lines = preview_text::titled(title.join(" "), details);
    let also =
        |it: &Value| format!("The same write {} {} of type {}.", text(it, "action"), it["count"], text(it, "type"));
    lines.extend(list(entry, "also").iter().map(also));
    lines.extend(change.get("withheld").map(|_| format!("Not all is shown: {}.", text(change, "withheld"))));
    lines.extend((change["current"] == false).then(|| "The resource has changed since.".to_owned()));
    lines.join("\n")
}
