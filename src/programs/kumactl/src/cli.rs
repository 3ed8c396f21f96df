//! The command line, compatible with Kuma's.

mod auth;
mod config;
mod convert;
mod drain;
mod explain;
mod generate;
mod history;
mod install;
mod joining;
mod raft;
mod resources;
mod rollout;
mod rotate;
mod top;
mod values;

use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use command_docs::{DocsCommand, Documented};
use jiff::Timestamp;

pub(crate) use auth::{AuthCommand, CanIFlags, OtherUser};
pub(crate) use config::{AddFlags, ConfigCommand, ControlPlanesCommand, LoginFlags};
pub(crate) use convert::ConvertFlags;
pub(crate) use drain::{
    DrainCommand, DrainFlags, InstanceFlags, LabelFlags, MoveFlags, PolicyName, SuspendFlags, UndrainCommand,
};
pub(crate) use explain::ExplainCommand;
pub(crate) use generate::{GenerateCommand, OfflineFlags, PermissionsFlags};
pub(crate) use history::{HistoryFlags, RollbackFlags};
pub(crate) use install::{InstallCommand, MtlsFlags, UninstallCommand};
pub(crate) use joining::{JoinTokenFlags, PlatformFlags, RevokeCommand, RevokeUserFlags};
pub(crate) use raft::{BackupCommand, RaftCommand};
pub(crate) use resources::{
    ApplyFlags, DeleteFlags, DiffFlags, DryRun, ExportFlags, FilterFlags, GetFlags, InspectFlags, Subdirectories,
    WaitFlags,
};
pub(crate) use rollout::{CanaryFlags, RolloutCommand, RolloutName, SKIP_STAGES_QUERY};
pub(crate) use rotate::{RotateCommand, RotateFlags};
pub(crate) use top::{CheckFlags, TopCommand, TopFlags};
pub(crate) use values::Format;

/// kumactl: the management tool of a control plane.
#[derive(Debug, Parser)]
#[command(name = "kumactl", about = "Management tool for Kuma", disable_version_flag = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: GlobalFlags,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Documented for Cli {
    const EXAMPLES: &'static str = include_str!("../examples.txt");
    const GROUPS: &'static [(&'static str, &'static [&'static str])] = &[
        ("Read and change resources", &["get", "apply", "diff", "delete", "wait", "rollout", "history", "rollback"]),
        ("Troubleshoot", &["status", "check", "inspect", "explain", "top", "search"]),
        ("Maintain machines and zones", &["drain", "undrain", "suspend", "resume", "confirm-global"]),
        ("Manage access and certificates", &["auth", "generate", "revoke", "rotate"]),
        ("Operate the control plane", &["raft", "backup"]),
        ("Install and migrate", &["install", "uninstall", "export", "convert"]),
        ("Set up kumactl", &["login", "logout", "connect", "config", "version", "completion", "man-pages"]),
    ];
}

