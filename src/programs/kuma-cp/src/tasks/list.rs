//! Every background task that the control plane starts. The store and the actors of proxies start their own.
//!
//! A task waits for changes of the store, unless its comment gives an interval.

use std::future::pending;
use std::sync::Arc;

use actors::ControlPlane;
use anyhow::Result;
use api::ApiState;
use diagnostics::OwnChecks;
use findings::Notifier;
use futures::FutureExt;
use logging::SystemdState;
use status::StatusService;

use super::owner::Tasks;
use crate::defaults;
use crate::kubernetes::{AdmittedWrites, Cluster, definitions, events, mesh_defaults, rollout_status};
use crate::readiness::{Part, Readiness};
use crate::replica::store::OpenStore;
use crate::replica::{gossip_payload, restored_state};
use crate::server::ca_announcement;
use crate::server::context::ServerContext;
use crate::server::proxy_mover::ProxyMover;
use crate::services::Services;
use crate::settings::{Settings, StoreSettings};
use crate::zones::gone_instances::close_gone;
use crate::zones::zone_connection;

/// What the start of the control plane has prepared for its tasks.
pub(crate) struct TaskInputs {
    pub(crate) services: Services,
    /// `None` on a global control plane.
    pub(crate) proxies: Option<ControlPlane>,
    /// `None` on a global control plane.
    pub(crate) mover: Option<ProxyMover>,
    pub(crate) readiness: Arc<Readiness>,
    /// Set when the default resources exist.
    pub(crate) default_resources: Part,
    pub(crate) keys: defaults::Keys,
    /// The writes that the webhook has allowed; `None` without Kubernetes.
    pub(crate) admitted_writes: Option<Arc<AdmittedWrites>>,
}

/// Starts all tasks. They run until `context.drain` is cancelled.
///
/// # Errors
/// If the settings of the controllers are invalid.
pub(crate) fn start(open: &OpenStore, mut context: ServerContext, inputs: TaskInputs) -> Result<Tasks> {
    let settings = &open.settings;
    let store = &open.store;
    let tasks = Tasks::new(store.leadership(), context.drain.clone());
    start_leader_tasks(&tasks, settings, &inputs)?;
    start_servers(&tasks, &mut context);
    start_replica_tasks(&tasks, open, &context, &inputs);
    start_zone_tasks(&tasks, settings, &context, &inputs);
    if let Some(cluster) = &open.cluster {
        start_kubernetes_tasks(&tasks, settings, cluster, &context, &inputs);
    }
    start_monitor(&tasks, inputs.services.api, inputs.services.notifier);
    let ready = inputs.default_resources;
    if settings.skip_tenant_resources {
        ready.set(true);
    } else {
        let follower = defaults::await_from_leader(Arc::clone(store), ready.clone());
        tasks.always("readiness of a follower", follower.then(|()| pending()));
        let input = (Arc::clone(store), Arc::clone(settings), Arc::new(inputs.keys), ready);
        tasks.on_leader("default resources", input, |(store, settings, keys, ready), now| async move {
            defaults::run(&store, &settings, &keys, now, &ready).await;
        });
    }
    Ok(tasks)
}

