//! The flags of `kumactl drain` and `kumactl undrain`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::values;

#[derive(Debug, Subcommand)]
pub(crate) enum DrainCommand {
    /// Move the calls of an instance on a machine to the other instances, and wait until its connections are closed
    ///
    /// The instance stays drained until `kumactl undrain instance`, also if its proxy or its machine restarts.
    Instance {
        #[command(flatten)]
        instance: InstanceFlags,
        /// why the instance is out of service; `kumactl check` shows this
        #[arg(long)]
        reason: String,
        /// also drain the last ready instance of a service, whose calls then fail
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum UndrainCommand {
    /// Let a drained instance get calls again
    Instance(InstanceFlags),
}

/// Flags of both commands.
#[derive(Debug, Args)]
pub(crate) struct InstanceFlags {
    /// the name of the instance, as `kumactl get proxies` shows it
    pub(crate) name: String,
    /// the mesh
    #[arg(short, long, default_value = "default")]
    pub(crate) mesh: String,
    /// how long to wait (exit code 3 after that)
    #[arg(long, default_value = "5m", value_parser = values::duration)]
    pub(crate) timeout: Duration,
}
