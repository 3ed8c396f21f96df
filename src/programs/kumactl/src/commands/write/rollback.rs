//! `kumactl rollback`: takes a write from the history, previews it, and sends it as `apply` or `delete` would.

use std::io::IsTerminal;

use anyhow::{Context, Result, bail, ensure};
use api_types::{
    ApplyReport, HistoryChange, HistoryPage, KubectlWrite, PreviewReport, RollbackVerb, RollbackWrite, WriteAction,
    WriteRequest,
};
use model::registry;
use reqwest::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{diff, history, preview_text};
use crate::cli::RollbackFlags;
use crate::cli::SKIP_STAGES_QUERY;
use crate::client::{Client, Json};
use crate::commands::wait;
use crate::names::{self, Subject};
use crate::output::faults::format_resource;
use crate::output::{clean, format_data};
use crate::resources::{self, item_path};

/// The output as JSON or YAML. It passes on what the control plane has sent.
#[derive(Serialize)]
struct RollbackResult {
    preview: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    write: Value,
    written: bool,
}

/// The writes of a [`HistoryChange`] with all their fields.
#[derive(Deserialize)]
struct RawChange {
    undo: RawRollback,
    restore: RawRollback,
}

#[derive(Deserialize)]
struct RawRollback {
    #[serde(default)]
    write: Value,
}

/// The write that rolls back.
struct Plan {
    write: RollbackWrite,
    raw_write: Value,
    /// The version that it restores, in words.
    target: String,
}

/// Restores a previous version of a resource. A zone that does not answer the preview does not prevent that.
///
/// # Errors
/// If that version is not kept, the write is refused, or the resource changes meanwhile.
pub(crate) async fn run(flags: &RollbackFlags, client: &Client) -> Result<()> {
    let is_text = flags.output.is_text();
    ensure!(
        is_text || !flags.wait,
        "--wait prints text: leave out --output, or run `kumactl wait --revision` afterwards"
    );
    let Plan { write, raw_write, target } = plan(flags, client).await?;
    ensure!(
        write.kubectl.is_none() || !flags.wait,
        "--wait: on Kubernetes kubectl makes the write; run `kumactl wait -f FILE` after it"
    );
    write.not_restored.iter().for_each(|what| eprintln!("Warning: this does not restore {}", clean(what)));
    let request = WriteRequest { cascade: flags.cascade && write.verb == RollbackVerb::Delete, ..to_request(&write)? };
    let body = diff::preview(&request, client).await?;
    let preview: PreviewReport = body.decode()?;
    match write.kubectl {
        // Standard output is for kubectl.
        Some(_) if is_text => eprintln!("{}\n", preview_text::describe(&preview)),
        None if is_text => println!("{}\n", preview_text::describe(&preview)),
        _ => {}
    }
    let subject = format_resource(&write.resource);
    ensure!(!preview.resources.is_empty(), "the control plane's preview does not include the rollback");
    let is_refused = preview.resources.iter().any(|it| it.action == WriteAction::Refused);
    let (outcome, revision) = match &write.kubectl {
        _ if is_refused => ("Nothing was written.".to_owned(), None),
        _ if flags.dry_run.is_some() => ("Nothing was written (dry run).".to_owned(), None),
        Some(kubectl) if is_text => return hand_over(kubectl),
        Some(_) => (String::new(), None),
        None => {
            let revision = send(&write, &request, client).await?;
            (format!("{subject} is rolled back to {target}, as revision {revision}"), Some(revision))
        }
    };
    let result = RollbackResult { preview: body.decode()?, revision, write: raw_write, written: revision.is_some() };
    let result = Json { text: serde_json::to_string(&result)?, ..body };
    print!("{}", format_data(flags.output, &result)?.unwrap_or(outcome + "\n"));
    ensure!(!is_refused, "the rollback of {subject} would be refused");
    match revision.filter(|_| flags.wait) {
        Some(revision) => wait::for_revision(revision, flags.timeout, client).await,
        None => Ok(()),
    }
}

async fn plan(flags: &RollbackFlags, client: &Client) -> Result<Plan> {
    let subject = names::parse_resource_type(&flags.kind)?;
    let chosen = flags.to.or(flags.before);
    let revision = match chosen {
        Some(revision) => revision,
        None => last_revision(subject, &flags.mesh, &flags.name, client).await?,
    };
    let body = history::fetch_named_change(revision, None, subject, Some(&flags.mesh), &flags.name, client).await?;
    let change: HistoryChange = body.decode()?;
    let raw: RawChange = body.decode()?;
    let (rollback, raw, target) = match flags.to {
        Some(_) => (change.restore, raw.restore, format!("revision {revision}")),
        None => (change.undo, raw.undo, format!("before revision {revision}")),
    };
    let resource = format_resource(&change.entry.resource);
    let Some(write) = rollback.write else {
        bail!("cannot roll {resource} back: {}", clean(&rollback.refused.unwrap_or_default()));
    };
    let deletes = write.verb == RollbackVerb::Delete;
    if chosen.is_none() {
        ensure!(
            change.current,
            "{resource} has changed since its last recorded change: choose --to {revision} or --before {revision}"
        );
        ensure!(!deletes, "the last change created {resource}: to delete it, add --before {revision}");
    }
    let covers_the_rest = deletes || !write.not_restored.is_empty();
    if flags.to.is_none() && (!change.others.is_empty() || !change.entry.also.is_empty() && !covers_the_rest) {
        eprintln!(
            "Warning: the other resources of that write are not rolled back: see `kumactl history --revision {revision}`"
        );
    }
    Ok(Plan { write, raw_write: raw.write, target })
}