fn start_leader_tasks(tasks: &Tasks, settings: &Settings, inputs: &TaskInputs) -> Result<()> {
    let Services { api, vault_health, .. } = &inputs.services;
    let ApiState { store, status, inspector, .. } = &**api;
    let input = (Arc::clone(store), settings.controllers()?, inspector.previewer.controller_index.clone());
    tasks.on_leader("controllers", input, |(store, settings, index), now| {
        controllers::run(store, settings, index, now.term)
    });
    // After changes, and at least every minute.
    if inputs.proxies.is_some() {
        let input = (Arc::clone(store), settings.controllers()?, vault_health.clone());
        tasks.on_leader("Vault", input, |(store, settings, health), now| vault::run(store, settings, now.term, health));
        // Every 30 seconds for each issuer, unless its policy has another interval.
        tasks.on_leader("issuer keys", Arc::clone(store), |store, now| async move {
            issuer_keys::run(&*store, now.term).await;
        });
        // Three times in each `metrics.dataplane.idleTimeout`.
        let input = (Arc::clone(&status.streams), settings.tree.dataplane_idle_timeout());
        tasks.on_leader("lost proxies", input, |(streams, timeout), now| async move {
            status::disconnect_lost_proxies(&streams, now.term, timeout).await;
        });
        // Every minute.
        if !matches!(settings.store, StoreSettings::Kubernetes { .. }) {
            tasks.on_leader("store heartbeat", Arc::clone(store), |store, _| async move {
                restored_state::write_heartbeats(&*store).await;
            });
        }
    }
    // After changes, every minute, and every 2 seconds while an order waits for an instance of its gateway.
    tasks.on_leader("ACME", Arc::clone(status), |status, now| async move {
        acme::run(&*status.store, &status.site, &status.propagation, now.term).await;
    });
    // Every 0.5 to 5 seconds while a step of a change of mTLS is pending.
    tasks.on_leader("steps of changes", status.propagation.clone(), |propagation, _| async move {
        status::acknowledge_steps(&propagation).await;
    });
    // Waits up to 10 seconds for the proxies when an endpoint joins.
    tasks.on_leader("joining endpoints", status.propagation.clone(), |propagation, _| async move {
        status::admit_joining_endpoints(&propagation).await;
    });
    // Every 1 to 10 seconds during a rollout.
    tasks.on_leader("rollouts", Arc::clone(inspector), |inspector, now| async move {
        let StatusService { store, site, .. } = &*inspector.status;
        rollouts::run(&**store, now.term, site, &inspector.history, &inspector.rollouts).await;
    });
    // After new records, and every hour.
    tasks.on_leader("history", Arc::clone(store), |store, _| async move { history::prune(&*store).await });
    // Every hour.
    tasks.on_leader("expired members", Arc::clone(store), |store, _| async move {
        join_server::delete_expired(&*store).await;
    });
    Ok(())
}

/// Every 10 seconds. It runs on every replica, because one must stand in when there is no leader.
fn start_monitor(tasks: &Tasks, api: Arc<ApiState>, notifier: Notifier) {
    let checks = OwnChecks {
        checker: Arc::clone(&api.inspector.checker),
        peers: api.status.peers.clone(),
        oidc: Arc::clone(&api.settings.oidc),
    };
    tasks.always("findings", async move {
        findings::Monitor::new(&*api.store, &checks, notifier, api.status.site.zone()).run().await;
    });
}

fn start_servers(tasks: &Tasks, context: &mut ServerContext) {
    // The replica server also writes a heartbeat (`interCp.catalog.heartbeatInterval`).
    for (name, server) in context.servers.drain(..) {
        tasks.graceful(name, server);
    }
    // Every 10 seconds.
    for certificate in context.certificate_files.drain(..) {
        tasks.graceful("certificate reload", certificate.keep_fresh(context.drain.clone()));
    }
    // After changes of the CA, and every 10 seconds.
    if let Some((certificate, served)) = context.group_certificate.take() {
        tasks.always("group certificate", certificate.run(served));
    }
}

