//! Sends the writes of `apply`, and prints what became of them.

use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use api_types::{ApplyRefusal, ApplyReport, NamedResource, WriteAction, WriteOutcome, WriteRequest};
use model::Resource;
use model::document::render;
use reqwest::{Method, StatusCode};
use serde::Deserialize;

use crate::cli::Format;
use crate::client::{ApiError, Client, Json, is_unknown_path};
use crate::commands::rollout;
use crate::output::variant_name;
use crate::resources::item_path;

const ON_KUBERNETES: &str = "This API is read-only. On Kubernetes, add --dry-run, and create the rollout with kubectl:\n  \
    kumactl apply -f FILE --stages --dry-run | kubectl create -n kuma-system -f -";

/// Makes the writes in one transaction. A control plane that cannot do that gets the `resources` of the request one by one.
/// `query` is empty, or begins with `?`.
pub(crate) async fn write(
    request: &WriteRequest,
    query: &str,
    resources: &[Resource],
    client: &Client,
) -> Result<ApplyReport> {
    let answer = client.send(Method::POST, &format!("/apply{query}"), Some(serde_json::to_string(request)?)).await?;
    if let Ok(ApplyRefusal { refused }) = serde_json::from_str(&answer.body) {
        let is_policy = refused.first().and_then(|it| it.resource.key()).is_some_and(|key| key.kind.is_policy);
        if request.rollout.is_some() && is_policy && answer.status == StatusCode::METHOD_NOT_ALLOWED {
            bail!(ON_KUBERNETES);
        }
        let lines = refused.iter().map(|it| {
            let errors = it.errors.iter().map(|error| (&*error.field, &*error.message));
            format!("{}: {}", describe(&it.resource), format_refusal(&it.title, &it.detail, errors))
        });
        let total = (request.apply.len() > 1 || request.set.is_some()).then(|| "Nothing was written.".to_owned());
        bail!(Vec::from_iter(lines.chain(total)).join("\n"));
    }
    match answer.json() {
        Ok(body) => {
            let report: ApplyReport = body.decode()?;
            report.resources.iter().for_each(|outcome| print_outcome(outcome, report.rollout.is_some()));
            Ok(report)
        }
        Err(error) if is_unknown_path(&error) => {
            let is_plain = request.set.is_none() && request.rollout.is_none() && request.delete.is_empty();
            ensure!(
                is_plain,
                "this control plane has no sets, no stages and no `delete --wait`: it runs Kuma, or an older release"
            );
            write_each(resources, client).await.map(|resources| ApplyReport {
                revision: None,
                resources,
                rollout: None,
                held_by: Vec::new(),
            })
        }
        Err(error) => Err(explain_failure(&error)),
    }
}

/// Waits for the rollout of a write, if it has one.
pub(crate) async fn follow_rollout(
    report: &ApplyReport,
    detach: bool,
    timeout: Option<Duration>,
    client: &Client,
) -> Result<()> {
    let Some(key) = report.rollout.as_ref().and_then(NamedResource::key) else { return Ok(()) };
    let state = if report.revision.is_some() { "has started" } else { "already has these changes" };
    println!(
        "Rollout {0} {state}. It goes on without this command; to stop it, run: kumactl rollout abort {0}",
        key.name
    );
    if detach { Ok(()) } else { rollout::follow(&key, timeout, Format::Table, client).await }
}

/// Waits for the automatic rollouts of a write.
pub(super) async fn follow_holds(report: &ApplyReport, timeout: Option<Duration>, client: &Client) -> Result<()> {
    for key in report.held_by.iter().filter_map(NamedResource::key) {
        rollout::follow(&key, timeout, Format::Table, client).await?;
    }
    Ok(())
}

pub(super) fn describe(NamedResource { kind, mesh, name }: &NamedResource) -> String {
    format!("resource type=\"{kind}\" mesh=\"{mesh}\" name=\"{name}\"")
}

fn print_outcome(WriteOutcome { resource, action, warnings, .. }: &WriteOutcome, is_staged: bool) {
    if is_staged && *action != WriteAction::Unchanged {
        println!("{} will be {}", describe(resource), variant_name(action));
    } else {
        println!("{} {action:?}", describe(resource));
    }
    warnings.iter().for_each(|warning| eprintln!("Warning: {warning}"));
}

async fn write_each(resources: &[Resource], client: &Client) -> Result<Vec<WriteOutcome>> {
    let mut outcomes = Vec::new();
    for resource in resources {
        let outcome = put(resource, client).await.map_err(|error| {
            if resources.len() > 1 {
                eprintln!(
                    "{} of {} resources were applied: this control plane has no transactions",
                    outcomes.len(),
                    resources.len()
                );
            }
            anyhow!("{}: {}", describe(&(&resource.key).into()), explain_failure(&error))
        })?;
        print_outcome(&outcome, false);
        outcomes.push(outcome);
    }
    Ok(outcomes)
}

#[derive(Default, Deserialize)]
struct Written {
    #[serde(default)]
    warnings: Option<Vec<String>>,
}

/// The warnings in the response to `PUT` or `DELETE`.
pub(super) fn read_warnings(body: &Json) -> Result<Vec<String>> {
    let written: Written = if body.text.trim().is_empty() { Written::default() } else { body.decode()? };
    Ok(written.warnings.unwrap_or_default())
}

async fn put(resource: &Resource, client: &Client) -> Result<WriteOutcome> {
    let key = &resource.key;
    let path = item_path(key.kind, &key.mesh, &key.name);
    let existing = client.send(Method::GET, &path, None).await?;
    let action = match existing.status.as_u16() {
        404 => WriteAction::Created,
        status if status < 400 => WriteAction::Updated,
        _ => return Err(existing.error()),
    };
    let body = client.send(Method::PUT, &path, Some(render(resource))).await?.json()?;
    Ok(WriteOutcome { warnings: read_warnings(&body)?, ..WriteOutcome::new(key.into(), action) })
}

fn explain_failure(error: &anyhow::Error) -> anyhow::Error {
    match error.downcast_ref::<ApiError>() {
        Some(api) => anyhow!(format_refusal(&api.title, api.explanation(), api.violations().into_iter())),
        None => anyhow!("the write failed: {error:#}"),
    }
}

/// The error of the control plane, followed by a line for each invalid field.
fn format_refusal<'a>(title: &str, detail: &str, errors: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let violations: String = errors.map(|(field, reason)| format!("\n* {field}: {reason}")).collect();
    format!("{title} ({detail}){violations}")
}
