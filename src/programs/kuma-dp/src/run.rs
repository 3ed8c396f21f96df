//! Runs a generation: creates the parts of the agent from its settings, and connects them.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use call_stats::LookupResult;
use call_stats::{NoticeKind, ProxyNotice};
use control_plane_client::bootstrap::Bootstrap;
use control_plane_client::{
    AnnouncementHandler, CaRotation, CredentialSources, ProxyClient, StopNotice, StreamStatus, prepare_token,
};
use dns_server::{DnsHandler, DnsServer, SharedRecords, Upstreams};
use dynamic_config::{DocumentFetcher, DocumentHandler};
use envoy_process::confinement::{Confinement, ProtectedFiles};
use envoy_process::{
    AdminAddress, AdminClient, CallLog, Invocation, binary, connection_limit, health_checks, heap, source_address,
};
use futures::FutureExt;
use generation::{Components, Generation, Phase};
use health::readiness::{self, Readiness};
use health::{ProbeCommands, ServiceProbes, probes};
use joining::JoinLink;
use machine::{RESOLV_CONF, files, socket_path};
use model::instances::KnownInstances;
use redirection::{RedirectRequester, RulesMonitor};
use reload::Handover;
use telemetry::{LossReporter, MeshReceivers, OwnMetrics, TelemetrySources, access_log};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use xds_relay::{
    AddressTableReader, CacheSettings, CallRecorder, CallReporter, ConfigCache, ConnectionMonitor, LocalReplica,
    ServiceCheck, ServiceLoader, XdsSource,
};

use crate::bootstrap_call;
use crate::dataplane::{self, DataplaneResource};
use crate::drain::{Drain, ShutdownDelay, until_drained};
use crate::effective_settings::settle;
use crate::settings::Settings;
use crate::settings::flags::RunFlags;
use crate::settings::transparent_proxy::list_dns_addresses;

/// Envoy's bootstrap in the work directory.
const BOOTSTRAP_FILE: &str = "bootstrap.yaml";

/// How long Envoy's admin interface may take.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How many failed calls can wait for [`RedirectRequester`]. Further ones are dropped, because a client that retries fails again.
const FAILED_CALLS_MAX: usize = 64;

/// Runs the proxy until it is told to stop.
///
/// # Errors
/// Whatever keeps the proxy from running; the message says what to do.
pub(crate) async fn run(flags: RunFlags, log_level: &str, join: JoinLink) -> Result<()> {
    let generation = Generation::current();
    let proxy = tokio::select! {
        prepared = prepare(flags, log_level, join) => prepared?,
        () = generation.retired() => return Ok(()),
        () = generation.stop_signal() => anyhow::bail!("stopped while fetching the bootstrap configuration"),
    };
    proxy.run().await
}

/// The running DNS server.
type DnsTask = AbortOnDropHandle<Result<()>>;

/// A proxy that is ready to be started.
struct Proxy {
    settings: Settings,
    mesh: String,
    name: String,
    has_transparent_proxy: bool,
    /// Whether traffic of this machine is known to be redirected into the proxy.
    is_redirected: bool,
    work_dir: PathBuf,
    /// `None` if it cannot reload.
    handover: Option<Handover>,
    envoy: PathBuf,
    confinement: Confinement,
    bootstrap: Bootstrap,
    xds: XdsSource,
    stream: StreamStatus,
    join: JoinLink,
    replica: Option<LocalReplica>,
    dns: Option<(DnsTask, SharedRecords)>,
    calls: CallRecorder,
    /// Answers the probes of the application until it is dropped.
    _probes: Option<AbortOnDropHandle<Result<()>>>,
    client: ProxyClient,
    own_metrics: OwnMetrics,
    /// `None` when the operator has stored the Dataplane.
    stop_notice: Option<StopNotice>,
    commands: ProbeCommands,
}

