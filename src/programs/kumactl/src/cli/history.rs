//! The arguments of `history` and `rollback`.

use std::time::Duration;

use clap::Args;

use super::values::{Format, duration};

/// `history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryFlags {
    /// only resources of this type
    #[arg(value_name = "TYPE")]
    pub(crate) kind: Option<String>,
    /// only the resource with this name
    pub(crate) name: Option<String>,
    /// only this mesh; by default all
    #[arg(short = 'm', long)]
    pub(crate) mesh: Option<String>,
    /// only changes by this user
    #[arg(long)]
    pub(crate) author: Option<String>,
    /// only changes up to this time, such as 2026-01-31T12:00:00Z
    #[arg(long)]
    pub(crate) until: Option<String>,
    /// on a global control plane, only changes that were made in this zone
    #[arg(long)]
    pub(crate) zone: Option<String>,
    /// show this change with its difference
    #[arg(long, conflicts_with_all = ["author", "until", "size", "offset"])]
    pub(crate) revision: Option<u64>,
    /// maximum number of changes to list
    #[arg(long, default_value_t = 20)]
    pub(crate) size: usize,
    /// number of newer changes to skip
    #[arg(long, default_value_t = 0)]
    pub(crate) offset: usize,
    /// output format
    #[arg(short = 'o', long, default_value = "table")]
    pub(crate) output: Format,
}

/// `rollback`.
#[derive(Debug, Args)]
pub(crate) struct RollbackFlags {
    /// type of the resource
    #[arg(value_name = "TYPE")]
    pub(crate) kind: String,
    /// name of the resource; on Kubernetes NAME.NAMESPACE
    pub(crate) name: String,
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// go back to the version that this change wrote
    #[arg(long, value_name = "REVISION")]
    pub(crate) to: Option<u64>,
    /// go back to the version before this change; if it created the resource, delete the resource
    #[arg(long, value_name = "REVISION", conflicts_with = "to")]
    pub(crate) before: Option<u64>,
    /// when a Mesh is deleted, also delete the policies, Secrets and other resources that users have written in it
    #[arg(long)]
    pub(crate) cascade: bool,
    /// write nothing, and only show the preview
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "server", value_parser = ["server"])]
    pub(crate) dry_run: Option<String>,
    /// wait until the rollback is in effect, with the exit codes of `kumactl wait`
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) wait: bool,
    /// maximum time for --wait
    #[arg(long, default_value = "1m0s", value_parser = duration, requires = "wait")]
    pub(crate) timeout: Duration,
    /// output format
    #[arg(short = 'o', long, default_value = "table")]
    pub(crate) output: Format,
}
