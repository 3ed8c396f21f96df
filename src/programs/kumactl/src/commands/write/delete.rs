//! `kumactl delete`.

use anyhow::{Context, Result, bail};
use model::registry::{KINDS, MESH};
use reqwest::Method;

use super::{apply, diff, send};
use crate::cli::DeleteFlags;
use crate::client::{ApiError, Client};
use crate::commands::wait;
use crate::names::{self, Subject};
use crate::resources::{self, item_path};

/// Deletes a resource.
///
/// # Errors
/// If the type or the resource is unknown, or the control plane returns an error.
pub(crate) async fn run(flags: &DeleteFlags, client: &Client) -> Result<()> {
    if names::find(&flags.kind).is_none() {
        let mut allowed: Vec<_> = KINDS.iter().map(|kind| kind.kumactl_arg).chain(["global-secret"]).collect();
        allowed.retain(|name| !name.is_empty());
        allowed.sort_unstable();
        bail!("unknown TYPE: {}{}. Allowed values: {}", flags.kind, names::hint(&flags.kind), allowed.join(", "));
    }
    let subject = names::parse_resource_type(&flags.kind)?;
    let kind = match subject {
        Subject::Kind(kind) => kind,
        _ => resources::require(subject, &flags.mesh, &flags.name, client).await?.kind,
    };
    if kind.read_only {
        bail!("resources of type {} are read-only and cannot be deleted", flags.kind);
    }
    let mut request = diff::request_delete(&model::Key::new(kind, &flags.mesh, &flags.name))?;
    request.rollout = flags.staging.to_strategy()?;
    request.accept.clone_from(&flags.staging.accept);
    request.cascade = flags.cascade && kind == MESH;
    let query = flags.staging.to_query();
    if flags.dry_run.is_some() {
        return diff::dry_run(&request, client).await;
    }
    diff::warn_of_disruption(&request, client).await;
    if request.rollout.is_some() {
        return send::follow_rollout(
            &send::write(&request, query, &[], client).await?,
            flags.staging.detach,
            None,
            client,
        )
        .await;
    }
    if flags.wait {
        let report = send::write(&request, query, &[], client).await?;
        send::follow_holds(&report, flags.timeout, client).await?;
        let revision = report.revision.context("nothing was deleted")?;
        return wait::for_revision(revision, flags.timeout.unwrap_or(apply::WAIT_TIMEOUT), client).await;
    }
    let query = if request.cascade { "?cascade=true" } else { query };
    let answer = client.send(Method::DELETE, &(item_path(kind, &flags.mesh, &flags.name) + query), None).await?;
    let is_error_body = || serde_json::from_str::<ApiError>(&answer.body).is_ok();
    if answer.status.as_u16() == 404 && is_error_body() {
        resources::require_mesh(subject, &flags.mesh, client).await?;
        let hint = resources::suggest(subject, &flags.mesh, &flags.name, client).await;
        bail!("there is no {kind} with name {:?}{hint}", flags.name);
    }
    send::read_warnings(&answer.json()?)?.iter().for_each(|warning| eprintln!("Warning: {warning}"));
    println!("deleted {kind} {:?}", flags.name);
    Ok(())
}
