//! `kumactl export`: the resources that another control plane needs.

mod federation;
mod former_identities;

use anyhow::{Context, Result, bail};
use api_types::{ControlPlaneIndex, ResourceTypes, ServedResourceType};
use model::kinds::secret::{ENVOY_ADMIN_CA, INTER_CP_CA};
use model::registry::{MESH_ROLLOUT, MESH_SUSPENSION, MESH_TRAFFIC_PERMISSION, by_name};
use model::{Form, Kind, Scope};
use reqwest::Method;
use serde_json::{Value, json};

use crate::cli::ExportFlags;
use crate::client::{ApiError, Client};
use crate::output::resource_yaml;
use crate::pages;
use crate::resources::{item_path, list_path};

/// Secrets that belong to one control plane and are never exported.
const OWN_SECRETS: &[&str] = &[ENVOY_ADMIN_CA, INTER_CP_CA];

/// Signing keys of user tokens. They come last, because importing them can make the current token invalid.
const USER_TOKEN_KEY_PREFIX: &str = "user-token-signing-key";

/// Fields of a Kubernetes object that are valid only in its cluster.
const CLUSTER_FIELDS: &[&str] = &["resourceVersion", "ownerReferences", "uid", "generation", "managedFields"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Profile {
    Federation,
    FederationWithPolicies,
    /// What a zone has received from the administrator of the global control plane.
    FromGlobal,
    All,
    NoDataplanes,
}

impl Profile {
    fn parse(text: &str) -> Result<Self> {
        Ok(match text {
            "federation" => Self::Federation,
            "federation-with-policies" => Self::FederationWithPolicies,
            "from-global" => Self::FromGlobal,
            "all" => Self::All,
            "no-dataplanes" => Self::NoDataplanes,
            other => bail!(
                "invalid --profile {other:?}: use federation, federation-with-policies, from-global, all or \
                 no-dataplanes"
            ),
        })
    }

    fn is_federation(self) -> bool {
        matches!(self, Self::Federation | Self::FederationWithPolicies | Self::FromGlobal)
    }

    fn takes(self, ty: &ServedResourceType) -> bool {
        match self {
            Self::All => true,
            Self::NoDataplanes => !matches!(ty.name.as_str(), "Dataplane" | "DataplaneInsight"),
            Self::Federation | Self::FederationWithPolicies | Self::FromGlobal => ty.include_in_federation,
        }
    }
}

/// Prints the resources of a control plane.
///
/// # Errors
/// If the profile or format is unknown, or the control plane returns an error.
pub(crate) async fn run(flags: &ExportFlags, client: &Client) -> Result<()> {
    crate::version::check(client).await;
    if let Ok(ControlPlaneIndex {
        cluster_id: cluster, instance_id: instance, product, version, hostname: host, ..
    }) = client.index().await
    {
        println!(
            "# Product: {product}, Version: {version}, Hostname: {host}, ClusterId: {cluster}, InstanceId: {instance}"
        );
    }
    let profile = Profile::parse(&flags.profile)?;
    if !matches!(flags.format.as_str(), "universal" | "kubernetes") {
        bail!("invalid --format {:?}: use universal or kubernetes", flags.format);
    }
    let mut types: ResourceTypes = client.fetch("/_resources").await?;
    // An import would start them again, also the rollouts that were reverted.
    types.resources.retain(|ty| ![MESH_ROLLOUT.name, MESH_SUSPENSION.name].contains(&&*ty.name));
    for omission in omissions(profile, flags.include_admin, &types.resources) {
        eprintln!("WARNING: {omission}");
    }
    let meshes = items(client, "/meshes").await.context("failed to list meshes")?;
    let mut resources = Vec::new();
    for kind in chosen(profile, flags.include_admin, &types.resources) {
        resources.extend(list_readable(client, kind, &meshes).await?.into_iter().map(|document| (kind, document)));
    }
    // No control plane accepts these, and each generates its own.
    resources.retain(|(_, document)| document["labels"][model::labels::MANAGED_BY].is_null());
    if profile == Profile::Federation {
        resources.retain(|(kind, document)| !kind.is_policy || federation::has_default_name(*kind, document));
    }
    if profile == Profile::FromGlobal {
        federation::keep_from_global(&mut resources)?;
    } else if profile.is_federation() {
        federation::leave_out(&mut resources, flags.include_admin, client).await?;
    }
    let mut stand_ins = former_identities::build(flags, &resources, client).await?;
    for (kind, document) in ordered(resources) {
        // They come before the default permission, because `kubectl` writes one resource at a time.
        if kind == MESH_TRAFFIC_PERMISSION {
            stand_ins.drain(..).for_each(|text| print!("---\n{text}"));
        }
        let original_name = document["labels"].get(model::labels::DISPLAY_NAME).cloned();
        let original_name = original_name.filter(|_| profile == Profile::FromGlobal);
        let mut document = edited(profile, kind, document);
        if flags.format == "universal" {
            if let Some(name) = original_name {
                document["name"] = name;
            }
            print!("---\n{}", resource_yaml(&document, kind.form == Form::Proto));
        } else if let Some(mut object) = kubernetes(flags, profile, kind, &document, client).await? {
            if let Some(name) = original_name {
                object["metadata"]["name"] = name;
            }
            print!("---\n{}", model::yaml::to_string(&object));
        }
    }
    Ok(())
}

/// The kinds that users can write but the export leaves out, with the flags that include them.
fn omissions(profile: Profile, include_admin: bool, types: &[ServedResourceType]) -> Vec<String> {
    if profile == Profile::FromGlobal {
        return vec!["Signing keys, and Secrets that were not sent to this zone, are not exported.".to_owned()];
    }
    let mut omissions = Vec::new();
    if profile == Profile::Federation {
        omissions
            .push("Policies are not exported, except the defaults of each mesh: use --profile federation-with-policies or --profile all.".to_owned());
    }
    let writable = types.iter().filter_map(|ty| Some((ty, by_name(&ty.name).filter(|kind| !kind.read_only)?)));
    let (names, flag): (Vec<_>, _) = if profile.is_federation() {
        (writable.filter(|(ty, _)| !ty.include_in_federation).map(|(_, kind)| kind.name).collect(), "--profile all")
    } else {
        let omitted = writable.filter(|(_, kind)| kind.admin_only && !include_admin);
        (omitted.map(|(_, kind)| kind.name).collect(), "--include-admin")
    };
    if !names.is_empty() {
        omissions.push(format!("These types are not exported without {flag}: {}.", names.join(", ")));
    }
    omissions
}

fn resource_name(document: &Value) -> &str {
    document.get("name").and_then(Value::as_str).unwrap_or_default()
}

/// The kinds of a profile: meshes and their secrets first, gateways before their routes, global secrets last.
fn chosen(profile: Profile, include_admin: bool, types: &[ServedResourceType]) -> Vec<Kind> {
    let mut kinds = Vec::new();
    let mut unknown = Vec::new();
    for ty in types.iter().filter(|ty| profile.takes(ty)) {
        match by_name(&ty.name) {
            // Insights describe what this control plane sees. Another one would refuse them.
            Some(kind) if kind.read_only => {}
            Some(kind) if kind.admin_only && !profile.is_federation() && !include_admin => {}
            Some(kind) => kinds.push(kind),
            None => unknown.push(ty.name.as_str()),
        }
    }
    if !unknown.is_empty() {
        let said =
            format!("The following types won't be exported because they are unknown to kumactl: {}", unknown.join(","));
        println!("# {said}");
        eprintln!("WARNING: {said}. Are you using a compatible version of kumactl?");
    }
    kinds.sort_by_key(|kind| match kind.name {
        "Mesh" => 0,
        "Secret" => 1,
        "MeshGateway" => 2,
        "GlobalSecret" => 4,
        _ => 3,
    });
    kinds
}

/// The resources of a kind. Lists that the user may not read are left out with a warning, unless they are the requested secrets.
async fn list_readable(client: &Client, kind: Kind, meshes: &[Value]) -> Result<Vec<Value>> {
    if kind == model::registry::MESH {
        return Ok(meshes.to_vec());
    }
    let mut all = Vec::new();
    for mesh in if kind.scope == Scope::Mesh { meshes.iter().map(resource_name).collect() } else { vec![""] } {
        let path = list_path(kind, mesh);
        match items(client, &path).await {
            Err(error) if error.downcast_ref::<ApiError>().is_some_and(|it| it.status == 403) => {
                if kind.admin_only {
                    return Err(error.context("to export without secrets, use --profile all without --include-admin"));
                }
                eprintln!("WARNING: The export has only what your roles let you read, and so nothing of {path}.");
            }
            listed => all.extend(listed?),
        }
    }
    Ok(all)
}

/// All items of a list.
async fn items(client: &Client, path: &str) -> Result<Vec<Value>> {
    Ok(pages::all(client, path).await?.decode::<pages::List<Value>>()?.items)
}

/// Drops secrets that are never exported, and moves signing keys of user tokens to the end.
fn ordered(mut resources: Vec<(Kind, Value)>) -> Vec<(Kind, Value)> {
    let is_global_secret = |kind: Kind| kind.name == "GlobalSecret";
    resources.retain(|(kind, document)| !is_global_secret(*kind) || !OWN_SECRETS.contains(&resource_name(document)));
    let is_key = |kind: Kind, document: &Value| {
        is_global_secret(kind) && resource_name(document).starts_with(USER_TOKEN_KEY_PREFIX)
    };
    resources.sort_by_key(|(kind, document)| is_key(*kind, document));
    resources
}

fn edited(profile: Profile, kind: Kind, mut document: Value) -> Value {
    let Some(fields) = document.as_object_mut() else { return document };
    if kind.name == "Mesh" {
        fields.insert("skipCreatingInitialPolicies".to_owned(), json!(["*"]));
    }
    if profile.is_federation()
        && let Some(Value::Object(labels)) = fields.get_mut("labels")
    {
        federation::remove_computed(labels);
        if labels.is_empty() {
            fields.remove("labels");
        }
    }
    document
}

/// The Kubernetes object of a resource; `None` if it is outside the system namespace.
async fn kubernetes(
    flags: &ExportFlags,
    profile: Profile,
    kind: Kind,
    document: &Value,
    client: &Client,
) -> Result<Option<Value>> {
    let mesh = document.get("mesh").and_then(Value::as_str).unwrap_or_default();
    let path = format!("{}?format=k8s", item_path(kind, mesh, resource_name(document)));
    let answer = client.send(Method::GET, &path, None).await?;
    if answer.status.as_u16() != 200 {
        bail!(
            "could not export a resource in the Kubernetes format: HTTP status {}: {}",
            answer.status.as_u16(),
            answer.body
        );
    }
    let mut object: Value = serde_json::from_str(&answer.body).context("the response is not JSON")?;
    let namespace = object.pointer("/metadata/namespace").and_then(Value::as_str).unwrap_or_default();
    if profile != Profile::All && !namespace.is_empty() && namespace != flags.system_namespace {
        let name = resource_name(document);
        eprintln!("WARNING: {kind} {name} is not exported without --profile all: it is outside the system namespace.");
        return Ok(None);
    }
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|name, _| !CLUSTER_FIELDS.contains(&name.as_str()));
        if profile.is_federation()
            && let Some(Value::Object(labels)) = metadata.get_mut("labels")
        {
            federation::remove_computed(labels);
        }
    }
    if kind.name == "Mesh" {
        let mut spec = document.clone();
        if let Some(fields) = spec.as_object_mut() {
            let meta = ["type", "name", "mesh", "creationTime", "modificationTime", "labels", "kri"];
            fields.retain(|name, _| !meta.contains(&name.as_str()));
        }
        object["spec"] = spec;
    }
    Ok(Some(object))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_types_are_named_with_the_flag_that_exports_them() {
        let types =
            [("Secret", true), ("Dataplane", false), ("DataplaneInsight", false)].map(|(name, is_federated)| {
                ServedResourceType { name: name.to_owned(), include_in_federation: is_federated, ..Default::default() }
            });
        let warnings = |profile, include_admin| omissions(profile, include_admin, &types).concat();
        assert!(warnings(Profile::Federation, false).starts_with("Policies are not exported, except"));
        assert_eq!(
            warnings(Profile::FederationWithPolicies, false),
            "These types are not exported without --profile all: Dataplane."
        );
        assert_eq!(warnings(Profile::All, false), "These types are not exported without --include-admin: Secret.");
        assert_eq!(warnings(Profile::All, true), "");
    }
}
