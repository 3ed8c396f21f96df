//! `kumactl suspend` and `kumactl resume`: write and delete the MeshSuspension of a policy.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api_types::WriteRequest;
use jiff::Timestamp;
use model::kinds::duration::GoDuration;
use model::kinds::mesh_suspension::{DURATION_MAX, MeshSuspension, SuspendedPolicy};
use model::labels::{MESH, ORIGIN, ORIGIN_ZONE};
use model::registry::MESH_SUSPENSION;
use serde::Deserialize;
use serde_json::json;

use super::send;
use crate::cli::{PolicyName, SuspendFlags};
use crate::client::{Client, ServerSettings};
use crate::commands::wait;
use crate::names;
use crate::pages::{self, List};
use crate::resources::list_path;

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredSuspension {
    name: String,
    creation_time: Timestamp,
    spec: MeshSuspension,
}

/// Suspends a policy, or changes the end of its suspension, and waits for the proxies.
///
/// # Errors
/// If the control plane is no zone, or has no such policy from its global control plane.
pub(crate) async fn suspend(flags: &SuspendFlags, client: &Client, now: Timestamp) -> Result<()> {
    let mesh = &flags.policy.mesh;
    let settings = fetch_zone_settings(client).await?;
    let (policy, stored) = find_suspension(&flags.policy, client).await?;
    // The duration of a suspension counts from its creation.
    let elapsed_s = stored.as_ref().map_or(0, |it| (now.as_second() - it.creation_time.as_second()).max(0));
    let duration = GoDuration { nanos: flags.duration.nanos.saturating_add(GoDuration::from_secs(elapsed_s).nanos) };
    ensure!(
        elapsed_s == 0 || duration.to_std() <= DURATION_MAX,
        "--for: a suspension lasts at most 168h, and this one began {} ago: choose a shorter time, or run `kumactl resume` first",
        GoDuration::from_secs(elapsed_s)
    );
    let name = stored.map_or_else(|| name_suspension(&policy), |it| it.name);
    let spec = MeshSuspension { policy, duration, reason: flags.reason.clone() };
    if let Some(namespace) = settings.system_namespace() {
        let name = name.trim_end_matches(&format!(".{namespace}"));
        let metadata = json!({"name": name, "namespace": namespace, "labels": {MESH: mesh, ORIGIN: ORIGIN_ZONE}});
        print!("{}", model::yaml::to_string(&model::crd::build_object(MESH_SUSPENSION.name, &metadata, &spec)));
        anyhow::bail!(
            "nothing was suspended, because this API is read-only. On Kubernetes, add `| kubectl apply -f -` to this command"
        );
    }
    let document = json!({"type": MESH_SUSPENSION.name, "mesh": mesh, "name": name, "labels": {ORIGIN: ORIGIN_ZONE}, "spec": spec});
    write_and_wait(WriteRequest { apply: vec![document], ..WriteRequest::default() }, client).await?;
    let SuspendedPolicy { kind, name } = &spec.policy;
    println!("This zone ignores {kind} {name} for {}. Fix it on the global control plane before then.", flags.duration);
    Ok(())
}

/// Ends a suspension, and waits for the proxies.
///
/// # Errors
/// If the policy is not suspended.
pub(crate) async fn resume(policy: &PolicyName, client: &Client) -> Result<()> {
    fetch_zone_settings(client).await?;
    let (SuspendedPolicy { kind, name }, stored) = find_suspension(policy, client).await?;
    let stored =
        stored.with_context(|| format!("{kind} {name} is not suspended: see `kumactl get meshsuspensions`"))?;
    let document = json!({"type": MESH_SUSPENSION.name, "mesh": policy.mesh, "name": stored.name});
    write_and_wait(WriteRequest { delete: vec![document], ..WriteRequest::default() }, client).await
}

async fn fetch_zone_settings(client: &Client) -> Result<ServerSettings> {
    let settings = ServerSettings::fetch(client).await?;
    ensure!(
        !settings.is_global(),
        "policies are suspended in a zone: on the global control plane, edit or delete the policy"
    );
    Ok(settings)
}

async fn find_suspension(policy: &PolicyName, client: &Client) -> Result<(SuspendedPolicy, Option<StoredSuspension>)> {
    let kind = names::parse_resource_type(&policy.kind)?.single_kind().filter(|kind| kind.is_policy);
    let kind =
        kind.with_context(|| format!("{} is no type of policy: use one such as meshtrafficpermission", policy.kind))?;
    let wanted = SuspendedPolicy { kind: kind.name.to_owned(), name: policy.name.clone() };
    let all =
        pages::all(client, &list_path(MESH_SUSPENSION, &policy.mesh)).await?.decode::<List<StoredSuspension>>()?;
    let stored = all.items.into_iter().find(|suspension| suspension.spec.policy == wanted);
    Ok((wanted, stored))
}

fn name_suspension(SuspendedPolicy { kind, name }: &SuspendedPolicy) -> String {
    model::names::synced_name("", &format!("{:.40}", name.replace(['.', '_'], "-")), &[kind, name])
}

async fn write_and_wait(request: WriteRequest, client: &Client) -> Result<()> {
    match send::write(&request, "", &[], client).await?.revision {
        Some(revision) => wait::for_revision(revision, DELIVERY_TIMEOUT, client).await,
        None => Ok(()),
    }
}
