//! `kuma-dp run`: from settings to a running proxy.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use identity::token::{STANDBY_KEY_HASH, short_hash};
use model::instances::KnownInstances;
use model::kinds::dataplane_insight::CONFINEMENT_GAP;
use model::version::{RELEASE, VERSION};
use serde_json::{Map, json};
use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::access_log;
use crate::bootstrap::{self, Bootstrap, Request};
use crate::cache::{self, ConfigCache};
use crate::confinement::{Confinement, ProtectedFiles};
use crate::control_plane::{
    AnnouncementHandler, CaRotation, ConnectionMonitor, ProxyClient, StopNotice, VirtualRangesFile,
};
use crate::credentials::CredentialSources;
use crate::dataplane::{self, DataplaneResource};
use crate::dns::{DnsHandler, DnsServer, SharedRecords, Upstreams, listen_addresses};
use crate::dynamic_config::{Fetcher, Handler};
use crate::effective_settings::settle;
use crate::envoy::admin::{AdminAddress, AdminClient};
use crate::envoy::heap;
use crate::envoy::process::Invocation;
use crate::envoy::replica::{self, LocalReplica};
use crate::envoy::stream_status::StreamStatus;
use crate::envoy::{binary, connection_limit, source_address, workers};
use crate::generation::{Generation, Phase};
use crate::health::commands::ProbeCommands;
use crate::health::probes;
use crate::health::readiness::{self, Readiness};
use crate::health::service_probes::ServiceProbes;
use crate::lifecycle::{Components, Drain, ShutdownDelay};
use crate::machine::{self, RESOLV_CONF, private_files, socket_path};
use crate::metrics::{self, MetricsHandler, OwnMetrics, Scraper, SharedConfig};
use crate::on_demand::ServiceLoader;
use crate::otel::{self, OtelHandler, SharedPlan};
use crate::redirection::{DeclaredPort, RedirectRequester, RulesMonitor};
use crate::relay::{AddressTableReader, CallRecorder, CallReporter, ServiceCheck, XdsSource};
use crate::reload::{self, Handover};
use crate::settings::Settings;
use crate::settings::flags::RunFlags;

/// Envoy's bootstrap in the work directory.
const BOOTSTRAP_FILE: &str = "bootstrap.yaml";

/// How long Envoy's admin interface may take.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How many failed calls can wait for [`RedirectRequester`]. Further ones are dropped, because a client that retries fails again.
const FAILED_CALLS_MAX: usize = 64;

/// Connects a joined proxy to the join of its membership, and to the watcher of its iptables rules. The default is for other
/// proxies.
#[derive(Default)]
pub(crate) struct JoinLink {
    /// The addresses of the membership, as for `--cp-address`.
    pub(crate) url: Option<watch::Receiver<String>>,
    /// The name in the certificate of the control plane, unless that has its addresses.
    pub(crate) server_name: Option<String>,
    /// Notified when the control plane announces other replicas.
    pub(crate) replicas_changed: Arc<Notify>,
    /// Receives the virtual IP ranges, if only they are redirected.
    pub(crate) virtual_ranges: Option<VirtualRangesFile>,
    pub(crate) rules: Option<Arc<RulesMonitor>>,
    /// The file for the [`crate::redirection::RedirectRequest`], and the ports to ask for.
    pub(crate) redirect_request: Option<(PathBuf, BTreeSet<DeclaredPort>)>,
    /// Whether containers send their DNS queries to the proxy.
    pub(crate) serves_containers: bool,
    /// Receives the state of the stream to the control plane.
    pub(crate) stream: StreamStatus,
    /// The files of the join that Envoy must not use.
    pub(crate) protected: ProtectedFiles,
}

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
    let work_dir = reload::open_work_dir(&settings.dataplane_runtime.work_dir, mesh, name)?;
    let envoy = binary::find(&settings.dataplane_runtime.binary_path)?;
    let credentials = CredentialSources::open(&settings, &work_dir).await?;
    let own_metrics = OwnMetrics::install()?;
    let calls = CallRecorder::default();
    let loader = ServiceLoader::default();
    // The queries of the machine may be redirected here already, so DNS must not wait for a control plane.
    let dns = settings.dns.enabled.then(|| start_dns(&settings, &join, calls.clone(), loader.clone())).transpose()?;
    // Nor must probes: the kubelet would kill the application of a sidecar that restarts.
    let mut probes = probes::start(&settings, std::env::var("INSTANCE_IP").ok().as_deref())?;
    let replica =
        has_replica.then(|| LocalReplica::prepare(&settings, &credentials, &work_dir, log_level)).transpose()?;
    let protected = list_protected(join.protected.clone(), &settings, &credentials, &work_dir, &envoy);
    let confinement =
        Confinement::prepare(settings.dataplane_runtime.confine_envoy, protected, &work_dir, &envoy).await;
    let gap = confinement.gap.as_deref();
    let request = async || request(&settings, resource.as_ref(), &credentials, &work_dir, &envoy, gap).await;
    let (mut bootstrap, cache) = Box::pin(ConfigCache::open(&settings, &credentials, has_replica, request)).await?;
    if probes.is_none() {
        probes = probes::start(&settings, Some(&bootstrap.dataplane_address))?;
    }
    if let Some(limit) = settings.connection_limit() {
        connection_limit::apply(&mut bootstrap.value, limit, settings.memory_bytes());
    }
    if settings.preserves_source_address() {
        source_address::check_bootstrap(&bootstrap.value)?;
    }
    let redirects = |resource: &DataplaneResource| resource.json.contains("\"transparentProxying\"");
    let is_redirected =
        settings.dataplane_runtime.transparent_proxy.is_some() || resource.as_ref().is_some_and(redirects);
    // A Dataplane that only the control plane has may want redirection.
    let has_transparent_proxy = is_redirected || resource.is_none();
    let mut xds = XdsSource::install(&mut bootstrap, cache, replica.clone(), &settings, &credentials, &work_dir)?;
    if has_transparent_proxy && settings.dataplane_runtime.load_on_demand {
        xds.load_on_demand(&mut bootstrap.value, loader, &work_dir);
    }
    confinement.logs.edit_bootstrap(&mut bootstrap.value);
    // JSON is YAML as well.
    let text = serde_json::to_string_pretty(&bootstrap.value)?;
    private_files::write_generated(&work_dir.join(BOOTSTRAP_FILE), text.as_bytes())?;
    let handover =
        Handover::prepare(&work_dir, &envoy, AdminAddress::from_bootstrap(&bootstrap.value).as_ref()).await?;
    let client = ProxyClient::new(&settings, credentials);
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
    files.secret.extend([cache::DIRECTORY, replica::DIRECTORY].map(|name| work_dir.join(name)));
    files.trusted.extend(credentials.ca_file.iter().map(|file| file.path().to_owned()));
    files.trusted.extend([work_dir.join(BOOTSTRAP_FILE), envoy.to_owned()]);
    files.trusted.extend(machine::own_path().ok().map(PathBuf::from));
    files.trusted.extend(replica::find_program().ok());
    files
        .trusted
        .extend(Some(&settings.dataplane_runtime.resource_path).filter(|it| !it.is_empty()).map(PathBuf::from));
    files
}

