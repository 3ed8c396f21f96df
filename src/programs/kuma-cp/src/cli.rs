//! The command line.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use command_docs::{DocsCommand, Documented};

/// Universal control plane for a service mesh.
#[derive(Debug, Parser)]
#[command(name = "kuma-cp", about = "Control plane for service mesh", disable_version_flag = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) log: LogFlags,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Documented for Cli {
    const EXAMPLES: &'static str = include_str!("../examples.txt");
}

#[derive(Debug, Args)]
pub(crate) struct LogFlags {
    /// Log level: one of off|info|debug.
    #[arg(long, global = true, default_value = "info")]
    pub(crate) log_level: String,
    /// Path of the log file; without it, logs go to standard error.
    #[arg(long, global = true, default_value = "")]
    pub(crate) log_output_path: String,
    /// Maximum number of old log files to keep.
    #[arg(long, global = true, default_value_t = 1000)]
    pub(crate) log_max_retained_files: usize,
    /// Maximum size in megabytes of a log file before it is rotated.
    #[arg(long, global = true, default_value_t = 100)]
    pub(crate) log_max_size: u64,
    /// Maximum number of days to keep old log files.
    #[arg(long, global = true, default_value_t = 30)]
    pub(crate) log_max_age: u32,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the control plane.
    Run(RunFlags),
    /// Join a global control plane as a zone, and run the control plane. Afterwards, `run` is enough.
    Join {
        /// The token from `kumactl generate join-token --zone NAME` (multizone.zone.joinToken).
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        token: String,
        #[command(flatten)]
        flags: RunFlags,
    },
    /// Check the configuration file and the environment, and start nothing.
    Validate(ConfigFlag),
    /// Upgrade or downgrade the schema of the store.
    Migrate {
        #[command(subcommand)]
        direction: Migration,
    },
    /// Copy everything from Kuma 3.0 into a new store. Use the settings of `run`, before its first start.
    Import(ImportFlags),
    /// Create a data directory from a backup. Stop the control plane first.
    Restore(RestoreFlags),
    /// Continue with the last replica of a lost group. Stop the control plane first.
    Recover(RecoverFlags),
    /// Run the replica of a zone ingress. `kuma-dp run --replica` starts it.
    #[command(hide = true)]
    IngressReplica(IngressReplicaFlags),
    /// Print the version.
    Version {
        /// Print version, commit and build date.
        #[arg(long, short = 'a')]
        detailed: bool,
    },
    #[command(flatten)]
    Docs(DocsCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum Migration {
    /// Upgrade the store to the newest schema.
    Up(ConfigFlag),
    /// Do nothing. Accepted for compatibility with Kuma.
    Down(ConfigFlag),
}

#[derive(Debug, Args)]
pub(crate) struct RunFlags {
    #[command(flatten)]
    pub(crate) config: ConfigFlag,
    /// Address (host:port) of a replica of the group to join; repeat for more replicas (store.raft.join).
    #[arg(long)]
    pub(crate) join: Vec<String>,
}

/// Apart from the directory, these are the settings of `kuma-dp`.
#[derive(Debug, Args)]
pub(crate) struct IngressReplicaFlags {
    /// Name of the socket for Envoy, in the data directory
    #[arg(long, default_value = "ads.sock")]
    pub(crate) socket: String,
    #[arg(long)]
    pub(crate) data_dir: PathBuf,
    #[arg(long)]
    pub(crate) cp_address: failover::AddressList,
    #[arg(long)]
    pub(crate) ca_cert_file: Option<PathBuf>,
    #[arg(long)]
    pub(crate) token_file: Option<PathBuf>,
    #[arg(long)]
    pub(crate) skip_verify: bool,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("source").required(true))]
pub(crate) struct ImportFlags {
    #[command(flatten)]
    pub(crate) config: ConfigFlag,
    /// Read the API of a running Kuma, such as `http://localhost:5681`.
    #[arg(long, group = "source", value_name = "URL")]
    pub(crate) from_api: Option<String>,
    /// Read Kuma's PostgreSQL database, with the settings store.postgres.
    #[arg(long, group = "source")]
    pub(crate) from_database: bool,
    /// Read the output of Kuma's `kumactl export --profile all --include-admin`.
    #[arg(long, group = "source", value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// File with the token of an administrator of Kuma's API.
    #[arg(long, requires = "from_api")]
    pub(crate) token_file: Option<PathBuf>,
    /// File with the CA certificate of Kuma's API.
    #[arg(long, requires = "from_api")]
    pub(crate) ca_cert_file: Option<PathBuf>,
    /// Import without Kuma's server certificate. Proxies and zones that verify it then need the new one.
    #[arg(long)]
    pub(crate) new_certificate: bool,
    /// Only report errors and what will behave differently.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreFlags {
    #[command(flatten)]
    pub(crate) config: ConfigFlag,
    /// The backup file from `kumactl backup create`.
    pub(crate) file: PathBuf,
    /// Also revoke the tokens of machines and zones, as after a theft. They must join again.
    #[arg(long)]
    pub(crate) strict: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverFlags {
    #[command(flatten)]
    pub(crate) config: ConfigFlag,
    /// Confirm that a majority of the group is lost for good. If it is still running, there will be two
    /// separate groups.
    #[arg(long, required = true)]
    pub(crate) group_is_lost: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigFlag {
    /// Path of the configuration file.
    #[arg(long, short = 'c')]
    pub(crate) config_file: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cli_reference_is_current() {
        let page = expect_test::expect_file!["../../../../docs/reference/cli/kuma-cp.md"];
        page.assert_eq(&command_docs::reference_page::<Cli>());
    }

    #[test]
    fn every_command_has_valid_examples() {
        assert_eq!(command_docs::problems::<Cli>(), [""; 0]);
    }
}