async fn prepare(flags: RunFlags, log_level: &str, join: JoinLink) -> Result<Proxy> {
    let has_replica = flags.replica;
    let mut settings = settle(flags, log_level, server::limits::raise_open_files())?;
    // Other addresses are the choice of the operator.
    settings.control_plane.learned_url = join.url.clone().filter(|url| *url.borrow() == settings.control_plane.url);
    settings.control_plane.server_name.clone_from(&join.server_name);
    tracing::info!(settings = %serde_json::to_string(&settings)?, "effective configuration");
    let resource = dataplane::load(&settings)?;
    if let Some(resource) = &resource {
        settings.dataplane.mesh.clone_from(&resource.mesh);
        settings.dataplane.name.clone_from(&resource.name);
    }
    let mesh = &settings.dataplane.mesh;
    let name = &settings.dataplane.name;
    let control_plane = &settings.control_plane;
    let runtime = &settings.dataplane_runtime;
    let work_dir = reload::open_work_dir(&runtime.work_dir, mesh, name)?;
    let envoy = binary::find(&runtime.binary_path)?;
    let token_file = prepare_token(&runtime.dataplane_token, &runtime.dataplane_token_path, &work_dir, name).await?;
    let credentials = CredentialSources::new(control_plane, token_file);
    let own_metrics = OwnMetrics::install()?;
    let calls = CallRecorder::default();
    let loader = ServiceLoader::default();
    // The queries of the machine may be redirected here already, so DNS must not wait for a control plane.
    let dns = settings.dns.enabled.then(|| start_dns(&settings, &join, calls.clone(), loader.clone())).transpose()?;
    // Nor must probes: the kubelet would kill the application of a sidecar that restarts.
    let mut probes = start_probes(&settings, std::env::var("INSTANCE_IP").ok().as_deref())?;
    let replica =
        has_replica.then(|| LocalReplica::prepare(control_plane, &credentials, &work_dir, log_level)).transpose()?;
    let protected = list_protected(join.protected.clone(), &settings, &credentials, &work_dir, &envoy);
    let confinement = Confinement::prepare(runtime.confine_envoy, protected, &work_dir, &envoy).await;
    let gap = confinement.gap.as_deref();
    let request =
        async || bootstrap_call::build(&settings, resource.as_ref(), &credentials, &work_dir, &envoy, gap).await;
    let cache_settings = collect_cache_settings(&settings, has_replica);
    let (mut bootstrap, cache) =
        Box::pin(ConfigCache::open(&cache_settings, control_plane, &credentials, request)).await?;
    if probes.is_none() {
        probes = start_probes(&settings, Some(&bootstrap.dataplane_address))?;
    }
    if let Some(limit) = settings.connection_limit() {
        connection_limit::apply(&mut bootstrap.value, limit, settings.memory_bytes());
    }
    if settings.preserves_source_address() {
        source_address::check_bootstrap(&bootstrap.value)?;
    }
    let redirects = |resource: &DataplaneResource| resource.json.contains("\"transparentProxying\"");
    let is_redirected = runtime.transparent_proxy.is_some() || resource.as_ref().is_some_and(redirects);
    // A Dataplane that only the control plane has may want redirection.
    let has_transparent_proxy = is_redirected || resource.is_none();
    let spire_user = &runtime.spire_agent_user;
    let mut xds =
        XdsSource::install(&mut bootstrap, cache, replica.clone(), control_plane, &credentials, spire_user, &work_dir)?;
    if has_transparent_proxy && runtime.load_on_demand {
        xds.load_on_demand(&mut bootstrap.value, loader, &work_dir);
    }
    confinement.logs.edit_bootstrap(&mut bootstrap.value);
    // JSON is YAML as well.
    let text = serde_json::to_string_pretty(&bootstrap.value)?;
    files::write_generated(&work_dir.join(BOOTSTRAP_FILE), text.as_bytes())?;
    let handover =
        Handover::prepare(&work_dir, &envoy, AdminAddress::from_bootstrap(&bootstrap.value).as_ref()).await?;
    let client = ProxyClient::new(control_plane.clone(), mesh, name, credentials);
    let (stop_notice, commands) =
        resource.map(|resource| (StopNotice::new(client.clone(), resource.agent_id), resource.commands)).unzip();
    Ok(Proxy {
        mesh: settings.dataplane.mesh.clone(),
        name: settings.dataplane.name.clone(),
        has_transparent_proxy,
        is_redirected,
        settings,
        work_dir,
        handover,
        envoy,
        confinement,
        bootstrap,
        xds,
        stream: join.stream.clone(),
        join,
        replica,
        dns,
        calls,
        _probes: probes,
        client,
        own_metrics,
        stop_notice,
        commands: commands.unwrap_or_default(),
    })
}

