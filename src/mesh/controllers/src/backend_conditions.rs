//! Conditions about OpenTelemetry backends: on an observability policy, whether the backends that it refers to exist;
//! on a backend, whether a policy refers to it. Types, reasons and messages are Kuma's.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::conditions::{Condition, ConditionsStatus};
use model::kinds::otel_backend_ref::OtelBackendRef;
use model::registry::MESH_OPEN_TELEMETRY_BACKEND;
use model::{Key, Resource};

use super::backend_refs::{REFERRING, find_backend, references};
use super::pass::Pass;

/// Brings the conditions of the meshes in the work set up to date.
pub(crate) fn reconcile(pass: &mut Pass) {
    for mesh in pass.work_set().backend_refs.clone() {
        let backends = pass.in_mesh(MESH_OPEN_TELEMETRY_BACKEND, &mesh);
        let mut referred: BTreeMap<Key, usize> = backends.iter().map(|backend| (backend.key.clone(), 0)).collect();
        let policies: Vec<_> = REFERRING.into_iter().flat_map(|kind| pass.in_mesh(kind, &mesh)).collect();
        for policy in &policies {
            let references = references(policy);
            let mut missing = BTreeSet::new();
            for reference in &references {
                match find_backend(&backends, reference) {
                    Some(backend) => *referred.entry(backend.key.clone()).or_default() += 1,
                    None => _ = missing.insert(format_reference(reference)),
                }
            }
            set(pass, policy, resolved(references.len(), &missing));
        }
        for backend in &backends {
            set(pass, backend, referred_to(referred.get(&backend.key).copied().unwrap_or_default()));
        }
    }
}

fn format_reference(reference: &OtelBackendRef) -> String {
    let labels = reference.labels.iter().flatten().map(|(key, value)| format!("{key}={value}"));
    format!("labels:{}", labels.collect::<Vec<_>>().join(","))
}

fn resolved(references: usize, missing: &BTreeSet<String>) -> Condition {
    const KIND: &str = "BackendRefsResolved";
    if !missing.is_empty() {
        let missing = missing.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        let message = format!("Unresolved MeshOpenTelemetryBackend references: {missing}");
        return Condition::fails(KIND, "UnresolvedBackendRefs", message);
    }
    let message = match references {
        0 => "No MeshOpenTelemetryBackend references configured",
        _ => "All MeshOpenTelemetryBackend references are resolved",
    };
    Condition::holds(KIND, "AllBackendRefsResolved", message)
}

fn referred_to(count: usize) -> Condition {
    const KIND: &str = "ReferencedByPolicies";
    match count {
        0 => Condition::fails(KIND, "NotReferenced", "Not referenced by any observability policy"),
        count => Condition::holds(KIND, "Referenced", format!("Referenced by {count} policy backend(s)")),
    }
}

/// Replaces the condition of this type; others stay.
fn set(pass: &mut Pass, resource: &Resource, condition: Condition) {
    let mut status = resource.status::<ConditionsStatus>().cloned().unwrap_or_default();
    match status.conditions.iter_mut().find(|known| known.kind == condition.kind) {
        Some(known) => *known = condition,
        None => status.conditions.push(condition),
    }
    pass.put_status(&resource.key, status);
}
