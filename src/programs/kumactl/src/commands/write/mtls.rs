//! `kumactl install mtls`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use api_types::{BrokenCalls, ObservedPermissions, PreviewReport, WriteAction, WriteRequest};
use call_stats::ANONYMOUS_CALLERS_MAX;
use model::defaults::security::{build_generated_identity, is_default_identity_name};
use model::kinds::mesh::{Mesh, MeshMode};
use model::kinds::mesh_trust::rollout::TRUST_ZONES;
use model::registry::{DATAPLANE, MESH, MESH_GATEWAY, MESH_IDENTITY, MESH_TRAFFIC_PERMISSION, ZONE};
use model::{Kind, Kri, Labels, Timestamp, labels, spiffe};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{apply, diff, preview_text, send};
use crate::cli::MtlsFlags;
use crate::client::{Client, ServerSettings};
use crate::commands::wait;
use crate::names::Subject;
use crate::pages::List;
use crate::resources::{self, ResourceHeader};

const IDENTITY: &str = "identity";
const PERMISSION: &str = "allow-all";

/// The stored time of a call can be an hour too early.
const RECENT: Duration = Duration::from_secs(2 * 3600);

/// Writes the resources with which each call needs mTLS and a permission, and waits until they are in effect. On Kubernetes, it prints them.
///
/// # Errors
/// If that would break calls, or replace an identity or a permission.
pub(crate) async fn run(flags: &MtlsFlags, client: &Client) -> Result<()> {
    let mesh = &flags.mesh;
    let settings = ServerSettings::fetch(client).await?;
    ensure!(
        settings.is_global() || settings.zone().global_address.is_empty(),
        "this zone has a global control plane: run the command there, so that all zones get mTLS and trust each other"
    );
    resources::require_mesh(Subject::Kind(MESH_IDENTITY), mesh, client).await?;
    let request = WriteRequest { apply: build_documents(flags, &settings, client).await?, ..WriteRequest::default() };
    let preview: PreviewReport = diff::preview(&request, client).await?.decode()?;
    let is_refused = preview.resources.iter().any(|it| it.action == WriteAction::Refused);
    ensure!(!is_refused, "{}", preview_text::describe(&preview));
    let mut identities = list_names(MESH_IDENTITY, mesh, client).await?;
    identities.retain(|name| !is_default_identity_name(mesh, name));
    check_replacements(&preview, &identities)?;
    diff::print_warnings(&preview);
    if !flags.force && !flags.dry_run {
        check_calls(&preview, flags.allow_all)?;
        if preview.effects.meshes.iter().any(|it| it.effect.broken_calls.total > 0) {
            check_plaintext_clients(mesh, client).await?;
        }
    }
    let text = model::yaml::to_string_multiple(&request.apply);
    if flags.dry_run || settings.system_namespace().is_some() {
        print!("{text}");
        if !flags.dry_run {
            eprintln!("mTLS is turned on when kubectl applies these manifests.");
        }
        return Ok(());
    }
    ensure!(
        build_documents(flags, &settings, client).await? == request.apply,
        "the Mesh or its zones have changed during the preview: run the command again"
    );
    let written =
        apply::parse(&[crate::manifests::SourceFile { name: "the generated resources".to_owned(), text }], &[].into())?;
    send::write(&request, "", &written, client).await?;
    let keys = Vec::from_iter(written.into_iter().map(|it| it.key));
    wait::for_resources(&keys, apply::WAIT_TIMEOUT, client).await?;
    let rule = if flags.allow_all { "All workloads may call each other" } else { "Each call needs a permission" };
    println!("mTLS is on in mesh {mesh}. {rule}.");
    Ok(())
}

