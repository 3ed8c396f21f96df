//! Takes a generation through its phases: proves that it is ready, serves, and drains.

use std::ffi::OsString;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use control_plane_client::StreamStatus;
use envoy_process::{AdminAddress, AdminClient, binary, connections};
use generation::{Generation, GenerationReport, Phase};
use health::readiness::Readiness;
use machine::files::PRIVATE;
use model::kinds::duration::GoDuration;
use model::version::RELEASE;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::broker::Broker;
use crate::shared_memory::{ID_SCALE, SharedMemory};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a stream may take to open. A refusal can pass too: the replica may not know the standby key yet.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Envoy also becomes ready without the resources that it has rejected, or has waited for in vain.
const MISSING_RESOURCES: &str = "/stats?usedonly&type=Counters&filter=(update_rejected|init_fetch_timeout)$";

/// Lets an Envoy take over from another, and hand over to the next.
pub struct Handover {
    /// Further arguments of Envoy.
    pub arguments: Vec<OsString>,
    /// Reaches the Envoy of this generation. The path in the bootstrap is a link to that of the serving one.
    pub admin: AdminAddress,
    directory: PathBuf,
    /// Files of this generation, and the paths at which they are published while it serves.
    links: Vec<(PathBuf, PathBuf)>,
    broker: Arc<Broker>,
    memory: Option<SharedMemory>,
    versions: String,
    was_ready: bool,
}

impl Handover {
    /// `None` if the first generation has to run without it. A reload then fails with the reason.
    ///
    /// # Errors
    /// The same reason, in a later generation.
    pub async fn prepare(work_dir: &Path, envoy: &Path, admin: Option<&AdminAddress>) -> Result<Option<Self>> {
        let generation = Generation::current();
        match Self::create(work_dir, envoy, admin).await {
            Err(error) if generation.inheritance.number == 0 => {
                generation.report(GenerationReport::NotReloadable(format!("{error:#}")));
                Ok(None)
            }
            created => created.map(Some),
        }
    }

    async fn create(work_dir: &Path, envoy: &Path, admin: Option<&AdminAddress>) -> Result<Self> {
        ensure!(!machine::is_pod(), "kuma-dp runs in a Pod");
        let Some(AdminAddress::Socket(published_admin)) = admin else {
            bail!("Envoy has no admin socket: enable bootstrapServer.params.envoyAdminUnixSocket in the control plane");
        };
        let version = binary::version(envoy).await?;
        ensure!(!version.is_outdated(), "Envoy {} is too old", version.version);
        let inheritance = &Generation::current().inheritance;
        let memory = SharedMemory::create()?;
        let directory = generation::directory(work_dir, inheritance.number);
        // A crash leaves it behind.
        std::fs::remove_dir_all(&directory).ok();
        private_files::create_dir(&directory).with_context(|| format!("could not create {}", directory.display()))?;
        let socket = |role: &str, epoch: u32| directory.join(format!("e_{role}_{}", memory.base_id * ID_SCALE + epoch));
        let epoch = u32::from(inheritance.predecessor.is_some());
        let broker = Broker::start(directory.join("broker"), socket("parent", epoch), &socket("child", epoch + 1))?;
        let admin = directory.join("admin").display().to_string();
        let mut overrides = json!({"admin": {"address": {"pipe": {"path": admin, "mode": PRIVATE}}}});
        if version.resets_drained_streams() {
            // After a reload, they must stay for `--reload-drain-time`.
            let guard = json!({"envoy.reloadable_features.use_connection_event_drain": false});
            overrides["layeredRuntime"] = json!({"layers": [{"name": "reload", "staticLayer": guard}]});
        }
        if let Some(predecessor) = &inheritance.predecessor {
            memory.initialize(envoy).await?;
            symlink(predecessor, socket("parent", 0))?;
            let wait = json!({"initialFetchTimeout": "86400s"});
            overrides["dynamicResources"] = json!({"ldsConfig": wait, "cdsConfig": wait});
        }
        let options: [(&str, OsString); 6] = [
            ("--base-id", memory.base_id.to_string().into()),
            ("--restart-epoch", epoch.to_string().into()),
            ("--socket-path", directory.join("e").into()),
            ("--socket-mode", format!("{PRIVATE:o}").into()),
            // The broker ignores the request to terminate. After it, Envoy no longer needs its predecessor.
            ("--parent-shutdown-time-s", "0".into()),
            ("--config-yaml", overrides.to_string().into()),
        ];
        let arguments = options.into_iter().flat_map(|(flag, value)| [flag.into(), value]);
        Ok(Self {
            arguments: arguments.chain(["--skip-hot-restart-parent-stats".into()]).collect(),
            links: vec![(admin.clone().into(), published_admin.into())],
            admin: AdminAddress::Socket(admin),
            directory,
            broker,
            memory: Some(memory),
            was_ready: false,
            versions: format!("kuma-dp {RELEASE} and Envoy {}", version.version),
        })
    }

    /// Keeps the pipe for access logs. A successor replaces it before it is known to work.
    pub fn keep_pipe(&mut self, pipe: &Path) -> Result<()> {
        let own = self.directory.join("pipe");
        std::fs::hard_link(pipe, &own).with_context(|| format!("could not create {}", own.display()))?;
        self.links.push((own, pipe.to_owned()));
        Ok(())
    }

