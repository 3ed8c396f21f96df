//! The state of the iptables rules, as the watcher reports it and the proxy reads it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use ipnet::IpNet;
use nix::errno::Errno;
use nix::sys::signal::kill;
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How long the watcher may be gone, as during its restart, before the rules count as unverified.
const WATCHER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a proxy that stops waits for the watcher to end the redirection of DNS.
const DIRECT_DNS_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long `kumactl check` warns about a repair.
const REPAIR_WARNING_TIME: Duration = Duration::from_secs(3600);

/// A file in the state directory that root writes, in JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RulesStatus {
    /// The process that compares the rules with the kernel.
    pub watcher: Option<i32>,
    /// Why the rules are not in place.
    pub problem: Option<String>,
    /// Why nothing protects the application while the rules are deleted.
    pub guard_problem: Option<String>,
    /// The redirected name servers.
    pub name_servers: BTreeSet<IpAddr>,
    /// The redirected virtual IP ranges; `None` if all destinations are redirected.
    pub ranges: Option<Vec<IpNet>>,
    /// The declared ports; `None` if all ports are redirected.
    pub ports: Option<BTreeSet<u16>>,
    /// The declared ports whose connections reach Envoy; `None` until Envoy listens. A port is closed while its application is down.
    pub open_ports: Option<BTreeSet<u16>>,
    /// How often the watcher has restored the rules after another program changed them.
    pub repairs: u64,
    pub last_repair: Option<SystemTime>,
    /// The machines that have connections to a declared port which bypass the proxy.
    pub direct_clients: BTreeSet<IpAddr>,
}

impl RulesStatus {
    /// `None` if the file is missing or damaged.
    pub fn read(file: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(file).ok()?).ok()
    }

    /// Whether the rules for declared ports wait for Envoy.
    pub fn is_pending(&self) -> bool {
        self.ports.is_some() && self.open_ports.is_none()
    }

    pub fn was_repaired_recently(&self) -> bool {
        let elapsed = self.last_repair.and_then(|time| SystemTime::from(clock::now()).duration_since(time).ok());
        elapsed.is_some_and(|elapsed| elapsed < REPAIR_WARNING_TIME)
    }

    /// Whether the watcher is gone. The rules for declared ports need one, while other rules work without.
    fn is_unwatched(&self) -> bool {
        self.watcher.map_or(self.ports.is_some(), |pid| kill(Pid::from_raw(pid), None) == Err(Errno::ESRCH))
    }
}

/// Tells the proxy whether its traffic is redirected.
#[derive(Debug)]
pub struct RulesMonitor {
    file: PathBuf,
    last_watched: watch::Sender<Instant>,
}

impl RulesMonitor {
    pub fn new(file: PathBuf) -> Self {
        Self { file, last_watched: watch::Sender::new(Instant::now()) }
    }

    /// The current status. Its `problem` also covers a watcher that is gone.
    pub fn read(&self) -> RulesStatus {
        let read = RulesStatus::read(&self.file);
        let is_unwatched = read.as_ref().is_none_or(RulesStatus::is_unwatched);
        let mut status = read.unwrap_or_default();
        if !is_unwatched {
            self.last_watched.send_replace(Instant::now());
        } else if self.last_watched.borrow().elapsed() > WATCHER_TIMEOUT {
            let remedy = "start kuma-redirect.service, or restart the proxy as root";
            status.problem = Some(format!("no process watches the iptables rules: {remedy}"));
        }
        metrics::counter!("redirect_repairs_total").absolute(status.repairs);
        status
    }

    /// Why the proxy is not ready.
    pub fn explain_unready(&self) -> Option<String> {
        let status = self.read();
        let is_pending = status.is_pending();
        status.problem.or_else(|| is_pending.then(|| "the iptables rules do not lead to Envoy yet".to_owned()))
    }

    /// Waits until DNS queries go to their servers again. For declared ports, the watcher arranges that when Envoy has stopped.
    pub async fn wait_for_direct_dns(&self) {
        let start = Instant::now();
        let is_redirected = |status: RulesStatus| status.ports.is_some() && !status.name_servers.is_empty();
        while is_redirected(self.read()) && start.elapsed() < DIRECT_DNS_TIMEOUT {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether the rules refuse connections to the port of an inbound.
    pub fn is_closed(&self, port: u32) -> bool {
        let status = self.read();
        status.ports.is_some() && !status.open_ports.iter().flatten().any(|open| u32::from(*open) == port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rules_without_a_watcher_make_the_proxy_unready_after_a_while() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let own = std::process::id();
        for (status, is_ready) in [
            (format!(r#"{{"watcher": {own}, "ports": [80], "openPorts": []}}"#), true),
            (format!(r#"{{"watcher": {own}, "ports": [80]}}"#), false),
            (format!(r#"{{"watcher": {own}, "problem": "iptables has failed"}}"#), false),
            (format!(r#"{{"watcher": {}}}"#, i32::MAX), false),
            (r#"{"nameServers": ["10.0.0.1"], "ranges": null}"#.to_owned(), true),
            (String::new(), false),
        ] {
            std::fs::write(&file, &status).unwrap();
            let monitor = RulesMonitor::new(file.path().to_owned());
            tokio::time::advance(WATCHER_TIMEOUT * 2).await;
            assert_eq!(monitor.explain_unready().is_none(), is_ready, "{status}");
        }
    }
}
