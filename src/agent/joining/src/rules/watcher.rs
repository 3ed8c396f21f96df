//! The watcher: the process that installs the rules as root, keeps them current, and restores them when another program, such as
//! a firewall that reloads, changes them. Until then, its [`RuleGuard`] keeps connections from bypassing the proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use background::scale_pause;
use iptables::{
    DeclaredTraffic, InstanceCalls, InstanceRedirection, KernelRules, ProgramsOfFamilies, RuleGuard, SOURCE_PORTS,
};
use logging::SystemdState;
use machine::files::write_public;
use machine::is_own_address;
use nix::unistd::{Pid, User, getppid};
use redirection::RulesStatus;
use server::socket_table::{list_connections, list_listeners};
use tokio::process::Command;
use tokio::time::Instant;

use super::envoy_sockets::EnvoySockets;
use super::inputs::{ProxyWishes, RuleInputs, default_settings, find_programs, warn};
use super::kernel_changes::KernelChanges;
use crate::process::JOIN_TOKEN_VARIABLE;
use crate::proxy::JoinedProxy;
use crate::state::{INCOMPLETE, StateDir};
use crate::systemd::WatcherUnit;

/// The inputs are read this often. Unlike inotify, that also notices a changed symlink or mount.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// An update can fail once because another program changes the rules at the same time. The problem is reported after this time.
const FAILURE_TOLERANCE: Duration = Duration::from_secs(1);
/// How often connections that bypass the proxy are looked for, as long as there are some.
const CONNECTION_SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// How long to wait after the kernel has refused the guard.
const GUARD_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// `kuma-dp redirect`: installs the rules of a state directory if its proxy is transparent. With `follows`, it watches them
/// for as long as the process `parent` runs.
///
/// # Errors
/// If we are not root, or a single installation fails. The watcher reports its failures, and tries again.
pub async fn redirect(state_dir: Option<&Path>, follows: bool, parent: Option<i32>) -> Result<()> {
    let state = StateDir::open(state_dir)?;
    let proxy = state.proxy()?.context(INCOMPLETE)?;
    if !proxy.flags.transparent_proxy {
        return Ok(());
    }
    let user = state.user()?.context("only root can install iptables rules")?;
    if !follows {
        return install(&state, &proxy, &user).await;
    }
    let _lock = state.lock_watcher()?;
    let mut watcher = Watcher::new(&state, &proxy, &user)?;
    watcher.status.watcher = Some(std::process::id().cast_signed());
    let mut pending_since = None;
    while parent.is_none_or(|parent| getppid() == Pid::from_raw(parent)) {
        watcher.check().await;
        // A proxy that starts is not ready until the rules lead to its Envoy.
        pending_since = watcher.status.is_pending().then(|| pending_since.unwrap_or_else(Instant::now));
        tokio::time::sleep(pending_since.map_or(POLL_INTERVAL, |since| scale_pause(since, POLL_INTERVAL))).await;
    }
    if state.is_join_unfinished() {
        return remove_rules(&state);
    }
    watcher.is_proxy_gone = true;
    watcher.check().await;
    Ok(())
}

/// Installs the rules for a proxy that is about to start, and starts a watcher that ends with this process.
pub(crate) async fn start(state: &StateDir, proxy: &JoinedProxy, user: &User, log_level: &str) -> Result<()> {
    stop(state).await?;
    install(state, proxy, user).await?;
    // The path of the program may have another file by now.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("kuma-dp").args(["redirect", "--follow", "--log-level", log_level]);
    command.args(["--parent", &std::process::id().to_string(), "--state-dir"]).arg(state.path());
    // After Ctrl+C, the watcher still has to close the ports.
    command.env_remove(JOIN_TOKEN_VARIABLE).env_remove("NOTIFY_SOCKET").process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::null());
    let mut child = command.spawn().context("could not start the process that watches the iptables rules")?;
    tokio::spawn(async move { child.wait().await });
    Ok(())
}

/// Stops the watcher, however it was started.
pub(crate) async fn stop(state: &StateDir) -> Result<()> {
    WatcherUnit::stop(state);
    StateDir::terminate("the watcher of the iptables rules", || state.running_watcher()).await
}