    /// Returns at `stop`, or when this generation has drained.
    pub async fn run(
        mut self,
        readiness: Arc<Readiness>,
        stream: StreamStatus,
        limit: Duration,
        stop: CancellationToken,
    ) -> Result<()> {
        let admin = AdminClient::new(&self.admin, ADMIN_TIMEOUT)?;
        let phases = async {
            tokio::select! {
                () = self.serve(&admin, &readiness, &stream) => {}
                () = report_stream(&stream) => {}
                () = Generation::current().retired() => {}
            }
            self.drain(&admin, limit).await
        };
        stop.run_until_cancelled(Box::pin(phases)).await.unwrap_or(Ok(()))
    }

    async fn serve(&mut self, admin: &AdminClient, readiness: &Readiness, stream: &StreamStatus) {
        let generation = Generation::current();
        if generation.phase() == Phase::Serving {
            self.announce(false);
        }
        while !readiness.is_ready().await {
            if self.directory.join("admin").exists() {
                self.memory = None;
            }
            sleep(POLL_INTERVAL).await;
        }
        (self.memory, self.was_ready) = (None, true);
        let mut is_open = stream.is_open.subscribe();
        if generation.phase() == Phase::Starting {
            let is_connected = timeout(CONNECT_TIMEOUT, is_open.wait_for(|is_open| *is_open)).await.is_ok();
            let outage = (!is_connected).then(|| stream.closed.borrow().message.clone());
            generation.report(match check_resources(admin).await {
                Ok(()) => GenerationReport::Ready { outage },
                Err(error) => GenerationReport::Failed(format!("{error:#}")),
            });
            generation.leave(Phase::Starting).await;
            if is_connected && generation.phase() == Phase::Serving {
                self.publish();
                // The standby stream is replaced by the main one.
                let reconnected =
                    async { is_open.changed().await.is_ok() && is_open.wait_for(|is_open| *is_open).await.is_ok() };
                timeout(CONNECT_TIMEOUT, reconnected).await.ok();
            }
        }
        let mut phase = generation.watch_phase();
        while *phase.borrow_and_update() == Phase::Serving {
            self.announce(*is_open.borrow());
            phase.changed().await.ok();
        }
    }

    fn announce(&self, is_connected: bool) {
        self.publish();
        let outage = if is_connected { "" } else { " It is not connected to the control plane." };
        let description = format!("The proxy runs {}.{outage}", self.versions);
        Generation::current().report(GenerationReport::Serving { description, broker: self.broker.path.clone() });
    }

    fn publish(&self) {
        let link = self.directory.join("link");
        for (own, published) in &self.links {
            // A short link fits into its inode, so it needs no free space.
            let own = published.parent().and_then(|parent| own.strip_prefix(parent).ok()).unwrap_or(own);
            if let Err(error) = symlink(own, &link).and_then(|()| std::fs::rename(&link, published)) {
                tracing::error!(%error, "could not replace {}", published.display());
            }
        }
    }

    async fn drain(&self, admin: &AdminClient, limit: Duration) -> Result<()> {
        // An Envoy that has not started would begin to accept after the request to drain.
        if !self.was_ready && !admin.get("/ready").await.is_ok_and(|answer| answer.status().is_success()) {
            let description = "The previous process was not ready, and exits.".to_owned();
            if Generation::current().inheritance.number == 0 {
                Generation::current().report(GenerationReport::Draining { description });
            }
            return Ok(());
        }
        self.broker.drain_envoy().context("could not make Envoy drain")?;
        let open = connections::count(admin).await;
        let time = GoDuration::from(limit);
        let description = match open {
            Some(0) => "The previous process has no open connections, and exits.".to_owned(),
            _ => format!(
                "Open connections{} stay in the previous process, which closes those that are left after {time}.",
                open.map(|open| format!(" ({open})")).unwrap_or_default()
            ),
        };
        Generation::current().report(GenerationReport::Draining { description });
        if timeout(limit, connections::until_none(admin)).await.is_ok() {
            tracing::info!("the previous Envoy has no connection left, and exits");
        } else {
            let connections = connections::count(admin).await;
            tracing::warn!(
                connections,
                "closing the connections of the previous Envoy after {time} (--reload-drain-time)"
            );
        }
        Ok(())
    }
}

/// Keeps the supervisor informed about the stream to the control plane.
async fn report_stream(stream: &StreamStatus) {
    let generation = Generation::current();
    let mut refused_since = None;
    let mut is_open = stream.is_open.subscribe();
    let mut closed = stream.closed.subscribe();
    loop {
        generation.report(GenerationReport::Connected(*is_open.borrow_and_update()));
        tokio::select! {
            _ = is_open.changed() => continue,
            _ = closed.changed() => {}
        }
        let last = closed.borrow().clone();
        if generation.phase() == Phase::Starting
            && last.is_refusal
            && refused_since.get_or_insert_with(Instant::now).elapsed() > CONNECT_TIMEOUT
        {
            let hint = "With Kuma's control plane, a proxy can only be restarted";
            let why = format!("the control plane refuses the new process: {}. {hint}", last.message);
            generation.report(GenerationReport::Failed(why));
        }
    }
}

async fn check_resources(admin: &AdminClient) -> Result<()> {
    let counters = admin.get(MISSING_RESOURCES).await?.error_for_status()?.text().await?;
    // Envoy waits only a second for its runtime, which still arrives before its listeners.
    match counters.lines().find(|line| !line.ends_with(": 0") && !line.starts_with("runtime.init_fetch_timeout")) {
        Some(line) => bail!("the new Envoy lacks a part of its configuration ({line})"),
        None => Ok(()),
    }
}
