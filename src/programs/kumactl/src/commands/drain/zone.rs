//! Drains a zone, a service in it, or the instances with some labels: writes a MeshDrain to each mesh, usually with a rollout.

use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use api_types::{ApplyReport, NamedResource, WriteRequest};
use model::kinds::mesh_drain::{DrainConf, MeshDrain};
use model::kinds::mesh_rollout::{MeshRollout, RolloutPolicy, RolloutStrategy};
use model::labels::{DISPLAY_NAME, ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE};
use model::registry::MESH_DRAIN;
use model::{Key, Labels};
use serde::Deserialize;
use serde_json::json;

use super::{assessment, remaining};
use crate::cli::{DrainFlags, Format, MoveFlags, SKIP_STAGES_QUERY};
use crate::client::{Client, ServerSettings};
use crate::commands::rollout::manifest::{Form, print_rollout};
use crate::commands::unfinished::NotEverywhere;
use crate::commands::write::send;
use crate::commands::{rollout, wait};
use crate::pages::{self, List};
use crate::resources::list_path;

/// How long the command waits for proxies to accept a drain without steps.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct StoredDrain {
    name: String,
    #[serde(default)]
    labels: Labels,
    spec: MeshDrain,
}

#[derive(Deserialize)]
struct StoredMesh {
    name: String,
}

/// The write of one MeshDrain.
struct DrainWrite {
    mesh: String,
    policy: RolloutPolicy,
}

/// Assesses a drain, moves the calls, and waits for the remaining ones.
pub(super) async fn drain(selection: DrainConf, flags: &DrainFlags, client: &Client) -> Result<()> {
    let moving = &flags.moving;
    let drain = DrainConf { service: moving.service.clone(), percent: flags.percent, ..selection };
    drain.check().into_result().map_err(|violations| anyhow!("{violations}"))?;
    let mut assessments = assessment::fetch(&list_meshes(moving, client).await?, &drain, false, client).await?;
    if moving.dry_run {
        return assessment::report(&assessments, false, moving.output);
    }
    assessments.retain(|_, assessment| assessment.services > 0);
    ensure!(!assessments.is_empty(), "{drain} has no services, so a drain would move no calls");
    assessment::check_standbys(&assessments, moving)?;
    let settings = ServerSettings::fetch(client).await?;
    let policy = RolloutPolicy {
        kind: MESH_DRAIN.name.to_owned(),
        name: name_drain(&drain),
        labels: (!settings.is_global()).then(|| (ORIGIN.to_owned(), ORIGIN_ZONE.to_owned())).into_iter().collect(),
        spec: Some(json!({"default": drain})),
        ..RolloutPolicy::default()
    };
    let writes = assessments.keys().map(|mesh| DrainWrite { mesh: mesh.clone(), policy: policy.clone() });
    let strategy = (!moving.skip_stages && !drain.lost).then(|| moving.to_strategy()).transpose()?;
    if !move_calls(drain.whole_zone(), &Vec::from_iter(writes), strategy, moving, &settings, client).await? {
        return Ok(());
    }
    let is_in_other_zone =
        !settings.is_global() && drain.zone.as_ref().is_some_and(|zone| *zone != settings.zone().name);
    let result = if is_in_other_zone {
        format!(
            "The callers of zone {} have left {drain}, as far as they can. Those of other zones have not",
            settings.zone().name
        )
    } else if drain.moved_percent() < 100 || drain.lost {
        format!("{}% of the calls that can leave {drain} go elsewhere", drain.moved_percent())
    } else {
        remaining::wait_until_idle(&Vec::from_iter(assessments.keys()), &drain, flags.timeout, client).await?;
        format!("No calls or connections remain at {drain}")
    };
    println!("\n{result}. To return the calls, run: kumactl undrain {}", format_arguments(&drain, moving));
    Ok(())
}

/// Deletes the MeshDrains of these instances.
pub(super) async fn undrain(selection: DrainConf, flags: &MoveFlags, client: &Client) -> Result<()> {
    let drain = DrainConf { service: flags.service.clone(), ..selection };
    let settings = ServerSettings::fetch(client).await?;
    let mut writes = Vec::new();
    let mut others = Vec::new();
    for mesh in list_meshes(flags, client).await? {
        for stored in pages::all(client, &list_path(MESH_DRAIN, &mesh)).await?.decode::<List<StoredDrain>>()?.items {
            let name = stored.labels.get(DISPLAY_NAME).unwrap_or(&stored.name).clone();
            let is_of_global = stored.labels.get(ORIGIN).is_some_and(|origin| origin == ORIGIN_GLOBAL);
            if !stored.spec.default.has_same_instances(&drain) {
                others.push(format!("{} is drained in mesh {mesh}", stored.spec.default));
            } else if is_of_global == settings.is_global() {
                let policy =
                    RolloutPolicy { kind: MESH_DRAIN.name.to_owned(), name, delete: true, ..RolloutPolicy::default() };
                writes.push(DrainWrite { mesh: mesh.clone(), policy });
            } else if is_of_global {
                others.push(format!("the global control plane has drained it: undrain it there, or run `kumactl suspend meshdrain {name} --reason TEXT`"));
            } else {
                let zone = stored.labels.get(model::labels::ZONE).map_or("", String::as_str);
                others.push(format!(
                    "zone {zone} has drained it for its own callers: undrain it on the control plane of that zone"
                ));
            }
        }
    }
    if writes.is_empty() {
        let hint = if others.is_empty() {
            "if a drain is in progress, find it with `kumactl rollout list`, and abort it".to_owned()
        } else {
            others.join("; ")
        };
        bail!("this control plane has no drain of {drain}: {hint}");
    }
    let meshes = Vec::from_iter(writes.iter().map(|write| write.mesh.clone()));
    let assessments = assessment::fetch(&meshes, &drain, true, client).await?;
    if flags.dry_run {
        return assessment::report(&assessments, true, flags.output);
    }
    assessment::check_standbys(&assessments, flags)?;
    let strategy = (!flags.skip_stages).then(|| flags.to_strategy()).transpose()?;
    if move_calls(None, &writes, strategy, flags, &settings, client).await? {
        println!("\nThe drain of {drain} has ended.");
        others.iter().for_each(|other| println!("Note: {other}."));
    }
    Ok(())
}