/// The identity follows the permission, and the Mesh follows the identity, because `kubectl` writes them one by one.
async fn build_documents(flags: &MtlsFlags, settings: &ServerSettings, client: &Client) -> Result<Vec<Value>> {
    let mesh = &flags.mesh;
    let build = |kind: Kind, name: &str, spec: Value| match settings.system_namespace() {
        Some(namespace) => {
            let metadata = json!({"name": name, "namespace": namespace, "labels": {labels::MESH: mesh}});
            model::crd::build_object(kind.name, &metadata, &spec)
        }
        None => json!({"type": kind.name, "mesh": mesh, "name": name, "spec": spec}),
    };
    // On Kubernetes, the resources of all meshes share a namespace.
    let is_shared = settings.system_namespace().is_some() && mesh != "default";
    let qualify = |name: &str| if is_shared { format!("{name}-{mesh}") } else { name.to_owned() };
    let mut documents = Vec::new();
    if flags.allow_all {
        let zones =
            if settings.is_global() { list_names(ZONE, "", client).await? } else { vec![settings.zone().name.clone()] };
        ensure!(!zones.is_empty(), "--allow-all names each zone, and none has joined: join them first");
        let mut allow = Vec::new();
        for zone in zones {
            let domain = spiffe::trust_domain(None, mesh, &Labels::new(), &zone)?;
            allow.push(json!({"spiffeID": {"type": "Prefix", "value": format!("spiffe://{domain}/")}}));
        }
        documents.push(build(
            MESH_TRAFFIC_PERMISSION,
            &qualify(PERMISSION),
            json!({"rules": [{"default": {"allow": allow}}]}),
        ));
    }
    documents.push(build(MESH_IDENTITY, &qualify(IDENTITY), build_generated_identity()));
    documents.extend(update_mesh(mesh, settings, client).await?);
    Ok(documents)
}

/// The stored Mesh without the mode `Plaintext`, and on a global control plane with the label that makes its zones trust each
/// other. `None` if that changes nothing.
async fn update_mesh(mesh: &str, settings: &ServerSettings, client: &Client) -> Result<Option<Value>> {
    let stored: Value = client.fetch(&resources::item_path(MESH, "", mesh)).await?;
    let mut document = stored.clone();
    if stored["mode"] == MeshMode::Plaintext.as_str() {
        document["mode"] = MeshMode::Encrypted.as_str().into();
    }
    if settings.is_global() {
        let previous = std::mem::replace(&mut document["labels"][TRUST_ZONES], labels::ENABLED.into());
        ensure!(
            previous.is_null() || previous == labels::ENABLED,
            "the label {TRUST_ZONES} of the Mesh is {previous}, so calls between zones would fail: set it to \"enabled\""
        );
    }
    if document == stored || settings.system_namespace().is_none() {
        return Ok((document != stored).then_some(document));
    }
    let mut own_labels = Labels::deserialize(&document["labels"]).unwrap_or_default();
    own_labels.retain(|key, _| !labels::COMPUTED.contains(&key.as_str()));
    let metadata = json!({"name": mesh, "labels": own_labels});
    Ok(Some(model::crd::build_object(MESH.name, &metadata, &Mesh::deserialize(&document)?)))
}

async fn list_names(kind: Kind, mesh: &str, client: &Client) -> Result<Vec<String>> {
    let list: List<ResourceHeader> = resources::list_all(Subject::Kind(kind), mesh, client).await?.decode()?;
    Ok(list.items.into_iter().map(|it| it.name).collect())
}

fn check_replacements(preview: &PreviewReport, identities: &[String]) -> Result<()> {
    for outcome in
        preview.resources.iter().filter(|it| [WriteAction::Created, WriteAction::Updated].contains(&it.action))
    {
        let kind = &outcome.resource.kind;
        let name = &outcome.resource.name;
        if let Some(existing) = identities.first().filter(|_| kind == MESH_IDENTITY.name) {
            bail!(
                "the mesh already has the MeshIdentity {existing:?}: see `kumactl inspect identity`, and edit it instead"
            );
        }
        ensure!(
            kind != MESH_TRAFFIC_PERMISSION.name || outcome.action == WriteAction::Created,
            "the {kind} {name:?} exists with other rules: edit it, and omit --allow-all"
        );
    }
    Ok(())
}

