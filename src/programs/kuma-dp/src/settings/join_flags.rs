//! The command lines of `kuma-dp join`, `leave`, `drain`, `undrain` and `redirect`.

use std::time::Duration;

use clap::Args;
use joining::{JOIN_TOKEN_VARIABLE, JoinFlags, StateFlags};

use crate::go_duration;

/// `kuma-dp join`.
#[derive(Debug, Args)]
pub(crate) struct JoinCommand {
    /// The token from `kumactl generate join-token`; - for standard input
    #[arg(env = JOIN_TOKEN_VARIABLE, hide_env_values = true, required_unless_present = "token_fd")]
    pub(crate) token: Option<String>,
    /// Open file with the token
    #[arg(long, hide = true)]
    pub(crate) token_fd: Option<i32>,
    #[command(flatten)]
    pub(crate) setup: JoinFlags,
    /// How long to wait until the proxy is ready
    #[arg(long, default_value = "60s", value_parser = go_duration::parse)]
    pub(crate) timeout: Duration,
    /// Check the machine and print what would be done, but change nothing and do not use up the token
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// `kuma-dp redirect`.
#[derive(Debug, Args)]
pub(crate) struct RedirectFlags {
    #[command(flatten)]
    pub(crate) state: StateFlags,
    /// Keep running, and update or repair the installed rules
    #[arg(long)]
    pub(crate) follow: bool,
    /// Stop when the parent process with this id has exited
    #[arg(long, requires = "follow")]
    pub(crate) parent: Option<i32>,
}

/// `kuma-dp leave`.
#[derive(Debug, Args)]
pub(crate) struct LeaveFlags {
    #[command(flatten)]
    pub(crate) state: StateFlags,
    /// Clean up this machine even if the control plane cannot revoke its token
    #[arg(long)]
    pub(crate) force: bool,
}

/// `kuma-dp drain`.
#[derive(Debug, Args)]
pub(crate) struct DrainFlags {
    #[command(flatten)]
    pub(crate) state: StateFlags,
    /// Why the instance is out of service; `kumactl check` shows this
    #[arg(long)]
    pub(crate) reason: String,
    /// Drain the instance even if it is the last one of a service
    #[arg(long)]
    pub(crate) force: bool,
    /// How long to wait for open connections
    #[arg(long, default_value = "5m", value_parser = go_duration::parse)]
    pub(crate) timeout: Duration,
}

/// `kuma-dp undrain`.
#[derive(Debug, Args)]
pub(crate) struct UndrainFlags {
    #[command(flatten)]
    pub(crate) state: StateFlags,
    /// How long to wait until the instance is ready
    #[arg(long, default_value = "5m", value_parser = go_duration::parse)]
    pub(crate) timeout: Duration,
}
