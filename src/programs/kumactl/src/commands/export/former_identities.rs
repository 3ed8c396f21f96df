//! Keeps the servers of deleted MeshIdentities closed in the control plane that gets an export.
//!
//! The default permission does not apply to them, but only the exporting control plane has recorded that. So the export has a copy of
//! the default identity for each of their selectors, which issues the same SPIFFE IDs and has the same effect.

use anyhow::Result;
use api_types::IdentityReport;
use model::Kind;
use model::defaults::security::is_default_identity_name;
use model::labels::MESH;
use model::registry::MESH_IDENTITY;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cli::ExportFlags;
use crate::client::{Client, escaped};
use crate::output::resource_yaml;

/// A MeshIdentity as the REST API lists it.
#[derive(Deserialize)]
struct ExportedIdentity {
    mesh: String,
    name: String,
    spec: Value,
}

/// The YAML documents of these copies, in the format of the export.
pub(super) async fn build(flags: &ExportFlags, exported: &[(Kind, Value)], client: &Client) -> Result<Vec<String>> {
    let identities = exported.iter().filter(|(kind, _)| *kind == MESH_IDENTITY).map(|(_, document)| document);
    let mut identities = identities.map(ExportedIdentity::deserialize).collect::<Result<Vec<_>, _>>()?;
    identities.retain(|it| is_default_identity_name(&it.mesh, &it.name));
    identities.dedup_by_key(|it| it.mesh.clone());
    let mut documents = Vec::new();
    for ExportedIdentity { mesh, spec, .. } in &identities {
        let report: IdentityReport = client.fetch(&format!("/meshes/{}/_identity", escaped(mesh))).await?;
        for (number, labels) in (1..).zip(report.former_selectors) {
            let name = format!("former-identity-{mesh}-{number}");
            let mut spec = spec.clone();
            spec["selector"] = json!({"dataplane": {"matchLabels": labels}});
            documents.push(if flags.format == "universal" {
                resource_yaml(&json!({"type": MESH_IDENTITY.name, "mesh": mesh, "name": name, "spec": spec}), false)
            } else {
                let metadata = json!({"name": name, "namespace": flags.system_namespace, "labels": {MESH: mesh}});
                model::yaml::to_string(&model::crd::build_object(MESH_IDENTITY.name, &metadata, &spec))
            });
        }
    }
    Ok(documents)
}
