//! `kuma-cp run`: opens the store, binds the ports, serves, and shuts down.

use std::os::unix::process::CommandExt;
use std::sync::Arc;

use actors::ControlPlane;
use anyhow::{Context, Result, bail};
use futures::FutureExt;
use logging::SystemdState;
use metric_catalog::{MetricRegistry, MetricSource};
use model::version::VERSION;
use settings::keys;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::diagnostics::MetricsService;
use crate::kubernetes::OtherReplicas;
use crate::log_levels::LogLevels;
use crate::metrics::timed_store::TimedStore;
use crate::replica::store::{OpenStore, is_new};
use crate::replica::{group_settings, replica_admin, restored_state};
use crate::server::certificates::hostname;
use crate::server::client_limits::{SharedLimits, raise_descriptors};
use crate::server::context::ServerContext;
use crate::server::machine_access::MachineAccess;
use crate::server::proxy_mover::ProxyMover;
use crate::server::startup::StartupServer;
use crate::settings::{Loaded, Mode, Settings};
use crate::tasks::{self, TaskInputs};
use crate::{defaults, server, services};

/// What the process does after the control plane has shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Exit,
    /// The settings of the group have changed.
    Restart,
}

/// Runs the control plane until it receives a signal or the store fails. It restarts when the settings of its group change.
///
/// # Errors
/// If it cannot start, with the setting that can be changed; or if the store failed.
pub(crate) async fn run(loaded: Loaded, log_levels: LogLevels) -> Result<()> {
    loaded.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let settings = Arc::new(loaded.settings);
    let limits = SharedLimits::new(settings.client_limits, raise_descriptors());
    tracing::info!(version = VERSION, "opening the store");
    let recorder = MetricRegistry::install(MetricSource::ControlPlane)?;
    let keys = if is_new(&settings.store) { defaults::Keys::ahead() } else { defaults::Keys::default() };
    let mut signals = StopSignals::listen()?;
    let startup = StartupServer::start(&settings, &limits).await;
    let mut open =
        signals.interrupt(Box::pin(crate::replica::store::open(settings, &limits, &startup.cluster))).await?;
    open.store = Arc::new(TimedStore(open.store));
    let settings = Arc::clone(&open.settings);
    log_settings(&settings);
    let mut context = ServerContext::new(instance_id(), limits, open.replica());
    let mut admitted_writes = None;
    let mut replica_support = Arc::default();
    if let Some(cluster) = &open.cluster {
        let (webhooks, writes) = signals.interrupt(Box::pin(cluster.webhooks(&settings))).await?;
        (admitted_writes, replica_support) = (Some(writes), Arc::clone(&webhooks.replicas));
        context.machine_access = Some(MachineAccess::new(&cluster.api, &settings, webhooks.ca_file.clone()));
        context.add_webhooks(webhooks, &settings)?;
    }
    let default_resources = context.readiness.register("default resources");
    if settings.mode != Mode::Global && open.cluster.is_none() {
        let idle_timeout = settings.tree.dataplane_idle_timeout();
        signals.interrupt(restored_state::detect_outage(&*open.store, idle_timeout)).await?;
    }
    let proxies = start_proxies(&settings, &open, &context.instance_id)?;
    let (local_token, token_text) = api::LocalToken::generate(find_localhost_port(&settings));
    let services = services::connect(&open, proxies.as_ref(), &mut context, local_token)?;
    let api = Arc::clone(&services.api);
    replica_support.get_or_init(|| Box::new(OtherReplicas(api.status.peers.clone())));
    signals.interrupt(Box::pin(context.issue_group_certificate(&api.status, &settings))).await?;
    let metrics = MetricsService::new(recorder, settings.zone_of_metrics(), Arc::clone(&api));
    server::bind::all(&settings, &api, proxies.as_ref(), metrics.clone(), &mut context).await?;
    write_local_token(&settings, &token_text)?;
    startup.stop().await;
    let readiness = server::bind::diagnostics(&settings, metrics, log_levels, &api, &mut context).await?;
    if let Some(replica) = open.replica() {
        replica_admin::respond(&replica, Arc::clone(&api.status));
    }
    let connections = context.proxy_connections.clone();
    let mover = proxies.clone().map(|it| ProxyMover::new(&settings, api.status.load.clone(), it, connections));
    let inputs = TaskInputs {
        services,
        proxies: proxies.clone(),
        mover: mover.clone(),
        readiness,
        default_resources,
        keys,
        admitted_writes,
    };
    let drain = context.drain.clone();
    let tasks = tasks::start(&open, context, inputs)?;
    let outcome = wait_for_shutdown(&open, &mut signals).await;
    if let (Ok(Next::Exit), Some(mover)) = (&outcome, &mover) {
        mover.hand_over().await;
    }
    if let (Ok(Next::Exit), Some(replica)) = (&outcome, open.replica()) {
        replica_admin::transfer_leadership(&replica).await;
    }
    drain.cancel();
    if let Some(proxies) = &proxies {
        proxies.drain(settings.dp_server.graceful_shutdown_timeout).await;
    }
    tasks.join().await;
    proxies.iter().for_each(ControlPlane::stop);
    // A restart would lose a signal that has arrived meanwhile.
    if matches!(outcome, Ok(Next::Restart)) && signals.next().now_or_never().is_none() {
        return restart();
    }
    open.close().await;
    outcome.map(drop)
}

