//! `kumactl history`.

use anyhow::{Result, bail, ensure};
use api_types::{HistoryChange, HistoryEntry, HistoryPage, NamedResource};
use jiff::Timestamp;
use model::{Scope, registry};

use super::preview_text;
use crate::cli::{Format, HistoryFlags};
use crate::client::{Client, Json, is_unknown_path, query_string};
use crate::names::{self, Subject};
use crate::output::faults::{format_resource, format_unreachable};
use crate::output::table::{Fit, table};
use crate::output::{ago, clean, date, format_body, optional};
use crate::pages::{self, Page};
use crate::resources;

/// Lists changes, or shows one.
///
/// # Errors
/// If the type or the revision is unknown. If a zone does not answer, after the rest is printed.
pub(crate) async fn run(flags: &HistoryFlags, client: &Client, now: Timestamp) -> Result<()> {
    let subject = flags.kind.as_deref().map(names::parse_resource_type).transpose()?;
    let named = subject.zip(flags.name.as_deref());
    if let Some(revision) = flags.revision {
        let zone = flags.zone.as_deref();
        let body = match named {
            Some((subject, name)) => {
                fetch_named_change(revision, zone, subject, flags.mesh.as_deref(), name, client).await?
            }
            None => fetch_change(revision, zone, None, client).await?,
        };
        print!("{}", format_body(flags.output, &body, |change| describe(change) + "\n")?);
        if named.is_none() && flags.output.is_text() {
            for other in &body.decode::<HistoryChange>()?.others {
                println!("\n{}", describe(&fetch_change(revision, zone, Some(other), client).await?.decode()?));
            }
        }
        return Ok(());
    }
    let body = fetch_page(flags, subject, client).await?;
    print!("{}", format_body(flags.output, &body, |page: &HistoryPage| render(&page.items, flags.output, now))?);
    let page: HistoryPage = body.decode()?;
    if flags.output.is_text() {
        let end = flags.offset.saturating_add(flags.size);
        if page.total > end {
            eprintln!("There are {} changes; older ones follow with --offset {end}", page.total);
        }
        notes(&page).for_each(|note| eprintln!("{note}"));
        // The notes of the control plane have a suggestion only for a single kind.
        if let Some((subject, name)) = named.filter(|(subject, _)| page.total == 0 && subject.single_kind().is_none()) {
            let hint = resources::suggest(subject, flags.mesh.as_deref().unwrap_or("default"), name, client).await;
            if !hint.is_empty() {
                eprintln!("note: there is no {subject} with name {name:?}{hint}");
            }
        }
    }
    ensure!(
        page.unknown.is_empty(),
        "the history is partial; these did not answer:\n{}",
        format_unreachable(&page.unknown)
    );
    Ok(())
}

async fn fetch_page(flags: &HistoryFlags, subject: Option<Subject>, client: &Client) -> Result<Json> {
    let kind = subject.and_then(Subject::single_kind);
    let filters = [
        ("type", kind.map(|kind| kind.name)),
        ("mesh", flags.mesh.as_deref().filter(|_| kind.is_none_or(|kind| kind.scope == Scope::Mesh))),
        ("name", flags.name.as_deref()),
        ("author", flags.author.as_deref()),
        ("until", flags.until.as_deref()),
        ("zone", flags.zone.as_deref()),
    ];
    let Some(subject) = subject.filter(|_| kind.is_none()) else {
        let [size, offset] = [flags.size, flags.offset].map(|number| number.to_string());
        return get(
            client,
            "/history",
            &[&filters[..], &[("size", Some(&*size)), ("offset", Some(&*offset))]].concat(),
        )
        .await;
    };
    // The API filters by one kind only.
    let all = explain_absence(pages::all(client, &format!("/history?{}", query_string(&filters))).await)?;
    let entries = Page::read(&all)?.items.into_iter().zip(all.decode::<HistoryPage>()?.items);
    let texts: Vec<_> = entries.filter(|(_, entry)| includes(subject, &entry.resource)).map(|(text, _)| text).collect();
    let page: Vec<_> = texts.iter().copied().skip(flags.offset).take(flags.size).collect();
    Ok(pages::replace_items(&all, &page, texts.len() as u64))
}

/// Reads a path of the history, with the parameters that have a value.
pub(super) async fn get(client: &Client, path: &str, query: &[(&str, Option<&str>)]) -> Result<Json> {
    explain_absence(client.get_json(&format!("{path}?{}", query_string(query))).await)
}

fn explain_absence(response: Result<Json>) -> Result<Json> {
    match response {
        Err(error) if is_unknown_path(&error) => {
            bail!("this control plane has no history: it runs Kuma, or an older release")
        }
        response => response,
    }
}

pub(super) fn includes(subject: Subject, resource: &NamedResource) -> bool {
    registry::by_name(&resource.kind).is_some_and(|kind| subject.kinds().contains(&kind))
}

async fn fetch_change(
    revision: u64,
    zone: Option<&str>,
    resource: Option<&NamedResource>,
    client: &Client,
) -> Result<Json> {
    let [kind, mesh, name] = resource.map_or([None; 3], |it| [&it.kind, &it.mesh, &it.name].map(|text| Some(&**text)));
    get(client, &format!("/history/{revision}"), &[("zone", zone), ("type", kind), ("mesh", mesh), ("name", name)])
        .await
}

