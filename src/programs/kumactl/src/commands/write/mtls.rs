//! `kumactl install mtls`.

use anyhow::{Result, bail, ensure};
use api_types::{PreviewReport, WriteAction, WriteRequest};
use model::kinds::mesh_trust::rollout::TRUST_ZONES;
use model::registry::{MESH, MESH_IDENTITY, MESH_TRAFFIC_PERMISSION, ZONE};
use model::{Kind, Labels, crd, labels, spiffe};
use serde_json::{Value, json};

use super::{apply, diff, send};
use crate::cli::MtlsFlags;
use crate::client::{Client, ServerSettings};
use crate::commands::wait;
use crate::names::Subject;
use crate::pages::List;
use crate::resources::{self, ResourceHeader};

const IDENTITY: &str = "identity";
const PERMISSION: &str = "allow-all";

/// Writes the resources that turn on mTLS, and waits until they are in effect. On Kubernetes, it prints them.
///
/// # Errors
/// If that would break calls, or replace an identity or a permission.
pub(crate) async fn run(flags: &MtlsFlags, client: &Client) -> Result<()> {
    let (mesh, settings) = (&flags.mesh, ServerSettings::fetch(client).await?);
    ensure!(
        settings.is_global() || settings.zone().global_address.is_empty(),
        "this zone has a global control plane: run the command there, so that all zones get mTLS and trust each other"
    );
    resources::require_mesh(Subject::Kind(MESH_IDENTITY), mesh, client).await?;
    let request = WriteRequest { apply: build_documents(flags, &settings, client).await?, ..WriteRequest::default() };
    let preview: PreviewReport = diff::preview(&request, client).await?.decode()?;
    check_replacements(&preview, &list_names(MESH_IDENTITY, mesh, client).await?)?;
    diff::print_warnings(&preview);
    if !flags.force && !flags.dry_run {
        check_calls(&preview)?;
    }
    if flags.dry_run || settings.system_namespace().is_some() {
        print!("{}", model::yaml::to_string_multiple(&request.apply));
        if !flags.dry_run {
            eprintln!("mTLS is turned on when kubectl applies these manifests.");
        }
        return Ok(());
    }
    let report = send::write(
        &request,
        &apply::parse(&[model::yaml::to_string_multiple(&request.apply).into()], &[].into())?,
        client,
    )
    .await?;
    let keys = Vec::from_iter(report.resources.iter().filter_map(|it| it.resource.key()));
    wait::for_resources(&keys, apply::WAIT_TIMEOUT, client).await?;
    let rule = if flags.allow_all { "All workloads may call each other" } else { "Each call needs a permission" };
    println!("mTLS is on in mesh {mesh}. {rule}.");
    Ok(())
}

/// The identity comes last, because `kubectl` writes them one by one.
async fn build_documents(flags: &MtlsFlags, settings: &ServerSettings, client: &Client) -> Result<Vec<Value>> {
    let mesh = &flags.mesh;
    let build = |kind: Kind, name: &str, spec: Value| match settings.system_namespace() {
        Some(namespace) => {
            let metadata = json!({"name": name, "namespace": namespace, "labels": {labels::MESH: mesh}});
            json!({"apiVersion": format!("{}/{}", crd::GROUP, crd::VERSION), "kind": kind.name, "metadata": metadata, "spec": spec})
        }
        None => json!({"type": kind.name, "mesh": mesh, "name": name, "spec": spec}),
    };
    // On Kubernetes, the resources of all meshes share a namespace.
    let is_shared = settings.system_namespace().is_some() && mesh != "default";
    let qualify = |name: &str| if is_shared { format!("{name}-{mesh}") } else { name.to_owned() };
    let mut documents = Vec::new();
    if settings.is_global() {
        documents.extend(label_mesh(mesh, settings, client).await?);
    }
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
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    let spec =
        json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": {"type": "Bundled", "bundled": bundled}});
    documents.push(build(MESH_IDENTITY, &qualify(IDENTITY), spec));
    Ok(documents)
}

/// The stored Mesh with the label that makes its zones trust each other; `None` if somebody has already set that label.
async fn label_mesh(mesh: &str, settings: &ServerSettings, client: &Client) -> Result<Option<Value>> {
    let is_object = settings.system_namespace().is_some();
    let path = resources::item_path(MESH, "", mesh) + if is_object { "?format=k8s" } else { "" };
    let mut document: Value = client.fetch(&path).await?;
    let metadata = if is_object { &mut document["metadata"] } else { &mut document };
    if let Some(fields) = metadata.as_object_mut().filter(|_| is_object) {
        fields.retain(|name, _| ["name", "labels", "annotations"].contains(&name.as_str()));
    }
    let previous = std::mem::replace(&mut metadata["labels"][TRUST_ZONES], labels::ENABLED.into());
    Ok(previous.is_null().then_some(document))
}

async fn list_names(kind: Kind, mesh: &str, client: &Client) -> Result<Vec<String>> {
    let list: List<ResourceHeader> = resources::list_all(Subject::Kind(kind), mesh, client).await?.decode()?;
    Ok(list.items.into_iter().map(|it| it.name).collect())
}

fn check_replacements(preview: &PreviewReport, identities: &[String]) -> Result<()> {
    for outcome in
        preview.resources.iter().filter(|it| [WriteAction::Created, WriteAction::Updated].contains(&it.action))
    {
        let (kind, name) = (&outcome.resource.kind, &outcome.resource.name);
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

fn check_calls(preview: &PreviewReport) -> Result<()> {
    ensure!(preview.unknown.is_empty(), "not all zones and replicas answer: see `kumactl check`, or add --force");
    let broken = preview.effects.meshes.iter().flat_map(|it| &it.effect.broken_calls.items);
    let callers = Vec::from_iter(broken.flat_map(|calls| &calls.callers.items));
    ensure!(
        callers.iter().all(|caller| caller.foreign),
        "with mTLS, the calls above would be denied. Write permissions for them first, or add --allow-all. \
         If nobody needs them, add --force"
    );
    // Every port could have clients without a proxy, so only those count that are calling.
    ensure!(
        callers.iter().all(|caller| caller.calls_per_second.is_none_or(|rate| rate <= 0.0)),
        "with mTLS, the clients without a proxy would be refused. Accept them first (docs/tasks/mtls.md#accept-callers-without-a-proxy), \
         or add --force"
    );
    Ok(())
}
