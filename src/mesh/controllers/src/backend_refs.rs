//! The references from observability policies to OpenTelemetry backends.

use std::sync::Arc;

use model::kinds::mesh_access_log::MeshAccessLog;
use model::kinds::mesh_metric::MeshMetric;
use model::kinds::mesh_trace::MeshTrace;
use model::kinds::otel_backend_ref::OtelBackendRef;
use model::registry::{MESH_ACCESS_LOG, MESH_METRIC, MESH_TRACE};
use model::{Kind, Resource};

/// The policies that can refer to a backend.
pub const REFERRING: [Kind; 3] = [MESH_METRIC, MESH_TRACE, MESH_ACCESS_LOG];

/// The references of a policy, each as often as it occurs.
pub(crate) fn references(policy: &Resource) -> Vec<&OtelBackendRef> {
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
pub(crate) fn find_backend<'a>(backends: &'a [Arc<Resource>], reference: &OtelBackendRef) -> Option<&'a Arc<Resource>> {
    let found = backends.iter().filter(|backend| reference.selects(backend));
    found.min_by_key(|backend| (backend.meta.creation_time, backend.key.clone()))
}
