//! Workloads: groups of Dataplanes that run the same.

use std::collections::BTreeSet;

use model::{labels, registry};
use serde_json::json;

use super::derived::DerivedObject;
use crate::objects::PodView;

/// The workload that a Pod belongs to: by the first of these labels that it has, else by its service account.
pub fn workload_name<'a>(pod: &'a PodView, workload_labels: &[String]) -> &'a str {
    let mut values = workload_labels.iter().filter_map(|key| pod.metadata.labels.get(key));
    values.find(|value| !value.is_empty()).unwrap_or(&pod.spec.service_account_name)
}

/// What should exist for the name of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkloadOutcome {
    /// No Dataplane belongs to it: it is deleted, if a controller made it.
    Unused,
    /// Its Dataplanes are in these meshes, which cannot share one: nothing is changed.
    SeveralMeshes(Vec<String>),
    /// It should exist.
    Used(Box<DerivedObject>),
}

/// The Workload of a namespace, by the meshes of the Dataplanes that belong to it.
pub fn workload(namespace: &str, name: &str, meshes: &BTreeSet<String>) -> WorkloadOutcome {
    let mut listed = meshes.iter();
    match (listed.next(), listed.next()) {
        (None, _) => WorkloadOutcome::Unused,
        (Some(mesh), None) => WorkloadOutcome::Used(Box::new(DerivedObject {
            kind: registry::WORKLOAD,
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            mesh: mesh.clone(),
            labels: [(labels::MESH, mesh.as_str()), (labels::MANAGED_BY, "k8s-controller")]
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            owner: None,
            spec: json!({}),
            status: None,
        })),
        (Some(_), Some(_)) => WorkloadOutcome::SeveralMeshes(meshes.iter().cloned().collect()),
    }
}
