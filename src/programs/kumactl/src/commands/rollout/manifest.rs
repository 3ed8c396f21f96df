//! Prints what starts a rollout, for kubectl or for a repository.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail};
use model::kinds::mesh_rollout::{MeshRollout, RolloutPolicy, build_accept_labels, explain_unstageable, name_rollout};
use model::labels;
use serde_json::{Value, json};

use crate::manifests::{self, Manifest, SourceFile};

/// Prints the MeshRollout for the policies in some files. `rollout` has all its other fields.
pub(crate) fn print_for_files(
    files: &[SourceFile],
    variables: &BTreeMap<String, String>,
    mut rollout: MeshRollout,
) -> Result<()> {
    let documents = manifests::list_documents(files, variables)?;
    if documents.iter().any(|document| document["kind"] == "HTTPRoute") {
        return print_labelled(documents, &rollout);
    }
    let manifests = manifests::parse_all(files, variables)?;
    for Manifest { resource, namespace, .. } in &manifests {
        if let Some(why) = explain_unstageable(resource.key.kind) {
            bail!("{}: {why}", resource.key);
        }
        rollout
            .policies
            .push(RolloutPolicy { namespace: namespace.clone(), ..RolloutPolicy::new(&resource.key, Some(resource)) });
    }
    let meshes = Vec::from_iter(BTreeSet::from_iter(manifests.iter().map(|it| &*it.resource.key.mesh)));
    let [mesh] = meshes[..] else {
        bail!("the policies are in the meshes {}: roll out one mesh at a time", meshes.join(", "))
    };
    let form = if manifests.iter().any(|it| it.namespace.is_some()) { Form::Kubernetes(None) } else { Form::Universal };
    print_rollout(&rollout, mesh, form);
    Ok(())
}

/// The form of a printed resource.
#[derive(Clone, Copy)]
pub(crate) enum Form<'a> {
    Universal,
    /// With its namespace, unless that is left to kubectl.
    Kubernetes(Option<&'a str>),
}

pub(crate) fn print_rollout(rollout: &MeshRollout, mesh: &str, form: Form<'_>) {
    let kind = model::registry::MESH_ROLLOUT.name;
    let name = name_rollout(rollout, clock::now());
    let document = match form {
        Form::Universal => json!({"type": kind, "mesh": mesh, "name": name, "spec": rollout}),
        Form::Kubernetes(namespace) => {
            let mut metadata = json!({"name": name, "labels": {labels::MESH: mesh}});
            if let Some(namespace) = namespace {
                metadata["namespace"] = namespace.into();
            }
            model::crd::build_object(kind, &metadata, rollout)
        }
    };
    print!("{}", model::yaml::to_string(&document));
}

/// The control plane derives policies from an HTTPRoute, so no MeshRollout can write it. Its labels ask for an automatic one.
fn print_labelled(mut objects: Vec<Value>, rollout: &MeshRollout) -> Result<()> {
    let mut added =
        rollout.strategy.to_labels().context("an HTTPRoute gets the default stages: use --stages without a list")?;
    added.extend(build_accept_labels(&rollout.accept));
    for object in &mut objects {
        let metadata = object.get_mut("metadata").and_then(Value::as_object_mut).context("metadata: is required")?;
        let labels = metadata
            .entry("labels")
            .or_insert_with(|| json!({}))
            .as_object_mut()
            .context("metadata.labels: must be a map")?;
        labels.extend(added.iter().map(|(key, value)| (key.clone(), value.as_str().into())));
    }
    println!("# Apply this with kubectl. The control plane then creates a MeshRollout for each change.");
    print!("{}", model::yaml::to_string_multiple(&objects));
    Ok(())
}