/// Stops the watcher, and removes the rules.
pub(crate) async fn remove(state: &StateDir) -> Result<()> {
    stop(state).await?;
    WatcherUnit::remove(state)?;
    remove_rules(state)
}

fn remove_rules(state: &StateDir) -> Result<()> {
    let settings = default_settings()?;
    let (v4, v6) = find_programs()?;
    for programs in [Some(v4), v6].into_iter().flatten() {
        iptables::remove(&programs, (settings.wait, settings.wait_interval))?;
    }
    iptables::remove_passthrough_address();
    std::fs::remove_file(state.rules_status_file()).ok();
    Ok(())
}

async fn install(state: &StateDir, proxy: &JoinedProxy, user: &User) -> Result<()> {
    let mut watcher = Watcher::new(state, proxy, user)?;
    watcher.update().await?;
    watcher.publish()
}

struct Watcher<'a> {
    state: &'a StateDir,
    proxy: &'a JoinedProxy,
    user: &'a User,
    programs: ProgramsOfFamilies,
    changes: KernelChanges,
    sockets: EnvoySockets,
    wishes: ProxyWishes,
    /// Whether the parent process has ended. Its Envoy can outlive it for a moment.
    is_proxy_gone: bool,
    /// The rules in the kernel; `None` if they have to be read again.
    kernel: Option<KernelRules>,
    /// The inputs of the last installation, and our rules as the kernel had them afterwards.
    installed: Option<(RuleInputs, Vec<String>)>,
    /// Whether another program has changed these rules. An installation that reports a failure may still have restored them.
    is_damaged: bool,
    /// See [`iptables::MachineRules::has_redirected_ipv6`].
    has_redirected_ipv6: bool,
    guard: RuleGuard,
    /// When the kernel has last refused the guard.
    guard_refused_at: Option<Instant>,
    instances: InstanceRedirection,
    /// The last content of the tables of `guard` and `instances`; `None` if the kernel may have something else.
    tables: Option<(DeclaredTraffic, InstanceCalls)>,
    outbound_port: u16,
    failing_since: Option<Instant>,
    next_connection_scan: Option<Instant>,
    status: RulesStatus,
    published: Option<RulesStatus>,
}

impl<'a> Watcher<'a> {
    fn new(state: &'a StateDir, proxy: &'a JoinedProxy, user: &'a User) -> Result<Self> {
        let programs = find_programs()?;
        let ports = default_settings()?.redirect;
        let before_first_join = || RulesStatus { ports: Some(BTreeSet::new()), ..RulesStatus::default() };
        let previous = RulesStatus::read(&state.rules_status_file()).unwrap_or_else(before_first_join);
        Ok(Self {
            state,
            proxy,
            user,
            changes: KernelChanges::new(programs.0.uses_nftables()),
            programs,
            sockets: EnvoySockets::new(user.uid.as_raw(), ports.inbound.port),
            wishes: ProxyWishes::default(),
            is_proxy_gone: false,
            kernel: None,
            installed: None,
            is_damaged: false,
            has_redirected_ipv6: false,
            guard: RuleGuard::default(),
            guard_refused_at: None,
            instances: InstanceRedirection::default(),
            tables: None,
            outbound_port: ports.outbound.port,
            failing_since: None,
            next_connection_scan: Some(Instant::now()),
            status: RulesStatus {
                ports: previous.ports,
                repairs: previous.repairs,
                last_repair: previous.last_repair,
                ..RulesStatus::default()
            },
            published: None,
        })
    }

    /// Updates the rules, and reports the result.
    async fn check(&mut self) {
        match self.update().await {
            Ok(()) => {
                self.failing_since = None;
                if self.status.problem.take().is_some() {
                    tracing::info!("the iptables rules are in place again");
                }
            }
            Err(error) if self.failing_since.get_or_insert_with(Instant::now).elapsed() >= FAILURE_TOLERANCE => {
                let problem =
                    model::printable(&format!("the iptables rules cannot be verified or repaired: {error:#}"));
                if self.status.problem.replace(problem.clone()).is_none() {
                    tracing::error!("{problem}; will retry");
                }
            }
            Err(error) => return tracing::debug!("could not update the iptables rules: {error:#}"),
        }
        if let Err(error) = self.publish() {
            tracing::error!("could not tell the proxy the state of the iptables rules: {error:#}");
        }
    }

