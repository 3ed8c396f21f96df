//! `kumactl get`.

mod watch;

use anyhow::{Result, bail, ensure};
use jiff::Timestamp;
use model::{Form, Scope};

use super::lists::query::{ListQuery, NameFilter};
use super::lists::{self, list_table};
use crate::cli::{Format, GetFlags};
use crate::client::Client;
use crate::names::{self, Subject};
use crate::output::{format_data, indent, resource_yaml};
use crate::pages::{Page, PageRange, replace_items};
use crate::resources::{self, item_path};

/// Prints a resource or a list. JSON and YAML have the resources as they are stored.
///
/// # Errors
/// If the type or the resource is unknown, or the control plane returns an error.
pub(crate) async fn run(flags: &GetFlags, client: &Client, now: Timestamp) -> Result<()> {
    let subject = names::parse_subcommand(&flags.kind, "get")?.subject;
    if flags.watch {
        let ended = watch::run(flags, subject, client).await;
        return resources::explain_unknown_mesh(ended, subject, &flags.mesh, client).await;
    }
    let range = PageRange { offset: &flags.offset, size: flags.size };
    let query = ListQuery { range, ..ListQuery::new(&flags.mesh, flags.output, now).with_filters(&flags.filters) };
    ensure!(
        flags.output.is_text() || !query.has_filters(),
        "`get` filters only tables: for filtered JSON or YAML, use `kumactl inspect {}`",
        flags.kind
    );
    let text = match (subject, &flags.name) {
        (Subject::Report(report), name) => super::inspect::report(report, name.as_deref(), &query, client).await,
        (_, Some(name)) => item(subject, name, &query, client).await,
        (_, None) if flags.output.is_text() => list_table(subject, &query, client).await,
        (_, None) => list_documents(subject, &query, client).await,
    };
    print!("{}", resources::explain_unknown_mesh(text, subject, query.mesh, client).await?);
    Ok(())
}

/// One resource, or its row.
pub(super) async fn item(subject: Subject, name: &str, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let Some(key) = resources::find(subject, query.mesh, name, client).await? else {
        resources::require_mesh(subject, query.mesh, client).await?;
        let hint = resources::suggest(subject, query.mesh, name, client).await;
        match subject.single_kind().map(|kind| kind.scope) {
            Some(Scope::Global) => bail!("No resources found{hint}"),
            Some(Scope::Mesh) | None => bail!("No resources found in {} mesh{hint}", query.mesh),
        }
    };
    if query.format.is_text() {
        let query = ListQuery { name: NameFilter::Exactly(name), range: PageRange::default(), ..*query };
        return list_table(subject, &query, client).await;
    }
    let body = client.get_json(&item_path(key.kind, &key.mesh, &key.name)).await?;
    let document = body.decode()?;
    Ok(if query.format == Format::Json {
        indent(&body.text)
    } else {
        resource_yaml(&document, key.kind.form == Form::Proto)
    })
}

/// A list as JSON or YAML. As in Kuma, it has no URL of the next page.
pub(super) async fn list_documents(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let body = lists::resources::fetch(subject, query, client).await?;
    let page = Page::read(&body)?;
    if let Some(hint) = page.next_hint() {
        eprintln!("{hint}");
    }
    Ok(format_data(query.format, &replace_items(&body, &page.items, page.total))?.unwrap_or_default())
}
