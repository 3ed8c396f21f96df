//! The arguments of rollouts.

use std::time::Duration;

use clap::{Args, Subcommand};
use model::kinds::duration::GoDuration;
use model::kinds::mesh_rollout::{RolloutStage, RolloutStrategy, StageSize, WithoutTraffic};

use super::values::{Format, duration};

/// The flags of `apply` and `delete` that make a change in stages.
#[derive(Debug, Args)]
pub(crate) struct StageFlags {
    /// change policies in stages, and revert them if calls fail [default: 1,10%,zone,all]. A stage is a number of proxies, a share,
    /// zone or zone=NAME. Append :5m for its own pause, and :manual to wait for `kumactl rollout promote` after it
    #[arg(long, num_args = 0..=1, value_delimiter = ',', value_parser = parse_stage)]
    pub(crate) stages: Option<Vec<RolloutStage>>,
    /// how long the calls of each stage are observed [default: 1m]
    #[arg(long, requires = "stages")]
    pause: Option<GoDuration>,
    /// what a stage does if it has too few calls to judge
    #[arg(long, requires = "stages", default_value = "hold")]
    without_traffic: IdleStage,
    /// start the rollout, and do not wait for it
    #[arg(long, requires = "stages")]
    pub(crate) detach: bool,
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
        let mut strategy = RolloutStrategy {
            stages: if stages.is_empty() { default.stages } else { stages.clone() },
            pause: self.pause.unwrap_or(default.pause),
            without_traffic: match self.without_traffic {
                IdleStage::Hold => WithoutTraffic::Hold,
                IdleStage::Continue => WithoutTraffic::Continue,
            },
        };
        if strategy.stages.iter().all(|stage| stage.proxies != StageSize::All) {
            strategy.stages.push(RolloutStage { proxies: StageSize::All, pause: None, manual: false });
        }
        strategy.check().into_result().map_err(|violations| anyhow::anyhow!("--{violations}"))?;
        Ok(Some(strategy))
    }
}

fn parse_stage(text: &str) -> anyhow::Result<RolloutStage> {
    let mut parts = text.trim().split(':');
    let mut stage = RolloutStage { proxies: parts.next().unwrap_or_default().parse()?, pause: None, manual: false };
    for option in parts {
        match (option, option.parse()) {
            ("manual", _) => stage.manual = true,
            (_, Ok(pause)) => stage.pause = Some(pause),
            (_, Err(_)) => anyhow::bail!("expected manual or a pause such as 5m after the colon, got {option:?}"),
        }
    }
    Ok(stage)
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
    /// Follow a rollout (exit code 0: written; 2: not written; 3: still running; 4: it needs an operator)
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
        /// skip all remaining stages, and write the policies
        #[arg(long)]
        full: bool,
    },
    /// End a rollout, and give all proxies the stored policies
    Abort(RolloutName),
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