fn check_calls(preview: &PreviewReport, allows_all: bool) -> Result<()> {
    ensure!(preview.unknown.is_empty(), "not all zones and replicas answer: see `kumactl check`, or add --force");
    // Each port has an item for the clients without a proxy that it could have.
    let is_for_plaintext = |calls: &BrokenCalls| {
        let is_gateway = Kri::parse(&calls.service_kri).is_some_and(|it| it.kind == MESH_GATEWAY);
        !is_gateway && calls.callers.items.iter().all(|caller| caller.foreign)
    };
    let mut lists = preview.effects.meshes.iter().map(|it| &it.effect.broken_calls);
    ensure!(
        lists.clone().flat_map(|list| &list.items).all(is_for_plaintext),
        "with mTLS, calls without a permission would be denied. Write permissions first, or add --allow-all. \
         If nobody needs these calls, add --force"
    );
    ensure!(
        allows_all || preview.complete && lists.all(|list| list.items.len() == list.total),
        "it is not known whether all calls have a permission: add --allow-all, or --force"
    );
    Ok(())
}

async fn check_plaintext_clients(mesh: &str, client: &Client) -> Result<()> {
    let observed = client.fetch(&format!("/meshes/{mesh}/_observed-permissions")).await?;
    let proxies: List<Value> = resources::list_all(Subject::Kind(DATAPLANE), mesh, client).await?.decode()?;
    let addresses = BTreeSet::from_iter(proxies.items.iter().filter_map(|it| it["networking"]["address"].as_str()));
    let lines = describe_plaintext_clients(&observed, &addresses, clock::now() - RECENT);
    ensure!(
        lines.is_empty(),
        "mTLS refuses clients without a proxy, and this mesh may have some:\n  {}\n\
         Give such clients a proxy, or make their ports permissive (docs/tasks/mtls.md). Then add --force",
        lines.join("\n  ")
    );
    Ok(())
}

/// The calls after `oldest` from addresses without a proxy, and why there may be more.
fn describe_plaintext_clients(
    observed: &ObservedPermissions,
    proxies: &BTreeSet<&str>,
    oldest: Timestamp,
) -> Vec<String> {
    let mut lines = Vec::new();
    let mut counts = BTreeMap::<&str, usize>::new();
    for call in observed.without_identity.iter().filter(|it| it.last_call > oldest) {
        *counts.entry(&call.server).or_default() += 1;
        lines.extend((!proxies.contains(&*call.caller)).then(|| call.to_string()));
    }
    counts.retain(|_, count| *count >= ANONYMOUS_CALLERS_MAX);
    if !counts.is_empty() {
        let ports = Vec::from_iter(counts.into_keys()).join(", ");
        lines.push(format!("For {ports}, only the last {ANONYMOUS_CALLERS_MAX} callers are known."));
    }
    lines.iter().chain(&observed.gaps).map(|line| model::printable(line)).collect()
}

#[cfg(test)]
mod tests {
    use api_types::SeenCall;

    use super::*;

    #[test]
    fn unknown_callers_count_as_clients_without_a_proxy() {
        let oldest = Timestamp::UNIX_EPOCH;
        let proxies = BTreeSet::from(["a", "b", "c", "d", "e"]);
        for (callers, last_call, gap, expected) in [
            ("a b c d", oldest + RECENT, None, ""),
            ("a b c d x", oldest, None, ""),
            ("a x", oldest + RECENT, None, "x last called db:5432 at 1970-01-01T02:00:00Z"),
            ("a b c d e", oldest + RECENT, None, "For db:5432, only the last 5 callers are known."),
            ("a", oldest, Some("Proxies are offline."), "Proxies are offline."),
        ] {
            let build_call = |caller: &str| SeenCall {
                caller: caller.into(),
                server: "db:5432".into(),
                last_call,
                edges: Vec::new(),
            };
            let observed = ObservedPermissions {
                without_identity: callers.split(' ').map(build_call).collect(),
                gaps: Vec::from_iter(gap.map(str::to_owned)),
                ..ObservedPermissions::default()
            };
            assert_eq!(describe_plaintext_clients(&observed, &proxies, oldest).concat(), expected);
        }
    }
}