async fn list_meshes(flags: &MoveFlags, client: &Client) -> Result<Vec<String>> {
    if let Some(mesh) = &flags.mesh {
        return Ok(vec![mesh.clone()]);
    }
    Ok(pages::all(client, "/meshes")
        .await?
        .decode::<List<StoredMesh>>()?
        .items
        .into_iter()
        .map(|mesh| mesh.name)
        .collect())
}

/// Starts the change in all meshes, and then waits for each. Returns `false` if it has only printed the resources.
///
/// A zone is often drained because it is down, so `drained_zone` does not have to confirm the change.
async fn move_calls(
    drained_zone: Option<&str>,
    writes: &[DrainWrite],
    strategy: Option<RolloutStrategy>,
    flags: &MoveFlags,
    settings: &ServerSettings,
    client: &Client,
) -> Result<bool> {
    let namespace = settings.system_namespace();
    if flags.manifest {
        writes.iter().for_each(|write| print_manifest(write, strategy.clone(), namespace));
        return Ok(false);
    }
    ensure!(
        namespace.is_none(),
        "this API is read-only. On Kubernetes, add `--manifest | kubectl create -f -` to this command"
    );
    for DrainWrite { mesh, policy } in writes.iter().filter(|_| strategy.is_some()) {
        if let Some(other) = rollout::find_unrelated(&Key::new(MESH_DRAIN, mesh, &policy.name), client).await? {
            bail!(NotEverywhere::Refused(format!(
                "nothing was changed, because the steps would have to wait for rollout {other}: run `kumactl rollout abort {other}` \
                 first, or add --skip-stages to move all calls at once"
            )));
        }
    }
    let mut reports = Vec::new();
    for DrainWrite { mesh, policy } in writes {
        let document = json!({"type": policy.kind, "mesh": mesh, "name": policy.name, "labels": policy.labels, "spec": policy.spec});
        let mut request = WriteRequest { rollout: strategy.clone(), ..WriteRequest::default() };
        if policy.delete { &mut request.delete } else { &mut request.apply }.push(document);
        let report =
            send::write(&request, if strategy.is_some() { "" } else { SKIP_STAGES_QUERY }, &[], client).await?;
        send::follow_rollout(&report, true, None, client).await?;
        reports.push(report);
    }
    let mut result = Ok(true);
    for report in &reports {
        // The rollouts of the other meshes go on, so their results are shown too.
        result = result.and(wait_for_write(report, drained_zone, client).await.map(|()| true));
    }
    result
}

async fn wait_for_write(report: &ApplyReport, drained_zone: Option<&str>, client: &Client) -> Result<()> {
    if let Some(key) = report.rollout.as_ref().and_then(NamedResource::key) {
        return rollout::follow(&key, None, Format::Table, client).await;
    }
    let Some(revision) = report.revision else { return Ok(()) };
    match drained_zone {
        Some(zone) => wait::for_other_zones(revision, zone, DELIVERY_TIMEOUT, client).await,
        None => wait::for_revision(revision, DELIVERY_TIMEOUT, client).await,
    }
}

/// Without steps, the rollout is promoted from its start, so that one form serves both for writes and for deletions.
fn print_manifest(
    DrainWrite { mesh, policy }: &DrainWrite,
    strategy: Option<RolloutStrategy>,
    namespace: Option<&str>,
) {
    let promoted =
        strategy.is_none().then(|| u32::try_from(RolloutStrategy::default().stages.len()).unwrap_or(u32::MAX));
    let rollout = MeshRollout {
        policies: vec![policy.clone()],
        strategy: strategy.unwrap_or_default(),
        promoted,
        ..MeshRollout::default()
    };
    println!("---");
    print_rollout(&rollout, mesh, namespace.map_or(Form::Universal, |namespace| Form::Kubernetes(Some(namespace))));
}

/// The same instances always get the same name, so that a repeated command replaces its policy.
fn name_drain(drain: &DrainConf) -> String {
    let mut name =
        Vec::from_iter(["drain"].into_iter().chain(drain.zone.iter().chain(&drain.service).map(String::as_str)))
            .join("-");
    drain.labels.values().for_each(|value| name += &format!("-{value}"));
    let name = name.to_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    if drain.service.is_none() && drain.labels.is_empty() {
        return name;
    }
    // Other selections can have the same words.
    model::names::synced_name("", &format!("{name:.40}"), &[&drain.to_string()])
}

fn format_arguments(drain: &DrainConf, flags: &MoveFlags) -> String {
    let mut words = match drain.whole_zone() {
        Some(zone) => format!("zone {zone}"),
        None => drain.labels.iter().fold("label".to_owned(), |words, (key, value)| format!("{words} {key}={value}")),
    };
    let zone = drain.zone.clone().filter(|_| !drain.labels.is_empty());
    for (flag, value) in [("zone", &zone), ("service", &drain.service), ("mesh", &flags.mesh)] {
        words.extend(value.as_ref().map(|value| format!(" --{flag} {value}")));
    }
    words
}
