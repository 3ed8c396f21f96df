//! The flags of `kumactl rotate`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::values;

#[derive(Debug, Subcommand)]
pub(crate) enum RotateCommand {
    /// Replace the generated CAs of a mesh in all zones, or resume an interrupted rotation
    MeshCa {
        /// the mesh
        #[arg(short, long, default_value = "default")]
        mesh: String,
        /// start no rotation; only follow the one in progress, or the CA of a new MeshIdentity
        #[arg(long)]
        resume: bool,
        #[command(flatten)]
        flags: RotateFlags,
    },
    /// Replace the CA of this control plane's server certificates, or resume an interrupted rotation
    ///
    /// Its proxies, or the zones of a global control plane, update their CA files themselves. So does this context.
    ControlPlaneCa(RotateFlags),
}

/// Flags of all rotations.
#[derive(Debug, Args)]
pub(crate) struct RotateFlags {
    /// continue without zones and proxies that are offline or cannot acknowledge; they may be cut off
    #[arg(long)]
    pub(crate) skip_unreachable: bool,
    /// how long to wait (exit code 3 after that)
    #[arg(long, default_value = "10m", value_parser = values::duration)]
    pub(crate) timeout: Duration,
}