async fn last_revision(subject: Subject, mesh: &str, name: &str, client: &Client) -> Result<u64> {
    let kind = subject.single_kind();
    let key = kind.map(|kind| model::Key::new(kind, mesh, name));
    let own_mesh = key.as_ref().map_or(mesh, |key| &key.mesh);
    let query =
        [("type", kind.map(|it| it.name)), ("mesh", Some(own_mesh)), ("name", Some(name)), ("local", Some("true"))];
    let mut page: HistoryPage = history::get(client, "/history", &query).await?.decode()?;
    page.items.retain(|entry| history::includes(subject, &entry.resource));
    let mut kinds = subject.kinds();
    kinds.retain(|kind| page.items.iter().any(|entry| entry.resource.kind == kind.name));
    resources::choose_kind(name, &kinds)?;
    if let Some(last) = page.items.first() {
        return Ok(last.revision);
    }
    let what = key.map_or_else(|| format!("{subject} {name:?}"), |key| key.to_string());
    // The notes of the control plane have a suggestion only for a single kind.
    let hint = if kind.is_none() { resources::suggest(subject, mesh, name, client).await } else { String::new() };
    let missing = format!("no change of {what} is recorded at this control plane: see `kumactl history`{hint}");
    bail!(Vec::from_iter(std::iter::once(missing).chain(history::notes(&page))).join("\n"))
}

fn to_request(write: &RollbackWrite) -> Result<WriteRequest> {
    Ok(match (write.verb, write.document.clone()) {
        (RollbackVerb::Apply, Some(document)) => WriteRequest {
            apply: std::iter::once(document).chain(write.contents.iter().flatten().cloned()).collect(),
            skip_defaults: write.contents.is_some(),
            ..WriteRequest::default()
        },
        (RollbackVerb::Delete, document) => {
            let document = document.map_or_else(|| serde_json::to_value(&write.resource), Ok)?;
            WriteRequest { delete: vec![document], ..WriteRequest::default() }
        }
        (RollbackVerb::Apply, None) | (RollbackVerb::Unknown, _) => {
            bail!(
                "this kumactl does not understand the rollback that the control plane proposes: see `kumactl version`"
            )
        }
    })
}

/// Makes the write, and returns its revision.
async fn send(write: &RollbackWrite, request: &WriteRequest, client: &Client) -> Result<u64> {
    if write.contents.is_some() {
        let report: ApplyReport = client.post(&format!("/apply{SKIP_STAGES_QUERY}"), request).await?.decode()?;
        return report.revision.context("nothing was written: the mesh already has these resources");
    }
    let resource = &write.resource;
    let kind = registry::by_name(&resource.kind).with_context(|| format!("unknown type {}", resource.kind))?;
    let (method, body) = match write.verb {
        RollbackVerb::Delete => (Method::DELETE, None),
        RollbackVerb::Apply | RollbackVerb::Unknown => (Method::PUT, write.document.as_ref().map(Value::to_string)),
    };
    // A rollback is urgent, and its version has run before.
    let path = item_path(kind, &resource.mesh, &resource.name) + SKIP_STAGES_QUERY;
    let path = if request.cascade { path + "&cascade=true" } else { path };
    let (answer, revision) = client.send_if_match(method, &path, body, Some(write.if_match)).await?;
    if answer.status == StatusCode::PRECONDITION_FAILED {
        let key = model::Key::new(kind, &resource.mesh, &resource.name);
        bail!("{key} has changed during the preview, so nothing was written: check `kumactl history`, and try again");
    }
    answer.success()?;
    revision.context("the response has no Kuma-Revision")
}

/// Prints the manifest for kubectl. A deletion has none, because `kubectl apply` would create what it names.
fn hand_over(KubectlWrite { command, manifest }: &KubectlWrite) -> Result<()> {
    let command = clean(command);
    let Some(manifest) = manifest else {
        bail!("this rollback deletes the object, which only kubectl can do: {command}")
    };
    print!("{manifest}");
    let advice = if std::io::stdout().is_terminal() {
        "Nothing was written. Pipe this command into"
    } else {
        "The rollback takes effect with"
    };
    eprintln!("{advice}: {command}");
    Ok(())
}