/// Replaces this process with a new one that has the same id, arguments and environment. Returns only if that fails.
///
/// The store need not be closed first: acknowledged writes are on disk, and the kernel releases its locks.
fn restart() -> Result<()> {
    SystemdState::Restarting.report("Restarting with the new settings of the group");
    let mut arguments = std::env::args_os();
    let program = arguments.next().context("could not restart: the name of the program is unknown")?;
    Err(std::process::Command::new(program).args(arguments).exec()).context("could not restart")
}

/// The port of plain HTTP, if this process occupies it for `localhost`.
fn find_localhost_port(settings: &Settings) -> Option<u16> {
    let is_on_localhost = ["127.0.0.1", "::1", "0.0.0.0", "::"].contains(&settings.tree.get(keys::API_HTTP_INTERFACE));
    settings.api.http.as_ref().filter(|_| is_on_localhost).map(|listener| listener.port)
}

/// This comes after the ports are bound. Before, another local user could listen on them, and be sent the token.
fn write_local_token(settings: &Settings, token: &str) -> Result<()> {
    let key = keys::API_AUTHN_LOCAL_TOKEN_FILE.path();
    let path = settings.tree.get(keys::API_AUTHN_LOCAL_TOKEN_FILE);
    if path.is_empty() {
        return Ok(());
    }
    private_files::replace(path.as_ref(), token.as_bytes()).with_context(|| format!("{key}: could not write {path}"))
}

fn log_settings(settings: &Settings) {
    if settings.tree.has_open_reads() {
        let verb = settings.tree.get(keys::ACCESS_ANONYMOUS);
        tracing::warn!("everybody who can connect to the API may {verb} resources (access.anonymous)");
    }
    tracing::info!(version = VERSION, config = %settings.tree.masked(), "starting");
}

/// Starts the part that serves proxies. A global control plane has none.
fn start_proxies(settings: &Settings, open: &OpenStore, instance_id: &str) -> Result<Option<ControlPlane>> {
    if settings.mode == Mode::Global {
        return Ok(None);
    }
    let reviewer = open.cluster.as_ref().map(|cluster| cluster.token_reviewer());
    let proxies = ControlPlane::start(Arc::clone(&open.store), settings.proxies(instance_id, reviewer)?);
    proxies.map(Some).context("could not start the xDS server for proxies")
}

/// The signals that stop the process.
struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    fn listen() -> Result<Self> {
        let listen = |kind| signal(kind).context("could not listen for signals");
        Ok(Self { terminate: listen(SignalKind::terminate())?, interrupt: listen(SignalKind::interrupt())? })
    }

    /// Runs a step of the start that may wait for long. The first process of a container must handle signals to be stopped.
    async fn interrupt<T>(&mut self, step: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            done = step => done,
            name = self.next() => bail!("stopped by {name} while starting"),
        }
    }

    /// Waits for one, and returns its name.
    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// Waits for a reason to shut down.
async fn wait_for_shutdown(open: &OpenStore, signals: &mut StopSignals) -> Result<Next> {
    tokio::select! {
        name = signals.next() => {
            tracing::info!("received {name}: draining connections and shutting down");
            SystemdState::Stopping.report("Draining");
            Ok(Next::Exit)
        }
        () = group_settings::until_changed(&*open.store, &open.settings.tree), if open.group.is_some() => {
            tracing::info!("the settings of the group have changed: restarting");
            Ok(Next::Restart)
        }
        reason = open.failed() => bail!("the store failed: {reason}"),
    }
}

/// `hostname-xxxx`, different at every start.
fn instance_id() -> String {
    let random = uuid::Uuid::new_v4().simple().to_string();
    format!("{}-{}", hostname(), &random[..4])
}
