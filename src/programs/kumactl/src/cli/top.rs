//! The arguments of `top`.

use clap::{Args, Subcommand};

use super::values::Format;

/// `top`.
#[derive(Debug, Subcommand)]
pub(crate) enum TopCommand {
    /// Show the traffic of all services, those with the most errors and denials first
    Services {
        /// only services whose name contains this text
        #[arg(long, value_name = "TEXT")]
        name: Option<String>,
        /// only services of this Kubernetes namespace
        #[arg(long)]
        namespace: Option<String>,
        /// only services of this zone
        #[arg(long)]
        zone: Option<String>,
        /// how many services to show, up to 1000
        #[arg(long, default_value_t = 30)]
        size: u32,
        #[command(flatten)]
        flags: TopFlags,
    },
    /// Show the traffic of a service by caller, and its own calls
    Service {
        /// the service: `name[.namespace][@zone|@any|@external]`, or a hostname
        name: String,
        #[command(flatten)]
        flags: TopFlags,
    },
}

/// Flags of both commands.
#[derive(Debug, Args)]
pub(crate) struct TopFlags {
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// for how long to measure, from 1 to 10 seconds
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = |text: &str| text.trim_end_matches('s').parse::<u8>())]
    pub(crate) window: u8,
    /// repeat the measurement until interrupted
    #[arg(short = 'w', long)]
    pub(crate) watch: bool,
    /// output format
    #[arg(short = 'o', long, value_enum, default_value = "table")]
    pub(crate) output: Format,
}