/// Adds the files that every proxy has. The trusted ones include the programs and probes that a reload runs unconfined.
fn list_protected(
    mut files: ProtectedFiles,
    settings: &Settings,
    credentials: &CredentialSources,
    work_dir: &Path,
    envoy: &Path,
) -> ProtectedFiles {
    files.secret.extend(credentials.token_file.iter().map(|file| file.path().to_owned()));
    files.secret.extend(xds_relay::list_config_directories(work_dir));
    files.trusted.extend(credentials.ca_file.iter().map(|file| file.path().to_owned()));
    files.trusted.extend([work_dir.join(BOOTSTRAP_FILE), envoy.to_owned()]);
    files.trusted.extend(machine::own_path().ok().map(PathBuf::from));
    files.trusted.extend(binary::find_replica().ok());
    files
        .trusted
        .extend(Some(&settings.dataplane_runtime.resource_path).filter(|it| !it.is_empty()).map(PathBuf::from));
    files
}

fn collect_cache_settings(settings: &Settings, has_replica: bool) -> CacheSettings {
    let runtime = &settings.dataplane_runtime;
    CacheSettings {
        has_replica,
        binds_outbounds: runtime.bind_outbounds,
        supports_spire: runtime.spire_supported,
        spire_socket_path: runtime.spire_socket_path.clone(),
        has_connection_limit: settings.connection_limit().is_some(),
    }
}

fn start_probes(settings: &Settings, address: Option<&str>) -> Result<Option<AbortOnDropHandle<Result<()>>>> {
    let port = u16::try_from(settings.application_probe_proxy_port).context("KUMA_APPLICATION_PROBE_PROXY_PORT")?;
    probes::start(port, &settings.application_probes, address)
}

/// Starts the DNS server. Its lookups go into the call reports, and load the services that they name.
fn start_dns(
    settings: &Settings,
    join: &JoinLink,
    calls: CallRecorder,
    loader: ServiceLoader,
) -> Result<(DnsTask, SharedRecords)> {
    let port = u16::try_from(settings.dns.proxy_port).context("--dns-proxy-port")?;
    let mut addresses = list_dns_addresses(settings.dataplane_runtime.transparent_proxy.as_ref(), port);
    if join.serves_containers {
        addresses.push((Ipv4Addr::UNSPECIFIED, iptables::CONTAINER_DNS_PORT).into());
    }
    let records = SharedRecords::default();
    let upstreams = Upstreams::from_resolv_conf(RESOLV_CONF);
    let server =
        DnsServer::bind(&addresses, records.clone(), upstreams, &settings.dns)?.observe(move |name, result| {
            calls.add_lookup(name, result);
            let LookupResult::Found(addresses) = result else { return None };
            Some(loader.load_resolved(addresses)?.boxed())
        });
    let serve = Generation::current().while_serving(CancellationToken::new(), |stop| server.run(stop));
    Ok((AbortOnDropHandle::new(tokio::spawn(background::named("dns-server", serve))), records))
}

/// Runs until `stop`, and then until the queries of the machine no longer come here.
async fn serve_dns(mut server: DnsTask, stop: CancellationToken, rules: Option<Arc<RulesMonitor>>) -> Result<()> {
    if let Some(ended) = stop.run_until_cancelled(&mut server).await {
        return ended?;
    }
    if let Some(rules) = rules.filter(|_| Generation::current().phase() == Phase::Serving) {
        rules.wait_for_direct_dns().await;
    }
    Ok(())
}