fn start_replica_tasks(tasks: &Tasks, open: &OpenStore, context: &ServerContext, inputs: &TaskInputs) {
    let api = &inputs.services.api;
    // Every 2 seconds.
    if open.group.is_some() || open.postgres.is_some() {
        let servers = [context.proxy_connections.clone(), context.zone_connections.clone()];
        tasks.always("quorum probe", context.quorum.clone().run(Arc::clone(&open.store), servers));
    }
    // Every 2 seconds.
    if let Some(replica) = open.replica() {
        tasks.always("gossip", gossip_payload::run(replica, context.instance_id.clone(), inputs.proxies.clone()));
    }
    // Every 2 seconds.
    if let Some(mover) = inputs.mover.clone() {
        tasks.always("proxy balance", mover.balance(Arc::clone(&inputs.readiness), context.quorum.clone()));
    }
    // Every 5 seconds.
    if inputs.proxies.is_some() && (open.settings.dp_server.tls.is_some() || open.settings.general_tls.is_some()) {
        tasks.always("CA announcement", ca_announcement::run(Arc::clone(&open.store), Arc::clone(&api.joining)));
    }
    // Every minute.
    if let Some(proxies) = &inputs.proxies {
        let calls = api.status.calls.clone();
        let table = proxies.traffic();
        let drain = context.drain.clone();
        tasks.graceful("observed callers", async move { calls.save_callers(&table, drain.cancelled()).await });
    }
    // Every minute.
    if inputs.proxies.is_some() {
        let calls = api.status.calls.clone();
        let directory = open.settings.work_dir.clone();
        let drain = context.drain.clone();
        tasks.graceful("charts", async move { calls.archive_traffic(&directory, drain.cancelled()).await });
    }
    // Every minute, and every 5 seconds while a provider fails.
    let oidc = Arc::clone(&api.settings.oidc);
    tasks.always("OpenID Connect keys", async move { oidc.run().await });
    // Every 3 seconds, and every 200 ms until it is ready.
    if SystemdState::is_watched() {
        tasks.always("systemd status", Arc::clone(&inputs.readiness).report_to_systemd(Arc::clone(&open.store)));
    }
}

fn start_zone_tasks(tasks: &Tasks, settings: &Settings, context: &ServerContext, inputs: &TaskInputs) {
    let Services { api, global_status, .. } = &inputs.services;
    let store = &api.store;
    match settings.zone(&context.instance_id) {
        // Only the leader connects. Every replica reads its token and CA files every second.
        Some(zone) => {
            let connection = zone_connection::run(zone, Arc::clone(&api.inspector), global_status.clone());
            tasks.always("global connection", connection);
        }
        None => tasks.on_leader("former global", Arc::clone(store), |store, now| async move {
            zones::zone::forget_global(&*store, now.term).await;
            pending().await
        }),
    }
    // Once per `metrics.zone.idleTimeout`.
    if settings.zone_server.is_some() {
        let idle_timeout = settings.global(&context.instance_id).idle_timeout;
        tasks.always("gone instances", close_gone(Arc::clone(store), Arc::clone(&context.instances), idle_timeout));
    }
}

fn start_kubernetes_tasks(
    tasks: &Tasks,
    settings: &Arc<Settings>,
    cluster: &Cluster,
    context: &ServerContext,
    inputs: &TaskInputs,
) {
    let input = (cluster.clone(), Arc::clone(settings));
    tasks.on_leader("Kubernetes controllers", input.clone(), |(cluster, settings), _| async move {
        cluster.run_controllers(&settings).await;
    });
    if !settings.site().is_federated_zone() && !settings.skip_tenant_resources {
        tasks.on_leader("mesh defaults", input, |(cluster, settings), now| async move {
            mesh_defaults::run(&cluster.api, &cluster.store, &settings, now).await;
        });
    }
    tasks.always("CRD of permissions", definitions::watch(cluster.clone()));
    // Asks all replicas every 5 seconds.
    tasks.on_leader(
        "Kubernetes events",
        (cluster.clone(), Arc::clone(&inputs.services.api.inspector)),
        |(cluster, inspector), _| async move {
            events::run(&cluster, &inspector).await;
        },
    );
    tasks.on_leader("conditions of rollouts", cluster.clone(), |cluster, _| async move {
        rollout_status::run(&cluster).await;
    });
    if let Some(writes) = &inputs.admitted_writes {
        tasks.graceful("admitted writes", Arc::clone(writes).record(context.drain.clone()));
    }
}
