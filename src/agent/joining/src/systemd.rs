//! The systemd unit of a joined proxy: the unit of the package, and a drop-in with the user and the state directory.
//!
//! On a machine without the package, `join` installs a copy of that unit. With transparent proxying, a second unit runs the
//! watcher of the iptables rules as root.

use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use machine::files::write_public;
use machine::{own_path, run_program};
use nix::unistd::{User, geteuid};

use crate::account;
use crate::proxy::JoinedProxy;
use crate::revocation::REVOKED_EXIT_CODE;
use crate::service::LocalDataplane;
use crate::state::StateDir;

const DIRECTORY: &str = "/etc/systemd/system";
/// Packages install this as `kuma-dp.service` and `kuma-dp@.service`. Its first line identifies it in all releases.
const UNIT: &str = concat!(
    include_str!("../../../../deploy/packages/systemd/kuma-dp.service"),
    include_str!("../../../../deploy/packages/systemd/shared.conf"),
);
/// Sorts before the `override.conf` of `systemctl edit`. `deploy/packages/services.sh` finds joined proxies by it.
const DROP_IN: &str = "10-join.conf";
/// The time that systemd gives a gateway to drain, after its `shutdownDelay`.
const GATEWAY_DRAIN_ALLOWANCE: Duration = Duration::from_mins(2);

/// The unit of a state directory. It may not exist.
pub(crate) struct SystemdUnit {
    pub(crate) name: String,
    /// Where the unit is if no package has it.
    copy: PathBuf,
    drop_ins: PathBuf,
}

/// Whether systemd runs, and we may install units.
pub(crate) fn is_available() -> bool {
    geteuid().is_root() && Path::new("/run/systemd/system").is_dir()
}

impl SystemdUnit {
    pub(crate) fn new(state: &StateDir) -> Self {
        let name = format!("{}.service", state.instance().replace("kuma-dp-", "kuma-dp@"));
        let directory = Path::new(DIRECTORY);
        Self { copy: directory.join(&name), drop_ins: directory.join(format!("{name}.d")), name }
    }

    /// The drop-in that `join` has installed.
    pub(crate) fn installed(&self) -> Option<String> {
        std::fs::read_to_string(self.drop_ins.join(DROP_IN)).ok()
    }

    /// The file that defines the unit.
    fn file(&self) -> Result<Option<PathBuf>> {
        let loaded = systemctl(&["show", "--property=FragmentPath", "--value", &self.name])?;
        Ok([self.copy.clone(), loaded.trim().into()].into_iter().find(|path| path.exists()))
    }

    /// Checks that the drop-in can be written, and takes over no proxy of the operator.
    pub(crate) fn check(&self) -> Result<()> {
        if self.installed().is_none() {
            let variables = Path::new("/etc/kuma").join(&self.name).with_extension("env");
            for path in self.file()?.into_iter().chain([variables]).filter(|path| path.exists()) {
                let remedy = "stop that unit and remove the file, or choose another --state-dir";
                ensure!(is_our_unit(&path), "{} is already set up by {}: {remedy}", self.name, path.display());
            }
        }
        tempfile::tempfile_in(DIRECTORY)
            .with_context(|| format!("could not write to {DIRECTORY}; use --foreground"))?;
        Ok(())
    }

    /// Writes the drop-in, enables the unit and begins its start. A running proxy is not restarted.
    pub(crate) fn start(&self, drop_in: &str) -> Result<()> {
        std::fs::create_dir_all(&self.drop_ins)?;
        std::fs::set_permissions(&self.drop_ins, Permissions::from_mode(0o755))?;
        write_public(&self.drop_ins.join(DROP_IN), drop_in.as_bytes())?;
        if self.file()?.is_none() {
            write_public(&self.copy, UNIT.as_bytes())?;
        }
        systemctl(&["daemon-reload"])?;
        systemctl(&["enable", &self.name])?;
        // Otherwise a power failure could lose the directory of the drop-in, or the link that enables the unit.
        for directory in [".", "multi-user.target.wants"] {
            File::open(Path::new(DIRECTORY).join(directory))?.sync_all()?;
        }
        systemctl(&["start", "--no-block", &self.name]).map(drop)
    }

    /// Waits until systemd knows that the proxy is ready.
    pub(crate) async fn until_active(&self, timeout: Duration) -> Result<()> {
        let start = tokio::process::Command::new("systemctl").args(["start", &self.name]).kill_on_drop(true).status();
        let is_active = matches!(tokio::time::timeout(timeout, start).await, Ok(Ok(status)) if status.success());
        ensure!(is_active, "{0} is not active; see `journalctl -u {0}`", self.name);
        Ok(())
    }

    /// Drains and stops the proxy, if `join` has set up the unit.
    pub(crate) fn stop(&self) -> Result<()> {
        if self.installed().is_some() && is_available() && self.file()?.is_some() {
            systemctl(&["stop", &self.name])?;
        }
        Ok(())
    }