fn start_dns(
    settings: &Settings,
    join: &JoinLink,
    calls: CallRecorder,
    loader: ServiceLoader,
) -> Result<(DnsTask, SharedRecords)> {
    let port = u16::try_from(settings.dns.proxy_port).context("--dns-proxy-port")?;
    let mut addresses = listen_addresses(settings.dataplane_runtime.transparent_proxy.as_ref(), port);
    if join.serves_containers {
        addresses.push((Ipv4Addr::UNSPECIFIED, iptables::CONTAINER_DNS_PORT).into());
    }
    let records = SharedRecords::default();
    let upstreams = Upstreams::from_resolv_conf(RESOLV_CONF);
    let server = DnsServer::bind(&addresses, records.clone(), upstreams, &settings.dns)?.observe(calls, loader);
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

async fn request(
    settings: &Settings,
    resource: Option<&DataplaneResource>,
    credentials: &CredentialSources,
    work_dir: &Path,
    envoy: &Path,
    confinement_gap: Option<&str>,
) -> Result<Request> {
    let envoy_version = binary::version(envoy).await?;
    if !envoy_version.kuma_dp_compatible {
        tracing::info!(version = envoy_version.version, "kuma-dp was made for another version of Envoy");
    }
    let runtime = &settings.dataplane_runtime;
    let (resources, metrics_resources, spire_resources) = bootstrap::resources(settings);
    let mut dynamic_metadata = Map::new();
    if let Some(bytes) = settings.memory_bytes() {
        dynamic_metadata.insert(model::kinds::dataplane_insight::MEMORY_BYTES.to_owned(), bytes.to_string().into());
        let workers = if runtime.concurrency > 0 { runtime.concurrency } else { workers::cores() };
        dynamic_metadata.insert(model::kinds::dataplane_insight::WORKERS.to_owned(), workers.to_string().into());
    }
    if let Some(resource) = resource {
        dynamic_metadata.insert(model::kinds::dataplane_insight::AGENT_ID.to_owned(), resource.agent_id.clone().into());
    }
    if !machine::is_pod() {
        let key = &Generation::current().inheritance.standby_key;
        dynamic_metadata.insert(STANDBY_KEY_HASH.to_owned(), short_hash(key).into());
    }
    dynamic_metadata.extend(confinement_gap.map(|gap| (CONFINEMENT_GAP.to_owned(), gap.into())));
    if let Ok(host_ip) = std::env::var("HOST_IP") {
        dynamic_metadata.insert("HOST_IP".to_owned(), host_ip.into());
    }
    Ok(Request {
        mesh: settings.dataplane.mesh.clone(),
        name: settings.dataplane.name.clone(),
        proxy_type: settings.dataplane.proxy_type.clone(),
        dataplane_token: credentials.token().await?.unwrap_or_default(),
        dataplane_resource: resource.map(|r| r.json.clone()).unwrap_or_default(),
        version: json!({"kumaDp": {"version": VERSION, "gitTag": format!("v{RELEASE}")}, "envoy": envoy_version}),
        ca_cert: credentials.ca_cert().await?,
        dynamic_metadata,
        otel_env: Some(json!({"pipeEnabled": true})),
        dns_port: settings.dns.proxy_port,
        readiness_port: settings.dataplane.readiness_port,
        app_probe_proxy_disabled: settings.application_probe_proxy_port > 0,
        operating_system: std::env::consts::OS.to_owned(),
        features: bootstrap::features(settings, CallReporter::is_supported()),
        resources,
        workdir: work_dir.display().to_string(),
        metrics_resources,
        system_ca_path: runtime.system_ca_path.clone(),
        dataplane_config: runtime.transparent_proxy.clone(),
        ipv6_enabled: runtime.ipv6_enabled,
        spire_resources,
    })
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
        let name = self.name.clone();
        let mesh = self.mesh.clone();
        let time = self.settings.dataplane.drain_time;
        let Self { dns, stop_notice, xds, stream, join, confinement, .. } = self;
        xds.start(&mut components, stream, Arc::clone(&readiness), reporter, addresses, confinement.logs);
        if let Some((server, _)) = dns {
            components.add("dns-server", serve_dns(server, components.stop_token(), join.rules));
        }
        tracing::info!(mesh, dataplane = name, "starting the data plane proxy");
        components.run(Drain { readiness, stop_notice, admin, time, delay }).await
    }

    fn start(
        &mut self,
        components: &mut Components,
        admin: Option<&AdminAddress>,
        readiness: &Arc<Readiness>,
        call_log: crate::envoy::process::CallLog,
        shutdown_delay: ShutdownDelay,
    ) -> Result<()> {
        let settings = &self.settings;
        let work_dir = self.work_dir.display().to_string();
        let stop = components.stop_token();
        // Before Envoy starts, which would create a regular file there.
        let pipe = PathBuf::from(socket_path(&work_dir, &format!("kuma-al-{}-{}", self.name, self.mesh)));
        private_files::make_pipe(&pipe)?;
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

        let mut handlers: Vec<Box<dyn Handler>> =
            vec![Box::new(self.add_ca_rotation(components)), Box::new(shutdown_delay)];
        if let Some((_, records)) = &self.dns {
            handlers.push(Box::new(DnsHandler::new(records.clone(), Arc::clone(readiness))));
        }
        if let Some(file) = &self.join.virtual_ranges {
            handlers.push(Box::new(file.clone()));
        }
        let metrics_config = SharedConfig::default();
        handlers.push(Box::new(MetricsHandler(Arc::clone(&metrics_config))));
        let telemetry = SharedPlan::default();
        handlers.push(Box::new(OtelHandler(Arc::clone(&telemetry))));
        self.add_metrics(components, admin, metrics_config, telemetry)?;
        let interval = settings.dataplane_runtime.dynamic_configuration_refresh_interval;
        let fetcher = Fetcher::new(&socket_path(&work_dir, "kuma-mesh-metric-config"), interval, handlers)?;
        components.add("config-fetcher", fetcher.run(stop.clone()));

        let base = settings.dataplane.resilient_component_base_backoff;
        let max = settings.dataplane.resilient_component_max_backoff;
        let log_stop = stop.clone();
        components
            .add_resilient("access-log-streamer", base, max, move || access_log::run(pipe.clone(), log_stop.clone()));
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

    fn add_metrics(
        &self,
        components: &mut Components,
        admin: Option<&AdminAddress>,
        config: SharedConfig,
        telemetry: SharedPlan,
    ) -> Result<()> {
        let envoy = admin.map(|address| AdminClient::new(address, ADMIN_TIMEOUT)).transpose()?;
        let address = &self.bootstrap.dataplane_address;
        let scraper = Scraper::new(envoy, address, self.is_redirected, config, VERSION)?;
        let scraper = Arc::new(scraper.with_own(self.own_metrics.clone()));
        let stem = format!("kuma-mh-{}-{}", self.name, self.mesh);
        let socket = PathBuf::from(socket_path(&self.work_dir.display().to_string(), &stem));
        let exported = Arc::clone(&scraper);
        components.add_serving("otel-pipe", |stop| otel::run(telemetry, exported, stop));
        components.add_serving("metrics-hijacker", |stop| async move {
            metrics::hijacker::serve(scraper, &socket, stop).await
        });
        Ok(())
    }
}
