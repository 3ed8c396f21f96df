//! The arguments of `top` and `check`.

use clap::{Args, Subcommand};

use super::values::Format;
use crate::names::{Subject, aliases};

/// `top`.
#[derive(Debug, Subcommand)]
pub(crate) enum TopCommand {
    /// Show the traffic of all services, the most errors and denials first, or that of one service by instance and caller
    #[command(aliases = aliases("services", &Subject::SERVICE_NAMES))]
    Services(TopFlags),
}

/// `top services`.
#[derive(Debug, Args)]
pub(crate) struct TopFlags {
    /// show the problems, instances, callers and calls of this service: `name[.namespace][@zone|@any|@external]`, or a hostname
    #[arg(conflicts_with_all = ["name", "namespace", "zone"])]
    pub(crate) service: Option<String>,
    /// list recent failed calls to the service
    #[arg(long, requires = "service")]
    pub(crate) errors: bool,
    /// only services whose name contains this text
    #[arg(long, value_name = "TEXT")]
    pub(crate) name: Option<String>,
    /// only services of this Kubernetes namespace
    #[arg(long)]
    pub(crate) namespace: Option<String>,
    /// only services of this zone
    #[arg(long)]
    pub(crate) zone: Option<String>,
    /// how many rows to show, up to 1000
    #[arg(long, default_value_t = 30)]
    pub(crate) size: u32,
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// the time over which rates are averaged, up to `1h`
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    pub(crate) window: String,
    /// repeat every five seconds until interrupted
    #[arg(short = 'w', long)]
    pub(crate) watch: bool,
    /// output format
    #[arg(short = 'o', long, value_enum, default_value = "table")]
    pub(crate) output: Format,
}

#[derive(Debug, Args)]
pub(crate) struct CheckFlags {
    /// only this service, its instances, and the calls to and from it
    pub(crate) service: Option<String>,
    /// only this mesh; the default is all meshes, or with SERVICE the mesh "default"
    #[arg(short = 'm', long)]
    pub(crate) mesh: Option<String>,
    /// output format
    #[arg(short = 'o', long, value_enum, default_value = "table")]
    pub(crate) output: Format,
}

impl CheckFlags {
    /// `None` for all meshes.
    pub(crate) fn find_mesh(&self) -> Option<&str> {
        self.mesh.as_deref().or(self.service.as_ref().map(|_| "default"))
    }
}
