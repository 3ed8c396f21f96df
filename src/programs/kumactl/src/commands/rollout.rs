//! `kumactl rollout`, and the wait for a rollout in other commands.

mod canary;
mod gateway_routes;
pub(super) mod manifest;
mod neighbors;
mod stored_specs;
mod text;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api_types::{ApplyReport, NamedResource, PromoteRequest, RolloutChanges, UndoRequest};
use jiff::Timestamp;
use model::kinds::mesh_rollout::RolloutPhase;
use model::registry::MESH_ROLLOUT;
use model::{Key, Spec};
use tokio::time::Instant;

use self::manifest::Form;
use self::text::Rollout;
use super::unfinished::NotEverywhere;
use crate::cli::{Format, RolloutCommand, RolloutName};
use crate::client::{ApiError, Client, Json};
use crate::output::faults::first_lines;
use crate::output::format_body;
use crate::pages::{self, List};
use crate::resources::{item_path, list_path};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A rollout outlives an election or a restart of its control plane, and so does the wait for it.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// Another replica may get a new rollout a moment later.
const ARRIVAL_MAX: Duration = Duration::from_secs(5);

/// Lists, follows, promotes, aborts or undoes rollouts, or starts a canary.
///
/// # Errors
/// [`NotEverywhere`] for the status of a rollout that has not completed.
pub(crate) async fn run(command: &RolloutCommand, client: &Client, now: Timestamp) -> Result<()> {
    match command {
        RolloutCommand::List { mesh, output } => {
            let (body, all) = require_list(mesh.as_deref(), client).await?;
            print!("{}", format_body(*output, &body, |_: &List<Rollout>| text::format_list(&all, *output, now))?);
        }
        RolloutCommand::Status { rollout, timeout, output } => {
            follow(&find(rollout, client).await?.key(), *timeout, *output, client).await?;
        }
        RolloutCommand::Promote { rollout, full } => {
            let rollout = find(rollout, client).await?;
            let stage = if *full { rollout.spec.strategy.stages.len() } else { rollout.status.stages.len() };
            ensure!(stage > 0, "rollout {} is in no stage: {}", rollout.name, rollout.status.message);
            client
                .post(&format!("{}/_promote", path(&rollout.key())), &PromoteRequest { stage: stage.try_into()? })
                .await?;
            println!("Rollout {0} is promoted. Follow it with: kumactl rollout status {0}", rollout.name);
        }
        RolloutCommand::Abort(rollout) => {
            let rollout = find(rollout, client).await?;
            client.post(&format!("{}/_abort", path(&rollout.key())), &serde_json::json!({})).await?;
            println!("Rollout {} is aborted. Its proxies return to the previous policies.", rollout.name);
            text::note_connections(&rollout.spec).iter().for_each(|note| println!("{note}"));
        }
        RolloutCommand::Undo { rollout, force, manifest } => {
            undo(&find(rollout, client).await?, UndoRequest { force: *force }, *manifest, client).await?
        }
        RolloutCommand::Canary(flags) => canary::run(flags, client).await?,
    }
    Ok(())
}

async fn undo(rollout: &Rollout, request: UndoRequest, prints_manifest: bool, client: &Client) -> Result<()> {
    if prints_manifest {
        ensure!(rollout.status.phase == RolloutPhase::Completed, "rollout {} is not completed", rollout.name);
        let form =
            rollout.labels.get(model::labels::NAMESPACE).map_or(Form::Universal, |it| Form::Kubernetes(Some(it)));
        manifest::print_rollout(&rollout.spec.build_undo(&rollout.status)?, &rollout.mesh, form);
        return Ok(());
    }
    let report: ApplyReport = client.post(&format!("{}/_undo", path(&rollout.key())), &request).await?.decode()?;
    let key = report.rollout.as_ref().and_then(NamedResource::key).context("the response names no rollout")?;
    println!("Rollout {} restores the policies from before rollout {}.", key.name, rollout.name);
    follow(&key, None, Format::Table, client).await
}

fn path(key: &Key) -> String {
    item_path(MESH_ROLLOUT, &key.mesh, &key.name)
}

/// The response, and its rollouts with the newest first; `None` if the control plane has no such kind.
async fn list(mesh: Option<&str>, client: &Client) -> Result<Option<(Json, Vec<Rollout>)>> {
    let path = mesh.map_or_else(|| format!("/{}", MESH_ROLLOUT.path), |mesh| list_path(MESH_ROLLOUT, mesh));
    let Some(body) = client.if_supported(pages::all(client, &path)).await? else { return Ok(None) };
    let mut all =
        Vec::from_iter(body.decode::<List<Rollout>>()?.items.into_iter().map(Rollout::without_outdated_status));
    all.sort_by_key(|rollout| Reverse(rollout.creation_time));
    Ok(Some((body, all)))
}

async fn require_list(mesh: Option<&str>, client: &Client) -> Result<(Json, Vec<Rollout>)> {
    list(mesh, client).await?.context("this control plane has no rollouts: it runs Kuma, or an older release")
}