    async fn update(&mut self) -> Result<()> {
        let has_changed = self.take_changes();
        let kernel = match self.kernel.take().filter(|_| !has_changed) {
            Some(kernel) => kernel,
            None => KernelRules::read(&self.programs)?,
        };
        // A file that cannot be read must not keep the previous rules from being repaired.
        let wishes = self.wishes.update(self.state, self.proxy, self.user).await;
        if self.installed.is_none() && wishes.is_err() {
            return wishes;
        }
        let needs_listeners = !self.is_proxy_gone && self.proxy.redirects_declared();
        let listeners =
            needs_listeners.then(list_listeners).transpose().context("could not list the listening sockets")?;
        // `kuma-dp` serves DNS before it starts Envoy, and until Envoy has stopped.
        let listeners = listeners.filter(|listeners| !self.sockets.select(listeners).is_empty());
        // Before the rules, which drop connections to other sockets. A failure must not keep them from being repaired.
        let is_listening = self.sockets.prepare(listeners.as_deref().unwrap_or_default());
        let mut inputs = RuleInputs::collect(self.proxy, &self.wishes, &kernel.others, listeners.as_deref());
        if let (None, Some(declared), Some(installed)) = (&listeners, &mut inputs.declared, &self.status.ports) {
            // A port that joins the mesh stays open until Envoy can take it over.
            declared.ports.retain(|port| installed.contains(port));
        }
        self.is_damaged |= self.installed.as_ref().is_some_and(|(_, rules)| *rules != kernel.own);
        self.has_redirected_ipv6 |= kernel.has_own_ipv6;
        let is_current = !self.is_damaged && self.installed.as_ref().is_some_and(|(installed, _)| *installed == inputs);
        let guarded = inputs.select_guarded(&self.wishes);
        let calls = self.wishes.describe_calls(self.proxy, self.user, self.outbound_port);
        let tables = (guarded, calls);
        // Before the rules, so that no call leaves in plaintext meanwhile. A failure must not keep them from being repaired.
        let redirected = self.redirect_instances(&tables);
        let applied = if is_current { Ok(kernel) } else { self.apply(inputs) };
        // A change of another program during an installation cannot be told from those of iptables.
        let redirected = redirected.and_then(|()| self.redirect_instances(&tables));
        // After the rules, so that a new port or instance loses no SYN.
        self.update_guard(&tables);
        self.tables = redirected.is_ok().then_some(tables);
        self.kernel = Some(applied?);
        if std::mem::take(&mut self.is_damaged) {
            tracing::warn!("another program has changed or deleted the iptables rules of the proxy; they are restored");
            self.status.repairs += 1;
            self.status.last_repair = Some(SystemTime::from(clock::now()));
            self.next_connection_scan = Some(Instant::now());
        }
        let is_listening = is_listening?;
        let declared = self.installed.as_ref().and_then(|(inputs, _)| inputs.declared.as_ref());
        self.status.open_ports = declared.filter(|_| is_listening).map(|declared| declared.open_ports.clone());
        self.scan_connections();
        redirected.and(wishes)
    }

    /// Whether another program may have changed the iptables rules.
    fn take_changes(&mut self) -> bool {
        let changes = self.changes.take();
        if changes.of_nftables {
            self.instances.forget();
            self.tables = None;
        }
        changes.of_iptables
    }

    fn redirect_instances(&mut self, tables @ (traffic, calls): &(DeclaredTraffic, InstanceCalls)) -> Result<()> {
        if self.tables.as_ref() == Some(tables) {
            return Ok(());
        }
        if self.proxy.redirects_declared() {
            self.changes.add_own(self.instances.update(traffic, calls).context(
                "could not redirect the calls to instances: load the kernel modules nft_chain_nat and nft_redir, or use --redirect-all",
            )?);
        } else if self.installed.is_none() {
            InstanceRedirection::remove();
        }
        Ok(())
    }