/// What a revision did to one resource. It refuses a mistyped revision, which is that of other resources.
pub(super) async fn fetch_named_change(
    revision: u64,
    zone: Option<&str>,
    subject: Subject,
    mesh: Option<&str>,
    name: &str,
    client: &Client,
) -> Result<Json> {
    let HistoryChange { entry, others, .. } = fetch_change(revision, zone, None, client).await?.decode()?;
    let mut found = Vec::from_iter(others.iter().chain([&entry.resource]));
    found.retain(|it| {
        includes(subject, it) && it.name == name && (it.mesh.is_empty() || mesh.is_none_or(|mesh| it.mesh == mesh))
    });
    ensure!(
        found.len() < 2,
        "revision {revision} changed several resources named {name:?}: give their type and --mesh"
    );
    ensure!(
        !found.is_empty(),
        "revision {revision} changed {}, not {subject} {name:?}: check the name and --mesh, or see `kumactl history {} {name}`",
        format_resource(&entry.resource),
        subject.to_string().to_lowercase(),
    );
    fetch_change(revision, zone, found.pop(), client).await
}

pub(super) fn notes(page: &HistoryPage) -> impl Iterator<Item = String> {
    page.notes.iter().map(|note| format!("note: {}", model::printable(note)))
}

fn render(entries: &[HistoryEntry], format: Format, now: Timestamp) -> String {
    if entries.is_empty() {
        return "No changes are recorded.\n".to_owned();
    }
    let headers = [
        ("REVISION", Fit::Always),
        ("AGE", Fit::Always),
        // A revision is that of its zone.
        ("ZONE", Fit::Optional(3)),
        ("AUTHOR", Fit::Optional(2)),
        ("ADDRESS", Fit::Wide),
        ("TOKEN", Fit::Wide),
        ("TYPE", Fit::Always),
        ("MESH", Fit::if_varying(1, entries.iter().map(|it| &it.resource.mesh).filter(|mesh| !mesh.is_empty()))),
        ("NAME", Fit::Always),
        ("CHANGE", Fit::Below),
    ];
    let rows = entries.iter().map(|it| {
        let [zone, author, address, token] =
            [&it.zone, &it.author, &it.address, &it.token].map(|text| optional(text.as_ref()));
        let age = ago(Some(it.time), now);
        let resource = &it.resource;
        row![it.revision, age, zone, author, address, token, resource.kind, resource.mesh, resource.name, summarize(it)]
    });
    table(format, &headers, rows)
}

fn summarize(entry: &HistoryEntry) -> String {
    let mut words = vec![entry.action.name().to_owned()];
    words.extend(entry.fields.first().cloned());
    words.extend((entry.fields.len() > 1).then(|| "and more".to_owned()));
    words.extend(entry.via.as_ref().map(|via| format!("by {via}")));
    let others = entry.also.iter().map(|it| it.count).fold(0, usize::saturating_add);
    words.extend((others > 0).then(|| format!("(other resources: {others})")));
    words.join(" ")
}

fn describe(change: &HistoryChange) -> String {
    let entry = &change.entry;
    let resource = format_resource(&entry.resource);
    let action = entry.action.name();
    let time = date(Some(entry.time));
    let mut title = vec![format!("Revision {}: {resource} was {action} at {time}", entry.revision)];
    for (word, text) in [
        ("by", &entry.author),
        ("with token", &entry.token),
        ("from", &entry.address),
        ("in zone", &entry.zone),
        ("through", &entry.via),
    ] {
        title.extend(text.as_ref().map(|text| format!("{word} {}", clean(text))));
    }
    let mut details = preview_text::field_lines(&change.differences);
    if let Some(only) = change.before.as_ref().xor(change.after.as_ref()) {
        details.extend(model::yaml::to_string(only).lines().map(str::to_owned));
    }
    let mut lines = preview_text::titled(title.join(" "), details);
    lines.extend(
        entry
            .also
            .iter()
            .map(|it| format!("The same write {} {} of type {}.", it.action.name(), it.count, clean(&it.kind))),
    );
    lines.extend(change.withheld.as_ref().map(|why| format!("Some details are not shown: {}.", clean(why))));
    lines.extend((!change.current).then(|| "The resource has changed since.".to_owned()));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use api_types::HistoryAction;

    use super::*;
    use crate::testing::{NOW, POLICY, check_tables, resource, seconds_ago};

    #[test]
    fn changes_are_listed_with_their_author() {
        let entry = |name: &str, field: &str| HistoryEntry {
            revision: 104_729,
            zone: None,
            time: seconds_ago(600),
            action: HistoryAction::Updated,
            resource: resource("MeshTrafficPermission", name),
            author: Some("alice@example.com".to_owned()),
            token: Some("0b6f4a52-3c1d-4e8f-9a27-5d1c7e90b3f4".to_owned()),
            address: Some("203.0.113.17".to_owned()),
            via: None,
            fields: vec![field.to_owned()],
            also: Vec::new(),
            propagation_revision: None,
        };
        let entries = [entry("web", "spec.targetRef"), entry(POLICY, "spec.rules[0].default.allow[0].spiffeID.value")];
        check_tables("history", |format| [&entries[..1], &entries[..]].map(|it| render(it, format, NOW)).join("\n"));
    }
}
