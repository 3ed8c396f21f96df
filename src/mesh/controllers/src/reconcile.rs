//! Runs all controllers in order.

use std::sync::Arc;

use model::Key;
use model::kinds::mesh_suspension::MeshSuspension;
use model::registry::{DATAPLANE, MESH, MESH_SUSPENSION};
use store::ResourceTimers;

use super::identities::{ExpiryTimes, WaitingMeshes};
use super::pass::Pass;
use super::services::capacity::CapacityTimers;
use super::services::count_pacer::CountPacer;
use super::services::{
    hostnames, mesh_services, multi_zone_services, offline_instances, reconnects, service_status, vip_allocator,
    zone_addresses,
};
use super::settings::ControllerSettings;
use super::stale_insights::{after, collect_garbage};
use super::{backend_conditions, identities, revoked_tokens, workloads};

/// What controllers remember between passes.
#[derive(Clone, Debug, Default)]
pub struct ReconcileState {
    timers: ResourceTimers,
    counts: CountPacer,
    capacities: CapacityTimers,
    offline_timers: offline_instances::OfflineTimers,
    reconnects: reconnects::ReconnectProgress,
    waiting_for_authorities: WaitingMeshes,
    expiry_of_authorities: ExpiryTimes,
}

/// Runs all controllers over the work set. A `timed` pass also handles timeouts and expired resources.
pub fn reconcile_all(
    pass: &mut Pass,
    timed: bool,
    settings: &ControllerSettings,
    reconcile_state: &mut ReconcileState,
) {
    reconnects::reconcile(pass, timed, settings, &mut reconcile_state.reconnects);
    identities::coverage::record_selectors(pass, settings.global);
    if settings.global {
        identities::zone_trust::reconcile(pass);
        identities::transitions::reconcile(pass, settings);
        return;
    }
    let timers = &mut reconcile_state.timers;
    if timed {
        // A Dataplane that was never connected has a timer for its missing insight.
        let exists = |key: &Key| pass.state().get(key).is_some();
        timers.retain(|key| exists(key) || exists(&Key { kind: DATAPLANE, ..key.clone() }));
        let retiring: Vec<_> = pass.index().retiring().cloned().collect();
        retiring.iter().for_each(|service| pass.look_at(&service.mesh, &service.name));
    } else if pass.work_set().left {
        pass.wake_at(after(pass.now(), settings.dataplane_cleanup_age));
    }
    identities::lost_proxies::reconcile(pass, timed);
    offline_instances::reconcile(pass, timed, settings, timers, &mut reconcile_state.offline_timers);
    if timed {
        collect_garbage(pass, settings, timers);
    }
    if timed || pass.work_set().token_secrets {
        revoked_tokens::deregister(pass, settings, timers);
    }
    end_suspensions(pass);
    reconcile_state.counts.begin_pass(pass);
    reconcile_state.capacities.begin_pass(pass);
    pass.leave_out(|state, mesh: &Arc<str>| state.get(&Key::global(MESH, mesh)).is_none());
    let ReconcileState { waiting_for_authorities, expiry_of_authorities, .. } = reconcile_state;
    identities::reconcile(pass, timed, settings, waiting_for_authorities, expiry_of_authorities);
    identities::transitions::reconcile(pass, settings);
    measure("component_meshservice_generator", || mesh_services::reconcile(pass, settings, timers));
    measure("component_workload_generator", || workloads::reconcile(pass, settings));
    if !settings.kubernetes {
        zone_addresses::reconcile(pass, settings);
    }
    measure("component_vip_allocator", || vip_allocator::reconcile(pass, settings));
    measure("component_mzms_status_updater", || multi_zone_services::reconcile(pass));
    measure("component_hostname_generator", || hostnames::reconcile(pass));
    let ReconcileState { counts, capacities, .. } = reconcile_state;
    measure("component_ms_status_updater", || service_status::reconcile(pass, settings, counts, capacities));
    measure("component_workload_status_updater", || workloads::reconcile_status(pass, counts));
    measure("component_motb_status_updater", || backend_conditions::reconcile(pass));
}

/// Deletes the MeshSuspensions whose time is over. If the clock is wrong, a policy returns too early, which loses no data.
fn end_suspensions(pass: &mut Pass) {
    for suspension in Vec::from_iter(pass.state().list_kind(MESH_SUSPENSION).cloned()) {
        let Some(spec) = suspension.spec::<MeshSuspension>() else { continue };
        let end = pass.to_monotonic(spec.end_time(suspension.meta.creation_time));
        if end <= pass.now() {
            tracing::info!(suspension = %suspension.key, "a suspension has expired, so its policy applies again");
            pass.delete(&suspension.key);
        } else {
            pass.wake_at(end);
        }
    }
}

fn measure(histogram: &'static str, controller: impl FnOnce()) {
    let started = tokio::time::Instant::now();
    controller();
    metrics::histogram!(histogram).record(server::measure::elapsed_ms(started));
}