    /// The guard ends with its process, so a single installation has none.
    fn update_guard(&mut self, tables @ (traffic, calls): &(DeclaredTraffic, InstanceCalls)) {
        let is_current = self.tables.as_ref() == Some(tables)
            && self.guard_refused_at.is_none_or(|time| time.elapsed() < GUARD_RETRY_PAUSE);
        if is_current || self.status.watcher.is_none() {
            return;
        }
        let updated = self.guard.update(traffic, calls).map(|has_committed| self.changes.add_own(has_committed));
        let problem = updated.err().map(|error| {
            format!(
                "a firewall that deletes the iptables rules opens the application until their repair; preventing that needs \
                 Linux 5.13 or later with the module nft_socket ({error})"
            )
        });
        if let Some(problem) = problem.as_ref().filter(|_| self.status.guard_problem.is_none()) {
            tracing::warn!("{problem}");
        }
        self.guard_refused_at = problem.is_some().then(Instant::now);
        self.status.guard_problem = problem;
    }

    /// Installs the rules, and returns what the kernel has then.
    fn apply(&mut self, inputs: RuleInputs) -> Result<KernelRules> {
        let (mut rules, mut settings) = inputs.build_rules(self.proxy, &self.user.uid.to_string())?;
        rules.has_redirected_ipv6 = self.has_redirected_ipv6;
        if self.status.watcher.is_some() {
            // The next check comes sooner than a retry.
            settings.retry.max_retries = 0;
        }
        let count = rules
            .apply(&self.programs, &settings, &warn)
            .context("could not install the rules for transparent proxying")?;
        self.take_changes();
        let kernel = KernelRules::read(&self.programs)?;
        ensure!(kernel.own.len() == count, "another program has changed the rules while they were installed");
        tracing::debug!(rules = count, "installed the iptables rules");
        let ports = inputs.declared.as_ref().map(|declared| declared.ports.clone());
        if ports != self.status.ports {
            self.next_connection_scan = Some(Instant::now());
        }
        self.status.ports = ports;
        self.status.name_servers.clone_from(&inputs.name_servers);
        self.status.ranges.clone_from(&inputs.ranges);
        self.installed = Some((inputs, kernel.own.clone()));
        Ok(kernel)
    }

    /// Connections can bypass the proxy only if they were opened while the rules were missing.
    fn scan_connections(&mut self) {
        if self.next_connection_scan.is_none_or(|due| Instant::now() < due) {
            return;
        }
        let ports = self.status.ports.clone().unwrap_or_default();
        let clients =
            BTreeSet::from_iter(list_direct_clients(&ports, Some(self.user), self.proxy.flags.preserve_source_address));
        if !clients.is_subset(&self.status.direct_clients) && self.status.watcher.is_some() {
            tracing::warn!(?clients, "these clients have connections to the application that bypass the proxy");
        }
        self.next_connection_scan = (!clients.is_empty()).then(|| Instant::now() + CONNECTION_SCAN_INTERVAL);
        self.status.direct_clients = clients;
    }

    /// Writes the status if it has changed.
    fn publish(&mut self) -> Result<()> {
        if self.published.as_ref() == Some(&self.status) {
            return Ok(());
        }
        if self.status.watcher.is_some() {
            SystemdState::Ready.report(self.status.problem.as_deref().unwrap_or("The iptables rules are in place"));
        }
        write_public(&self.state.rules_status_file(), &serde_json::to_vec(&self.status)?)?;
        self.published = Some(self.status.clone());
        Ok(())
    }
}

/// The client of each connection from another machine to these ports that ends at the application instead of Envoy, which runs as
/// `user`.
pub(crate) fn list_direct_clients(ports: &BTreeSet<u16>, user: Option<&User>, preserves_source: bool) -> Vec<IpAddr> {
    let connections = ports.iter().flat_map(|port| list_connections(*port).unwrap_or_default());
    // A connection has no inode and no owner until it is accepted.
    let of_application = connections.filter(|it| it.inode != 0 && user.is_none_or(|user| it.uid != user.uid.as_raw()));
    let direct = of_application.filter(|it| !preserves_source || !SOURCE_PORTS.contains(&it.peer.port()));
    let mut is_own = BTreeMap::new();
    let clients = direct.map(|connection| connection.peer.ip());
    clients.filter(|client| !*is_own.entry(*client).or_insert_with(|| is_own_address(*client))).collect()
}
