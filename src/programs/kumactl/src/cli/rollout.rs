//! The arguments of rollouts.

use std::time::Duration;

use clap::{Args, Subcommand};
use model::kinds::duration::GoDuration;
use model::kinds::mesh_rollout::{CallPair, RolloutStage, RolloutStrategy, StageSize, WithoutTraffic};

use super::values::{Format, duration};

/// The flags of `apply` and `delete` that make a change in stages.
#[derive(Debug, Args)]
pub(crate) struct StageFlags {
    /// change policies in stages, and revert them if calls fail [default: 1,10%,zone,all]. A stage is a number of proxies, a share,
    /// zone or zone=NAME. Append :5m for its own pause, :manual to wait for `kumactl rollout promote` after it, and :weight=10
    /// for the percentage of the calls that --backend gets
    #[arg(long, num_args = 0..=1, value_delimiter = ',', value_parser = parse_stage)]
    pub(crate) stages: Option<Vec<RolloutStage>>,
    /// how long the calls of each stage are observed [default: 1m]
    #[arg(long, requires = "stages")]
    pause: Option<GoDuration>,
    /// what a stage does if it has too few calls to judge
    #[arg(long, requires = "stages", default_value = "hold")]
    without_traffic: IdleStage,
    /// the calls that the change is meant to break, separated by commas
    #[arg(long, requires = "stages", value_name = "CALLER:SERVICE", value_delimiter = ',')]
    pub(crate) accept: Vec<CallPair>,
    /// the backend of the routes whose weight the stages raise
    #[arg(long, requires = "stages")]
    backend: Option<String>,
    /// start the rollout, and do not wait for it
    #[arg(long, requires = "stages")]
    pub(crate) detach: bool,
    /// give an urgent change to all proxies at once, even if a label asks for stages
    #[arg(long, conflicts_with = "stages")]
    skip_stages: bool,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum IdleStage {
    Hold,
    Continue,
}

impl StageFlags {
    /// `None` without `--stages`.
    pub(crate) fn to_strategy(&self) -> anyhow::Result<Option<RolloutStrategy>> {
        let Some(stages) = &self.stages else { return Ok(None) };
        let default = RolloutStrategy::default();
        let strategy = RolloutStrategy {
            stages: if stages.is_empty() { default.stages } else { stages.clone() },
            pause: self.pause.unwrap_or(default.pause),
            without_traffic: match self.without_traffic {
                IdleStage::Hold => WithoutTraffic::Hold,
                IdleStage::Continue => WithoutTraffic::Continue,
            },
            backend: self.backend.clone(),
        };
        complete_strategy(strategy).map(Some)
    }

    /// The query of the write, with its `?`.
    pub(crate) fn to_query(&self) -> &'static str {
        if self.skip_stages { SKIP_STAGES_QUERY } else { "" }
    }
}

/// The query of a write that reaches all proxies at once.
pub(crate) const SKIP_STAGES_QUERY: &str = "?skipStages=true";

/// Adds the last stage if it is missing, and checks the result.
fn complete_strategy(mut strategy: RolloutStrategy) -> anyhow::Result<RolloutStrategy> {
    if strategy.stages.iter().all(|stage| stage.proxies != StageSize::All || stage.weight.is_some()) {
        strategy.stages.push(RolloutStage::new(StageSize::All));
    }
    strategy.check().into_result().map_err(|violations| anyhow::anyhow!("--{violations}"))?;
    Ok(strategy)
}

fn parse_stage(text: &str) -> anyhow::Result<RolloutStage> {
    let mut parts = text.trim().split(':');
    let mut stage = RolloutStage::new(parts.next().unwrap_or_default().parse()?);
    for option in parts {
        match (option, option.strip_prefix("weight=").map(str::parse), option.parse()) {
            ("manual", ..) => stage.manual = true,
            (_, Some(Ok(weight)), _) => stage.weight = Some(weight),
            (.., Ok(pause)) => stage.pause = Some(pause),
            _ => anyhow::bail!("expected manual, weight=PERCENT or a pause such as 5m after the colon, got {option:?}"),
        }
    }
    Ok(stage)
}

/// The arguments of `rollout canary`.
#[derive(Debug, Args)]
pub(crate) struct CanaryFlags {
    /// the service that callers call
    pub(crate) service: String,
    /// the service of the new version
    #[arg(long, value_name = "BACKEND")]
    pub(crate) to: String,
    /// the percentages of the calls that the new version gets before it gets all
    #[arg(long, value_delimiter = ',', default_value = "5,25,50", value_parser = clap::value_parser!(u8).range(1..100))]
    weights: Vec<u8>,
    /// how long the calls of each stage are observed
    #[arg(long, default_value = "1m")]
    pause: GoDuration,
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// start the rollout, and do not wait for it
    #[arg(long)]
    pub(crate) detach: bool,
    /// print the MeshRollout for kubectl, and do not start it
    #[arg(long)]
    pub(crate) manifest: bool,
}

impl CanaryFlags {
    pub(crate) fn to_strategy(&self) -> anyhow::Result<RolloutStrategy> {
        build_weighted_strategy(&self.weights, self.pause, Some(self.to.clone()))
    }
}

/// A stage for each weight, in which all callers take part.
pub(super) fn build_weighted_strategy(
    weights: &[u8],
    pause: GoDuration,
    backend: Option<String>,
) -> anyhow::Result<RolloutStrategy> {
    anyhow::ensure!(weights.is_sorted(), "--weights must rise");
    let stages =
        weights.iter().map(|weight| RolloutStage { weight: Some(*weight), ..RolloutStage::new(StageSize::All) });
    complete_strategy(RolloutStrategy { stages: stages.collect(), pause, backend, ..RolloutStrategy::default() })
}

#[derive(Debug, Subcommand)]
pub(crate) enum RolloutCommand {
    /// List the rollouts, newest first
    List {
        /// mesh to use [default: all]
        #[arg(short = 'm', long)]
        mesh: Option<String>,
        /// output format
        #[arg(short = 'o', long, default_value = "table")]
        output: Format,
    },
    /// Follow a rollout (exit code 0: completed; 2: taken back; 3: still running; 4: it needs an operator)
    Status {
        #[command(flatten)]
        rollout: RolloutName,
        /// maximum time to wait; 0s only shows the state [default: none]
        #[arg(long, value_parser = duration)]
        timeout: Option<Duration>,
        /// output format
        #[arg(short = 'o', long, default_value = "table")]
        output: Format,
    },
    /// End the current stage without waiting for its pause, calls or approval
    Promote {
        #[command(flatten)]
        rollout: RolloutName,
        /// skip all remaining stages, and give the policies to all proxies
        #[arg(long)]
        full: bool,
    },
    /// End a rollout, and give all proxies the previous policies
    Abort(RolloutName),
    /// Restore the policies from before a completed rollout, all at once
    Undo {
        #[command(flatten)]
        rollout: RolloutName,
        /// restore them even if that breaks calls
        #[arg(long)]
        force: bool,
        /// print the MeshRollout that restores them for kubectl, and do not create it
        #[arg(long)]
        manifest: bool,
    },
    /// Move the calls of a service to a new version in steps, and move them back if that version is worse
    Canary(CanaryFlags),
}

/// Selects a rollout.
#[derive(Debug, Args)]
pub(crate) struct RolloutName {
    /// name of the rollout [default: the one that has not ended, or else the newest]
    pub(crate) name: Option<String>,
    /// mesh to use [default: all]
    #[arg(short = 'm', long)]
    pub(crate) mesh: Option<String>,
}
