//! The flags of `kumactl drain`, `undrain`, `suspend` and `resume`.

use std::time::Duration;

use clap::{Args, Subcommand};
use model::kinds::duration::GoDuration;
use model::kinds::mesh_rollout::{RolloutStrategy, WithoutTraffic};

use super::rollout::build_weighted_strategy;
use super::values::{self, Format};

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
    /// Move the calls of a zone to other zones in steps, and move them back if they get worse
    ///
    /// It includes the callers and gateways in that zone. Calls that have nowhere else to go stay. The drain is refused if calls
    /// would move to a zone that is unreachable or denies them. Exit codes: 2 if it is refused or taken back, or if --dry-run
    /// finds an obstacle; 3 if calls or connections remain.
    Zone {
        /// the name of the zone
        zone: String,
        /// the zone is down: move its calls at once, even to zones that are believed to be unavailable
        #[arg(long, conflicts_with = "percent")]
        lost: bool,
        #[command(flatten)]
        flags: DrainFlags,
    },
    /// The same for the instances with some labels, such as those of an availability zone
    Label {
        #[command(flatten)]
        labels: LabelFlags,
        #[command(flatten)]
        flags: DrainFlags,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum UndrainCommand {
    /// Let a drained instance get calls again
    Instance(InstanceFlags),
    /// Return the calls of a drained zone in steps, and drain it again if they get worse
    Zone {
        /// the name of the zone
        zone: String,
        #[command(flatten)]
        flags: MoveFlags,
    },
    /// The same for the instances with some labels
    Label {
        #[command(flatten)]
        labels: LabelFlags,
        #[command(flatten)]
        flags: MoveFlags,
    },
}

/// Selects instances by their labels.
#[derive(Debug, Args)]
pub(crate) struct LabelFlags {
    /// the labels, such as topology.kubernetes.io/zone=eu-west-1a
    #[arg(required = true, value_name = "KEY=VALUE")]
    pub(crate) labels: Vec<String>,
    /// only the instances in this zone
    #[arg(long)]
    pub(crate) zone: Option<String>,
}

/// The flags of a drain of a zone or a label.
#[derive(Debug, Args)]
pub(crate) struct DrainFlags {
    #[command(flatten)]
    pub(crate) moving: MoveFlags,
    /// move only this percentage of the calls
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) percent: Option<u32>,
    /// how long to wait for the remaining calls and connections after the last step
    #[arg(long, default_value = "2m", value_parser = values::duration)]
    pub(crate) timeout: Duration,
}

/// The flags of all commands that move calls with a MeshDrain.
#[derive(Debug, Args)]
pub(crate) struct MoveFlags {
    /// only this service, as NAME or NAME.NAMESPACE
    #[arg(long)]
    pub(crate) service: Option<String>,
    /// only this mesh [default: all]
    #[arg(short, long)]
    pub(crate) mesh: Option<String>,
    /// change nothing, and show what would fail and the load that the other instances would get
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// the percentages of the calls that have moved before all do
    #[arg(long, value_delimiter = ',', default_value = "10,50", value_parser = clap::value_parser!(u8).range(1..100))]
    weights: Vec<u8>,
    /// how long the calls of each step are observed
    #[arg(long, default_value = "30s")]
    pause: GoDuration,
    /// move all calls at once, and do not observe them
    #[arg(long, conflicts_with_all = ["weights", "pause"])]
    pub(crate) skip_stages: bool,
    /// go on although the instances that would get the calls are unreachable, deny them, or cannot be checked
    #[arg(long)]
    pub(crate) force: bool,
    /// print the resources for kubectl or a repository, and do not write them
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) manifest: bool,
    /// output format of --dry-run
    #[arg(short = 'o', long, default_value = "table", requires = "dry_run")]
    pub(crate) output: Format,
}

impl MoveFlags {
    /// A stage for each weight. An idle service must not stop an evacuation.
    pub(crate) fn to_strategy(&self) -> anyhow::Result<RolloutStrategy> {
        let strategy = build_weighted_strategy(&self.weights, self.pause, None)?;
        Ok(RolloutStrategy { without_traffic: WithoutTraffic::Continue, ..strategy })
    }
}

/// The flags of `suspend`.
#[derive(Debug, Args)]
pub(crate) struct SuspendFlags {
    #[command(flatten)]
    pub(crate) policy: PolicyName,
    /// how long the policy is ignored, at most 168h
    #[arg(long = "for", value_name = "DURATION", default_value = "1h")]
    pub(crate) duration: GoDuration,
    /// why the policy is suspended; `kumactl check` shows this
    #[arg(long)]
    pub(crate) reason: String,
}

/// Selects a policy of the global control plane.
#[derive(Debug, Args)]
pub(crate) struct PolicyName {
    /// the type of the policy, such as meshtrafficpermission
    #[arg(value_name = "TYPE")]
    pub(crate) kind: String,
    /// its name on the global control plane, or the name of its copy in this zone
    pub(crate) name: String,
    /// the mesh
    #[arg(short, long, default_value = "default")]
    pub(crate) mesh: String,
}

/// The flags of the commands for one instance.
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
