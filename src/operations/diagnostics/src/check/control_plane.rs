//! Asks all replicas and zones, and runs the checks of their state. These need no leader, so they work during an outage.

use std::sync::Arc;

use api_types::checks::codes::ACCESS_DENIED;
use api_types::checks::{CheckCoverage, Finding};
use model::Key;
use model::registry::MESH;
use rbac::MeshFilter;
use status::{FaultCollector, PropagationCollector, StatusError, restrict_faults, restrict_propagation};
use store::{State, Store};

use super::{connections, proxies, replicas, resources, unreachable};

/// Checks this control plane and the zones in `state`, for some meshes. Likely causes come before their effects.
///
/// # Errors
/// If this process has neither proxies nor zones.
pub(super) async fn check_control_plane(
    store: &dyn Store,
    faults: &Arc<FaultCollector>,
    propagation: &PropagationCollector,
    state: &State,
    meshes: &MeshFilter,
) -> Result<(Vec<Finding>, CheckCoverage), StatusError> {
    let started = clock::now();
    let both = futures::future::try_join(faults.collect_faults(state, None, None), propagation.collect_propagation());
    let (mut unapplied, mut total) = Box::pin(both).await?;
    let asked = started..clock::now();
    let stored = &store.snapshot();
    restrict_faults(&mut unapplied, meshes);
    restrict_propagation(&mut total, meshes, state);
    connections::excuse_drained(&mut total.impact, stored);
    connections::excuse_unknown(&mut total.impact, &total.unknown, stored);

    let mut findings = Vec::new();
    let mut coverage = CheckCoverage {
        complete: unapplied.unknown.is_empty() && total.unknown.is_empty(),
        connected_proxies: total.impact.online,
        ..CheckCoverage::default()
    };
    if let MeshFilter::Only(names) = meshes {
        coverage.meshes.extend(names.iter().filter(|name| state.get(&Key::global(MESH, name)).is_some()).cloned());
        if coverage.meshes.is_empty() {
            findings.push(Finding::new(ACCESS_DENIED, format!("the meshes of your roles do not exist: {names:?}")));
        }
    }
    findings.extend(replicas::check_replicas(&unapplied.replicas, &asked));
    findings.extend(unreachable::check_unreachable(unapplied.unknown.iter().chain(&total.unknown), stored));
    findings.extend(unapplied.items.into_iter().chain(unapplied.warnings).map(Finding::from));
    findings.extend(connections::check_connections(&total.impact, &total.propagation.pending, stored));
    findings.extend(resources::check_resources(stored, meshes));
    findings.extend(proxies::check_proxies(stored, meshes));
    Ok((findings, coverage))
}
