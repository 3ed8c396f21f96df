//! The command line, compatible with Kuma's.

mod config;
mod convert;
mod generate;
mod joining;
mod raft;
mod resources;
mod rotate;
mod values;

use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use jiff::Timestamp;

pub(crate) use config::{AddFlags, ConfigCommand, ControlPlanesCommand};
pub(crate) use convert::ConvertFlags;
pub(crate) use generate::{GenerateCommand, OfflineFlags};
pub(crate) use joining::{JoinTokenFlags, RevokeCommand};
pub(crate) use raft::{BackupCommand, RaftCommand};
pub(crate) use resources::{ApplyFlags, DeleteFlags, ExportFlags, GetFlags, InspectFlags, WaitFlags};
pub(crate) use rotate::{RotateCommand, RotateFlags};
pub(crate) use values::Format;

use crate::install::{InstallCommand, UninstallCommand};

/// kumactl: the management tool of a control plane.
#[derive(Debug, Parser)]
#[command(name = "kumactl", about = "Management tool for Kuma", disable_version_flag = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: GlobalFlags,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Flags of all commands.
#[derive(Clone, Debug, Args)]
pub(crate) struct GlobalFlags {
    /// path to the configuration file to use
    #[arg(long, global = true, default_value = "")]
    pub(crate) config_file: String,
    /// name of the control plane to use
    #[arg(long, global = true, default_value = "")]
    pub(crate) context: String,
    /// log level: one of off|info|debug
    #[arg(long, global = true, default_value = "off")]
    pub(crate) log_level: String,
    /// if set no config file and config directory will be created
    #[arg(long, global = true)]
    pub(crate) no_config: bool,
    /// the timeout for api calls. It includes connection time, any redirects, and reading of the response body; 0 is none
    #[arg(long, global = true, default_value = "1m0s", value_parser = values::duration)]
    pub(crate) api_timeout: Duration,
    /// the time from which ages are counted, for reproducible output; default: the current time
    #[arg(long, global = true, hide = true)]
    pub(crate) now: Option<Timestamp>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create or modify Kuma resources
    Apply(ApplyFlags),
    /// Check the connection to the control plane, your permissions, and unsafe settings
    Check,
    /// Output shell completion code for bash, fish or zsh
    Completion {
        /// the shell
        shell: clap_complete::Shell,
    },
    /// Manage kumactl config
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Use the control plane of a Kubernetes cluster through your kubeconfig (--context names a context in it)
    Connect {
        /// namespace of the control plane
        #[arg(short, long, default_value = "kuma-system")]
        namespace: String,
    },
    /// Convert resources or Helm values of Kuma 2.x
    Convert(ConvertFlags),
    /// Delete Kuma resources
    Delete(DeleteFlags),
    /// Export Kuma resources
    Export(ExportFlags),
    /// Generate resources, tokens, etc
    Generate {
        #[command(subcommand)]
        command: GenerateCommand,
    },
    /// Show Kuma resources
    #[command(arg_required_else_help = true, after_help = types())]
    Get(GetFlags),
    /// Inspect Kuma resources
    #[command(arg_required_else_help = true)]
    Inspect(InspectFlags),
    /// Install parts of Kuma on this machine, or print manifests for Kubernetes
    Install {
        #[command(subcommand)]
        command: InstallCommand,
    },
    /// Uninstall parts of Kuma from this machine
    Uninstall {
        #[command(subcommand)]
        command: UninstallCommand,
    },
    /// Do nothing until SIGTERM: the main container of a zone proxy's Pod
    #[command(hide = true)]
    Pause,
    /// Manage the replicas of the control plane
    Raft {
        #[command(subcommand)]
        command: RaftCommand,
    },
    /// Replace a certificate authority (CA) without interrupting traffic
    Rotate {
        #[command(subcommand)]
        command: RotateCommand,
    },
    /// Revoke a zone, a machine or a token
    Revoke {
        #[command(subcommand)]
        command: RevokeCommand,
    },
    /// Save all resources
    Backup {
        #[command(subcommand)]
        command: BackupCommand,
    },
    /// Show the state of the control plane
    Status,
    /// Print version
    Version {
        /// Print detailed version
        #[arg(short = 'a', long)]
        detailed: bool,
    },
    /// Wait until all connected proxies that a change affects run it (exit code 2: a proxy rejected it; 3:
    /// timeout)
    Wait(WaitFlags),
}

/// The resource types, for the help of `get`.
fn types() -> String {
    let mut text = "Types (with a name | without):\n".to_owned();
    for kind in crate::resources::named() {
        text.push_str(&format!("  {} | {}\n", kind.kumactl_arg, kind.kumactl_list_arg));
    }
    text
}