impl Proxy {
    async fn run(mut self) -> Result<()> {
        let own_admin = self.handover.as_ref().map(|handover| handover.admin.clone());
        let admin_address = own_admin.or_else(|| AdminAddress::from_bootstrap(&self.bootstrap.value));
        let waits_for_dns = self.dns.is_some() && self.has_transparent_proxy;
        let readiness =
            Arc::new(Readiness::new(waits_for_dns, admin_address.as_ref())?.with_rules(self.join.rules.clone()));
        let mut components = Components::default();
        let (failed_calls, failures) = mpsc::channel(FAILED_CALLS_MAX);
        let (reporter, call_log) =
            CallReporter::start(self.calls.clone(), readiness.terminating.clone(), failed_calls)?;
        components.add("connection-sampler", self.calls.clone().sample_connections(components.stop_token()));
        components.add("early-close-watcher", self.calls.clone().watch_early_closes(components.stop_token()));
        let addresses = AddressTableReader::default();
        if let Some((file, ports)) = self.join.redirect_request.take() {
            let dns = self.dns.as_ref().map(|(_, records)| records.clone());
            let publish_names =
                Box::new(move |known: &KnownInstances| dns.iter().for_each(|dns| dns.replace_instances(&known.names)));
            let calls = self.calls.clone();
            let report_unreachable = Box::new(move |instance| calls.add_unreachable(instance));
            let table = addresses.subscribe();
            let requester = RedirectRequester { file, ports, table, failures, report_unreachable, publish_names };
            components.add_serving("redirect-requester", |stop| requester.run(stop));
        }
        let delay = ShutdownDelay::default();
        self.start(&mut components, admin_address.as_ref(), &readiness, call_log, delay.clone())?;
        let admin = admin_address.map(|address| AdminClient::new(&address, ADMIN_TIMEOUT)).transpose()?;
        let limited_memory = self.settings.connection_limit().and(self.settings.memory_bytes());
        if let Some((admin, bytes)) = admin.clone().zip(limited_memory) {
            let calls = self.calls.clone();
            components
                .add("heap-monitor", heap::watch(admin, bytes, move || calls.add_overload(), components.stop_token()));
        }
        if let Some(admin) = admin.clone() {
            let calls = self.calls.clone();
            let report = move |notice| calls.add_notice(notice);
            components.add("health-check-monitor", health_checks::watch(admin, report, components.stop_token()));
        }
        let name = self.name.clone();
        let mesh = self.mesh.clone();
        let time = self.settings.dataplane.drain_time;
        let Self { dns, stop_notice, xds, stream, join, confinement, .. } = self;
        xds.start(&mut components, stream, Arc::clone(&readiness), reporter, addresses, confinement.logs);
        if let Some((server, _)) = dns {
            components.add("dns-server", serve_dns(server, components.stop_token(), join.rules));
        }
        tracing::info!(mesh, dataplane = name, "starting the data plane proxy");
        let drain = Drain { readiness, stop_notice, admin, time, delay };
        components.run(until_drained(&drain)).await
    }

    fn start(
        &mut self,
        components: &mut Components,
        admin: Option<&AdminAddress>,
        readiness: &Arc<Readiness>,
        call_log: CallLog,
        shutdown_delay: ShutdownDelay,
    ) -> Result<()> {
        let settings = &self.settings;
        let work_dir = self.work_dir.display().to_string();
        let stop = components.stop_token();
        // Before Envoy starts, which would create a regular file there.
        let pipe = PathBuf::from(socket_path(&work_dir, &format!("kuma-al-{}-{}", self.name, self.mesh)));
        files::make_pipe(&pipe)?;
        self.confinement.flags.allow_write.push(pipe.clone());
        let envoy = Invocation {
            binary: self.envoy.clone(),
            config_path: self.work_dir.join(BOOTSTRAP_FILE),
            drain_time: settings.dataplane.drain_time,
            log_level: settings.dataplane_runtime.envoy_log_level.clone(),
            component_log_level: settings.dataplane_runtime.envoy_component_log_level.clone(),
            concurrency: settings.dataplane_runtime.concurrency,
            further_variables: settings.dataplane_runtime.envoy_variables.clone(),
            has_net_raw: settings.preserves_source_address(),
            confinement: self.confinement.flags.clone(),
            hot_restart: self.handover.as_ref().map(|handover| handover.arguments.clone()),
        };
        if let Some(mut handover) = self.handover.take() {
            handover.keep_pipe(&pipe)?;
            let limit = settings.dataplane.reload_drain_time;
            components.add("handover", handover.run(Arc::clone(readiness), self.stream.clone(), limit, stop.clone()));
        }
        let monitor = ConnectionMonitor {
            replica: self.replica.clone(),
            is_open: self.stream.is_open.subscribe(),
            client: self.client.clone(),
            admin: admin.map(|address| AdminClient::new(address, ADMIN_TIMEOUT)).transpose()?,
            readiness: Arc::clone(readiness),
        };
        components.add("connection-monitor", monitor.run(self.stream.closed.subscribe(), stop.clone()));
        let envoy = envoy.spawn(call_log)?;
        readiness.envoy_started(envoy.id());
        let watch = envoy.watch(stop.clone());
        let logs = self.confinement.logs.clone();
        components.add("envoy", async move {
            let ended = watch.await;
            logs.finish().await;
            ended
        });

        let mut handlers: Vec<Box<dyn DocumentHandler>> =
            vec![Box::new(self.add_ca_rotation(components)), Box::new(shutdown_delay)];
        if let Some((_, records)) = &self.dns {
            let readiness = Arc::clone(readiness);
            handlers.push(Box::new(DnsHandler::new(records.clone(), move || readiness.dns_configured())));
        }
        if let Some(file) = &self.join.virtual_ranges {
            handlers.push(Box::new(file.clone()));
        }
        let receivers = MeshReceivers::new(&work_dir);
        let losses = self.build_loss_reporter();
        handlers.extend(self.add_telemetry(components, admin, receivers.clone(), losses.clone())?);
        let socket = socket_path(&work_dir, "kuma-mesh-metric-config");
        let fetcher = DocumentFetcher::new(&socket, self.xds.watch_listeners(), handlers)?;
        components.add("config-fetcher", fetcher.run(stop.clone()));

        let base = settings.dataplane.resilient_component_base_backoff;
        let max = settings.dataplane.resilient_component_max_backoff;
        let log_stop = stop.clone();
        let stream_logs = move || access_log::run(pipe.clone(), receivers.clone(), losses.clone(), log_stop.clone());
        components.add_resilient("access-log-streamer", base, max, stream_logs);
        self.add_readiness(components, admin, readiness)
    }