    /// Disables the stopped unit, and deletes what `join` has written. The drop-in goes last, so this can be repeated.
    pub(crate) fn remove(&self) -> Result<()> {
        if self.installed().is_none() {
            return Ok(());
        }
        // Fails unless the unit has failed.
        systemctl(&["reset-failed", &self.name]).ok();
        let link = Path::new(DIRECTORY).join("multi-user.target.wants").join(&self.name);
        let link = link.is_symlink().then_some(link);
        let copy = is_our_unit(&self.copy).then(|| self.copy.clone());
        for path in [link, copy, Some(self.drop_ins.join(DROP_IN))].into_iter().flatten() {
            std::fs::remove_file(&path).with_context(|| format!("could not delete {}", path.display()))?;
        }
        // Fails if the operator has added a drop-in.
        std::fs::remove_dir(&self.drop_ins).ok();
        if is_available() {
            systemctl(&["daemon-reload"])?;
        }
        Ok(())
    }
}

fn is_our_unit(path: &Path) -> bool {
    std::fs::read_to_string(path).is_ok_and(|text| text.lines().next() == UNIT.lines().next())
}

/// The text of the drop-in. An empty assignment removes that of the unit.
pub(crate) fn drop_in(
    state: &StateDir,
    proxy: &JoinedProxy,
    dataplane: &LocalDataplane,
    user: &User,
) -> Result<String> {
    let program = quoted(own_path()?)?;
    let directory = quoted(state.path())?;
    let mut optional = String::new();
    let mut dependencies = String::new();
    if proxy.flags.transparent_proxy {
        account::check_cannot_replace(user, own_path()?).context("install kuma-dp as root in /usr/local/bin")?;
        dependencies = format!("Wants={0}\nAfter={0}\n", WatcherUnit::NAME);
    }
    // A file can get such a port later.
    let may_use_low_port = proxy.flags.dataplane_file.is_some() && !proxy.flags.transparent_proxy;
    if proxy.grant.gateway().is_some()
        || proxy.readiness_port < 1024
        || may_use_low_port
        || dataplane.list_sockets(proxy).iter().any(|(socket, _)| socket.port() < 1024)
    {
        optional.push_str("AmbientCapabilities=CAP_NET_BIND_SERVICE\n");
    }
    if proxy.grant.gateway().is_some() {
        let timeout = model::kinds::mesh_gateway::SHUTDOWN_DELAY_MAX + GATEWAY_DRAIN_ALLOWANCE;
        optional += &format!("TimeoutStopSec={}\n", timeout.as_secs());
    }
    if proxy.flags.preserve_source_address {
        optional.push_str("CapabilityBoundingSet=CAP_NET_RAW\nAmbientCapabilities=CAP_NET_RAW\n");
    }
    let name = &proxy.name;
    let user = &user.name;
    Ok(format!(
        "# Written by `kuma-dp join`. Make changes with `systemctl edit`.
[Unit]
Description=Kuma data plane proxy {name}
AssertPathExists=
RequiresMountsFor={directory}
{dependencies}
[Service]
User={user}
EnvironmentFile=
CacheDirectory=
{optional}ExecStart=
ExecStart={program} run --state-dir {directory}
ExecReload=
ExecReload={program} reload --pid $MAINPID
ReadWritePaths={directory}
RestartPreventExitStatus={REVOKED_EXIT_CODE}
"
    ))
}

/// The unit of the watcher. It keeps running while the proxy is stopped. A machine has at most one transparent proxy.
pub(crate) struct WatcherUnit;

impl WatcherUnit {
    /// The name must not match `kuma-dp*`, with which operators reload all proxies of a machine.
    pub(crate) const NAME: &str = "kuma-redirect.service";

    fn path() -> PathBuf {
        Path::new(DIRECTORY).join(Self::NAME)
    }

    /// Whether the unit exists, and is for this state directory.
    fn is_installed(state: &StateDir) -> bool {
        let text = std::fs::read_to_string(Self::path()).unwrap_or_default();
        quoted(state.path()).is_ok_and(|directory| text.contains(&directory))
    }

    /// Writes the unit. That of the proxy starts it, also at boot: after the firewalls, and before the servers.
    pub(crate) fn install(state: &StateDir) -> Result<()> {
        let program = quoted(own_path()?)?;
        let directory = quoted(state.path())?;
        let text = format!(
            "# Written by `kuma-dp join`. Make changes with `systemctl edit`.
[Unit]
Description=iptables rules of the Kuma data plane proxy
RequiresMountsFor={directory}
After=nftables.service ufw.service firewalld.service netfilter-persistent.service iptables.service ip6tables.service
Before=network.target
StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart={program} redirect --follow --state-dir {directory}
Restart=always
RestartSec=1
"
        );
        write_public(&Self::path(), text.as_bytes())
    }

    pub(crate) fn stop(state: &StateDir) {
        if Self::is_installed(state) && is_available() {
            // Fails if an interrupted join has not loaded the unit.
            systemctl(&["stop", Self::NAME]).ok();
        }
    }

    /// Deletes the stopped unit.
    pub(crate) fn remove(state: &StateDir) -> Result<()> {
        if Self::is_installed(state) {
            std::fs::remove_file(Self::path())
                .with_context(|| format!("could not delete {}", Self::path().display()))?;
            is_available().then(|| systemctl(&["daemon-reload"])).transpose()?;
        }
        Ok(())
    }
}

fn quoted(path: &Path) -> Result<String> {
    let text = path.to_str().filter(|text| !text.contains(|c: char| c.is_control() || "\"'\\%$".contains(c)));
    let text =
        text.with_context(|| format!("{} has characters that systemd interprets; use another path", path.display()))?;
    Ok(format!("\"{text}\""))
}

fn systemctl(arguments: &[&str]) -> Result<String> {
    run_program(Command::new("systemctl").args(arguments))
}
