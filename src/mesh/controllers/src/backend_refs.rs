//! Conditions about OpenTelemetry backends: on an observability policy, whether the backends that it refers to exist;
//! on a backend, whether a policy refers to it. Types, reasons and messages are Kuma's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::conditions::{Condition, ConditionsStatus};
use model::kinds::mesh_access_log::MeshAccessLog;
use model::kinds::mesh_metric::MeshMetric;
use model::kinds::mesh_trace::MeshTrace;
use model::kinds::otel_backend_ref::OtelBackendRef;
use model::registry::{MESH_ACCESS_LOG, MESH_METRIC, MESH_OPEN_TELEMETRY_BACKEND, MESH_TRACE};
use model::{Key, Kind, Resource};

use super::pass::Pass;

/// The policies that can refer to a backend.
pub const REFERRING: [Kind; 3] = [MESH_METRIC, MESH_TRACE, MESH_ACCESS_LOG];

/// Brings the conditions of the meshes in the work set up to date.
pub fn reconcile(pass: &mut Pass) {
    for mesh in pass.work_set().backend_refs.clone() {
        let backends = pass.in_mesh(MESH_OPEN_TELEMETRY_BACKEND, &mesh);
        let mut referred: BTreeMap<Key, usize> = backends.iter().map(|backend| (backend.key.clone(), 0)).collect();
        let policies: Vec<_> = REFERRING.into_iter().flat_map(|kind| pass.in_mesh(kind, &mesh)).collect();
        for policy in &policies {
            let references = references(policy);
            let mut missing = BTreeSet::new();
            for reference in &references {
                match find(&backends, reference) {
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

/// The references of a policy, each as often as it occurs.
fn references(policy: &Resource) -> Vec<&OtelBackendRef> {
    if let Some(spec) = policy.spec::<MeshMetric>() {
        let backends = spec.default.backends.iter().flatten();
        backends.filter_map(|backend| backend.open_telemetry()?.backend_ref.as_ref()).collect()
    } else if let Some(spec) = policy.spec::<MeshTrace>() {
        let backends = spec.default.backends.iter().flatten();
        backends.filter_map(|backend| backend.open_telemetry()?.backend_ref.as_ref()).collect()
    } else if let Some(spec) = policy.spec::<MeshAccessLog>() {
        let confs = spec.to.iter().map(|to| &to.default).chain(spec.rules.iter().map(|rule| &rule.default));
        let backends = confs.flat_map(|conf| conf.backends.iter().flatten());
        backends.filter_map(|backend| backend.open_telemetry()?.backend_ref.as_ref()).collect()
    } else {
        Vec::new()
    }
}

/// The oldest backend that a reference selects.
fn find<'a>(backends: &'a [Arc<Resource>], reference: &OtelBackendRef) -> Option<&'a Arc<Resource>> {
    let found = backends.iter().filter(|backend| reference.selects(backend));
    found.min_by_key(|backend| (backend.meta.creation_time, backend.key.clone()))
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