/// Flags of all commands.
#[derive(Clone, Debug, Args)]
pub(crate) struct GlobalFlags {
    /// path to the configuration file; by default ~/.kumactl/config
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
    /// Show your roles, and whether they allow something
    Auth {
        #[command(subcommand)]
        command: AuthCommand,
    },
    /// Find what is wrong now, and how to fix it
    Check(CheckFlags),
    /// Manage kumactl config
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// In a zone, accept a global control plane that has another cluster ID
    ///
    /// The zone then deletes the resources of its previous global control plane that this one does not have.
    ConfirmGlobal {
        /// the cluster ID that `kumactl check` shows
        cluster_id: String,
    },
    /// Use the control plane of a Kubernetes cluster through your kubeconfig (--context names a context in it)
    Connect {
        /// namespace of the control plane
        #[arg(short, long, default_value = "kuma-system")]
        namespace: String,
    },
    /// Convert resources or Helm values of Kuma 2.x
    ///
    /// Convert all resources of a mesh together. The result never allows a call that was denied. What cannot be converted
    /// is refused with exit code 1, and then nothing is printed.
    Convert(ConvertFlags),
    /// Delete Kuma resources
    Delete(DeleteFlags),
    /// Show what applying or deleting resources would change (exit code 0: nothing; 1: something; 2: error)
    Diff(DiffFlags),
    /// Move the calls of an instance, a zone or an availability zone to others
    Drain {
        #[command(subcommand)]
        command: DrainCommand,
    },
    /// Return the calls to what was drained
    Undrain {
        #[command(subcommand)]
        command: UndrainCommand,
    },
    /// In a zone, ignore a policy of the global control plane for a limited time
    Suspend(SuspendFlags),
    /// End the suspension of a policy
    Resume(PolicyName),
    /// Show why a proxy has a value, or what would happen to a request
    Explain {
        #[command(subcommand)]
        command: ExplainCommand,
    },
    /// Export Kuma resources
    Export(ExportFlags),
    /// Generate permissions, tokens, keys and certificates
    Generate {
        #[command(subcommand)]
        command: GenerateCommand,
    },
    /// List resources, proxies, services and zones, or print one resource
    #[command(arg_required_else_help = true, after_help = crate::names::help())]
    Get(GetFlags),
    /// Show who changed which resources, and how
    History(HistoryFlags),
    /// Restore a previous version of a resource, by default the one before its last change
    Rollback(RollbackFlags),
    /// Follow, promote or abort a change that `apply --stages` has started
    Rollout {
        #[command(subcommand)]
        command: RolloutCommand,
    },
    /// Show the details of one proxy, service or policy
    #[command(arg_required_else_help = true)]
    Inspect(InspectFlags),
    /// Turn on mTLS, redirect this machine, or print manifests for Kubernetes
    Install {
        #[command(subcommand)]
        command: InstallCommand,
    },
    /// Uninstall parts of Kuma from this machine
    Uninstall {
        #[command(subcommand)]
        command: UninstallCommand,
    },
    /// Sign in with your company's account
    ///
    /// The tokens are stored in the configuration file, and renewed automatically. A pipeline does not sign in: it puts its
    /// token in the variable `KUMACTL_TOKEN`, or the path of a file with it in `KUMACTL_TOKEN_FILE`.
    Login(LoginFlags),
    /// Delete and revoke the tokens of `login`
    Logout,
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
    /// Find out what a name, address, SPIFFE ID, identifier or line of Envoy's log refers to
    Search {
        /// the text
        #[arg(required = true)]
        text: Vec<String>,
        /// output format
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Format,
    },
    /// Revoke a user, a zone, a machine or a token
    Revoke {
        #[command(subcommand)]
        command: RevokeCommand,
    },
    /// Create or restore a backup of all resources
    Backup {
        #[command(subcommand)]
        command: BackupCommand,
    },
    /// Show whether the replicas and zones of the control plane are up
    Status {
        /// output format
        #[arg(short = 'o', long, default_value = "table", value_parser = values::text_format())]
        output: Format,
    },
    /// Show the live calls of services: rates, errors and latency
    Top {
        #[command(subcommand)]
        command: TopCommand,
    },
    /// Print version
    Version {
        /// Print detailed version
        #[arg(short = 'a', long)]
        detailed: bool,
    },
    /// Wait until the affected proxies run a change (exit code 2: a proxy rejected it; 3: timeout)
    Wait(WaitFlags),
    #[command(flatten)]
    Docs(DocsCommand),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cli_reference_is_current() {
        let page = expect_test::expect_file!["../../../../docs/reference/cli/kumactl.md"];
        page.assert_eq(&command_docs::reference_page::<Cli>());
    }

    #[test]
    fn help_groups_the_commands_by_task() {
        crate::testing::check_text("help", &Cli::documented().render_help().to_string());
    }

    #[test]
    fn every_command_has_valid_examples() {
        assert_eq!(command_docs::problems::<Cli>(), [""; 0]);
    }
}