async fn find(RolloutName { name, mesh }: &RolloutName, client: &Client) -> Result<Rollout> {
    let (_, all) = require_list(mesh.as_deref(), client).await?;
    let (mut found, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| match name {
        Some(name) => it.name == *name || it.labels.get(model::labels::DISPLAY_NAME) == Some(name),
        None => !it.status.phase.has_ended(),
    });
    // The others wait for the one that runs.
    if name.is_none() && found.iter().any(|it| it.status.phase.is_active()) {
        found.retain(|it| it.status.phase.is_active());
    }
    if found.len() > 1 {
        let names = Vec::from_iter(found.iter().map(|it| format!("{} --mesh {}", it.name, it.mesh)));
        bail!("there are several rollouts, so name one: {}", names.join(", "));
    }
    match (found.pop(), name) {
        (Some(rollout), _) => Ok(rollout),
        (None, Some(name)) => match others.iter().find(|it| !it.status.phase.has_ended()) {
            Some(open) => bail!("there is no rollout {name:?}, but {} has not ended", open.name),
            None => bail!("there is no rollout {name:?}: see `kumactl rollout list`"),
        },
        (None, None) => {
            others.into_iter().next().context("there is no rollout: start one with `kumactl apply --stages`")
        }
    }
}

/// The name of an open rollout in the mesh of a policy that does not change that policy. A new rollout would wait for it.
pub(super) async fn find_unrelated(policy: &Key, client: &Client) -> Result<Option<String>> {
    let (_, all) = require_list(Some(&policy.mesh), client).await?;
    let open = Vec::from_iter(all.into_iter().filter(|it| !it.status.phase.has_ended()));
    let is_running = open.iter().any(|it| it.status.phase.is_active() && it.changes(policy));
    Ok(open.into_iter().rfind(|it| !is_running && !it.changes(policy)).map(|it| it.name))
}

/// Follows the rollouts among these resources, and those that are changing one of them. Then it fails unless the policies among
/// `expected` are stored with these specs.
pub(super) async fn follow_changes_of(
    keys: &[Key],
    expected: &[(Key, Spec)],
    timeout: Option<Duration>,
    client: &Client,
) -> Result<()> {
    let listed = if keys.iter().any(|key| key.kind.is_policy) { list(None, client).await? } else { None };
    let all = listed.map(|(_, all)| all).unwrap_or_default();
    let changing = all.iter().filter(|it| !it.status.phase.has_ended() && keys.iter().any(|key| it.changes(key)));
    let named = keys.iter().filter(|key| key.kind == MESH_ROLLOUT).cloned();
    let mut followed = BTreeSet::new();
    for key in named.chain(changing.map(Rollout::key)).filter(|key| followed.insert(key.clone())) {
        follow(&key, timeout, Format::Table, client).await?;
    }
    let mut differing = Vec::new();
    for (key, stored) in stored_specs::list_different(expected, client).await? {
        let newest = all.iter().find(|rollout| rollout.changes(key));
        newest.filter(|it| it.status.phase.has_ended()).map_or(Ok(()), to_result)?;
        differing
            .extend(stored.map(|_| format!("{key} is stored with another spec than in the file: see `kumactl diff`")));
    }
    ensure!(differing.is_empty(), NotEverywhere::Refused(first_lines(differing.into_iter())));
    Ok(())
}

/// Prints the progress of a rollout until it ends or needs an operator.
///
/// # Errors
/// [`NotEverywhere`], unless it has completed.
pub(super) async fn follow(key: &Key, timeout: Option<Duration>, format: Format, client: &Client) -> Result<()> {
    let started = Instant::now();
    let mut answered = Instant::now();
    let mut shown = String::new();
    loop {
        let is_late = timeout.is_some_and(|timeout| started.elapsed() >= timeout);
        match client.get_json(&path(key)).await {
            Ok(body) => {
                let rollout = body.decode::<Rollout>()?.without_outdated_status();
                if is_late || rollout.status.phase.has_ended() || rollout.needs_operator() {
                    let gap = if shown.is_empty() { "" } else { "\n" };
                    let changes = read_changes(key, client).await;
                    let describe = |_: &Rollout| format!("{gap}{}", text::format_details(&rollout, &changes));
                    print!("{}", format_body(format, &body, describe)?);
                    return Ok(to_result(&rollout)?);
                }
                let line = text::format_progress(&rollout);
                if format.is_text() && line != shown && !line.is_empty() {
                    println!("{line}");
                    shown = line;
                }
                answered = Instant::now();
            }
            Err(error) => {
                let is_refused =
                    error.downcast_ref::<ApiError>().is_some_and(|it| [401, 403, 404].contains(&it.status));
                if is_late || answered.elapsed() > if is_refused { ARRIVAL_MAX } else { OUTAGE_MAX } {
                    bail!("could not follow rollout {}, see `kumactl rollout list`: {error:#}", key.name);
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The result of a rollout matters more than its differences, so an error is only a warning.
async fn read_changes(key: &Key, client: &Client) -> RolloutChanges {
    let changes = client.fetch(&format!("{}/_changes", path(key))).await;
    changes
        .inspect_err(|error| eprintln!("Warning: could not read the changes of the rollout: {error:#}"))
        .unwrap_or_default()
}

fn to_result(rollout @ Rollout { name, status, .. }: &Rollout) -> Result<(), NotEverywhere> {
    Err(match status.phase {
        RolloutPhase::Completed => return Ok(()),
        phase if phase.has_ended() && status.holds_policies() => {
            NotEverywhere::Refused(format!("rollout {name} holds the stored policies back: {}", status.message))
        }
        phase if phase.has_ended() => {
            NotEverywhere::Refused(format!("rollout {name} has not written its policies: {}", status.message))
        }
        _ if rollout.needs_operator() => NotEverywhere::Paused(format!(
            "the rollout is paused: run `kumactl rollout promote {name}` or `kumactl rollout abort {name}`"
        )),
        _ => NotEverywhere::Late(format!(
            "the rollout is still in progress: follow it with `kumactl rollout status {name}`"
        )),
    })
}
