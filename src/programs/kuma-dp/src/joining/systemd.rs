//! The systemd unit of a joined proxy.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use nix::unistd::{User, geteuid};

use super::account;
use super::proxy::JoinedProxy;
use super::state::StateDir;
use crate::machine::private_files::write_public;
use crate::machine::run_program;

/// The first line of our units. Others are never changed.
const HEADER: &str = "# Written by `kuma-dp join`. Make changes with `systemctl edit`.";

/// The unit of a state directory. It may not exist.
pub(super) struct SystemdUnit {
    pub(super) name: String,
    path: PathBuf,
}

/// Whether systemd runs, and we may install units.
pub(super) fn is_available() -> bool {
    geteuid().is_root() && Path::new("/run/systemd/system").is_dir()
}

impl SystemdUnit {
    pub(super) fn of(state: &StateDir) -> Self {
        let name = format!("{}.service", state.instance());
        Self { path: Path::new("/etc/systemd/system").join(&name), name }
    }

    /// The text that `join` has installed.
    pub(super) fn installed(&self) -> Option<String> {
        std::fs::read_to_string(&self.path).ok().filter(|text| text.starts_with(HEADER))
    }

    /// Checks that the unit can be written, and replaces none of the operator.
    pub(super) fn check(&self) -> Result<()> {
        let found = systemctl(&["show", "--property=FragmentPath", "--value", &self.name])?;
        ensure!(
            self.installed().is_some() || !(self.path.exists() || Path::new(found.trim()).exists()),
            "the unit {} was not written by `kuma-dp join`: remove it, or choose another --state-dir",
            self.name
        );
        tempfile::tempfile_in(self.path.with_file_name(""))
            .with_context(|| format!("could not write {}; use --foreground", self.path.display()))?;
        Ok(())
    }

    /// Writes, enables and starts the unit. A running proxy is not restarted.
    pub(super) fn start(&self, text: &str) -> Result<()> {
        write_public(&self.path, text.as_bytes())?;
        systemctl(&["daemon-reload"])?;
        systemctl(&["enable", &self.name])?;
        // Otherwise a power failure could lose the link that enables it.
        std::fs::File::open(self.path.with_file_name("multi-user.target.wants"))?.sync_all()?;
        systemctl(&["start", &self.name]).map(drop)
    }

    /// Drains and stops the proxy, if the unit is installed.
    pub(super) fn stop(&self) -> Result<()> {
        if self.installed().is_some() && is_available() {
            systemctl(&["stop", &self.name])?;
        }
        Ok(())
    }

    /// Removes the stopped unit, if it is installed.
    pub(super) fn remove(&self) -> Result<()> {
        if self.installed().is_some() {
            systemctl(&["disable", &self.name])?;
            // Fails unless the unit has failed.
            systemctl(&["reset-failed", &self.name]).ok();
            std::fs::remove_file(&self.path).with_context(|| format!("could not delete {}", self.path.display()))?;
            if is_available() {
                systemctl(&["daemon-reload"])?;
            }
        }
        Ok(())
    }
}

/// The text of a unit. With `KillMode=mixed` only kuma-dp gets SIGTERM, so that it can drain Envoy.
pub(super) fn unit_text(state: &StateDir, proxy: &JoinedProxy, user: &User) -> Result<String> {
    let (program, directory) = (quoted(&std::env::current_exe()?)?, quoted(state.path())?);
    let mut optional = String::new();
    if proxy.flags.transparent_proxy {
        account::check_cannot_replace(user, &std::env::current_exe()?)?;
        optional.push_str(&format!("ExecStartPre=+{program} redirect --state-dir {directory}\n"));
    }
    if proxy.readiness_port < 1024 || proxy.sockets().iter().any(|(socket, _)| socket.port() < 1024) {
        optional.push_str("AmbientCapabilities=CAP_NET_BIND_SERVICE\n");
    }
    let (name, user) = (&proxy.name, &user.name);
    Ok(format!(
        "{HEADER}
[Unit]
Description=Kuma data plane proxy {name}
Wants=network-online.target
After=network-online.target
RequiresMountsFor={directory}
StartLimitIntervalSec=0

[Service]
User={user}
{optional}ExecStart={program} run --state-dir {directory}
Restart=always
RestartSec=2
KillMode=mixed
LimitNOFILE=1048576
NoNewPrivileges=yes
ProtectSystem=full
ReadWritePaths={directory}

[Install]
WantedBy=multi-user.target
"
    ))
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