    fn add_readiness(
        &mut self,
        components: &mut Components,
        admin: Option<&AdminAddress>,
        readiness: &Arc<Readiness>,
    ) -> Result<()> {
        let port = u16::try_from(self.settings.dataplane.readiness_port).context("KUMA_READINESS_PORT")?;
        let in_kubernetes = machine::is_pod();
        let address = readiness::bind_address(admin, in_kubernetes, &self.bootstrap.dataplane_address, port);
        let mut routes = axum::Router::new();
        let stop = components.stop_token();
        // A Pod is put into service because it is ready.
        if let Some(admin) = admin.filter(|_| !in_kubernetes) {
            let agent_id = self.stop_notice.as_ref().map(|notice| notice.agent_id.clone()).unwrap_or_default();
            let rules = self.join.rules.clone();
            let probes =
                Arc::new(ServiceProbes::new(std::mem::take(&mut self.commands), rules.clone(), self.is_redirected));
            let check =
                Arc::new(ServiceCheck::new(self.client.clone(), &self.xds, agent_id, Arc::clone(&probes), rules));
            let envoy = AdminClient::new(admin, ADMIN_TIMEOUT)?;
            routes = Arc::clone(&check).routes().merge(probes.routes());
            // A reload does not take the instance out of service.
            if Generation::current().inheritance.predecessor.is_none() {
                components.add("service-check", check.gate(Arc::clone(readiness), envoy, stop.clone()));
            }
        }
        components.add("readiness-reporter", readiness::serve(Arc::clone(readiness), routes, address, stop));
        Ok(())
    }

    fn add_ca_rotation(&self, components: &mut Components) -> AnnouncementHandler {
        let bootstrap_ca = self.replica.is_none().then(|| self.bootstrap.server.ca_cert.clone());
        let rotation = CaRotation { client: self.client.clone(), bootstrap_ca };
        let (version, announced) = watch::channel(0);
        components.add_serving("ca-rotation", |stop| rotation.run(announced, stop));
        AnnouncementHandler {
            version,
            hosts: watch::Sender::default(),
            replicas_changed: Arc::clone(&self.join.replicas_changed),
        }
    }

    fn build_loss_reporter(&self) -> LossReporter {
        let calls = self.calls.clone();
        LossReporter::new(move |what, why| calls.add_notice(ProxyNotice::new(NoticeKind::TelemetryLoss, what, why)))
    }

    fn add_telemetry(
        &self,
        components: &mut Components,
        admin: Option<&AdminAddress>,
        receivers: MeshReceivers,
        losses: LossReporter,
    ) -> Result<Vec<Box<dyn DocumentHandler>>> {
        let sources = TelemetrySources {
            envoy: admin.map(|address| AdminClient::new(address, ADMIN_TIMEOUT)).transpose()?,
            address: &self.bootstrap.dataplane_address,
            is_redirected: self.is_redirected,
            own: self.own_metrics.clone(),
            losses,
            receivers,
        };
        let stem = format!("kuma-mh-{}-{}", self.name, self.mesh);
        sources.start(components, socket_path(&self.work_dir.display().to_string(), &stem).into())
    }
}
