//! The arguments of commands that read and write resources.

use std::time::Duration;

use api_types::ApplySet;
use clap::{ArgAction, Args};

use super::rollout::StageFlags;
use super::values::{Format, duration};

/// `apply`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("waits").multiple(true).args(["wait", "stages"]))]
pub(crate) struct ApplyFlags {
    /// Path to file or directory to apply. Pass `-` to read from stdin, or a URL
    #[arg(short = 'f', long)]
    pub(crate) file: String,
    /// Replace {{ key }} in the file, as key=value; can be repeated
    #[arg(short = 'v', long = "var", action = ArgAction::Append)]
    pub(crate) vars: Vec<String>,
    /// write nothing
    #[arg(long, default_value = "none", num_args = 0..=1, require_equals = true, default_missing_value = "client")]
    pub(crate) dry_run: DryRun,
    /// wait until the resources are in effect, with the exit codes of `kumactl wait`
    #[arg(long, conflicts_with_all = ["dry_run", "detach"])]
    pub(crate) wait: bool,
    /// maximum time for --wait [default: 1m], and for following --stages [default: none]
    #[arg(long, value_parser = duration, requires = "waits")]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) directory: DirectoryFlags,
    #[command(flatten)]
    pub(crate) staging: StageFlags,
}

/// The flags of `apply` and `diff` that make a directory the source of truth.
#[derive(Debug, Args)]
pub(crate) struct DirectoryFlags {
    /// read subdirectories too
    #[arg(short = 'R', long)]
    recursive: bool,
    /// record that the resources belong to the set with this name
    #[arg(long, value_name = "NAME", requires = "file")]
    set: Option<String>,
    /// delete the resources of that set that the files no longer have; never a Mesh, Zone or Dataplane
    #[arg(long, requires = "set")]
    prune: bool,
    /// also prune the policies of this kind that are in no set, in the meshes of the files; can be repeated
    #[arg(long, value_name = "KIND", requires = "prune", value_delimiter = ',')]
    claim: Vec<String>,
}

/// What to do if a directory has subdirectories.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subdirectories {
    Warn,
    Read,
    /// Their resources would be pruned.
    Refuse,
}

impl DirectoryFlags {
    pub(crate) fn to_set(&self) -> Option<ApplySet> {
        self.set.clone().map(|name| ApplySet { name, prune: self.prune, claim: self.claim.clone() })
    }

    pub(crate) fn subdirectories(&self) -> Subdirectories {
        match (self.recursive, self.prune) {
            (true, _) => Subdirectories::Read,
            (false, true) => Subdirectories::Refuse,
            (false, false) => Subdirectories::Warn,
        }
    }
}

/// The values of `apply --dry-run`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum DryRun {
    /// Apply the resources
    #[value(alias = "false")]
    None,
    /// Resolve variables and print the resources
    #[value(alias = "true")]
    Client,
    /// Let the control plane check the resources, and show what they would change
    Server,
}

/// `diff`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(true).args(["file", "delete"]))]
pub(crate) struct DiffFlags {
    /// file, directory or URL with resources to apply; `-` reads from stdin
    #[arg(short = 'f', long)]
    pub(crate) file: Option<String>,
    /// file, directory or URL with resources to delete
    #[arg(long, value_name = "FILE")]
    pub(crate) delete: Option<String>,
    /// when a Mesh is deleted, also delete the policies, Secrets and other resources that users have written in it
    #[arg(long, requires = "delete")]
    pub(crate) cascade: bool,
    /// variable to replace in the files, as key=value
    #[arg(short = 'v', long = "var", action = ArgAction::Append)]
    pub(crate) vars: Vec<String>,
    #[command(flatten)]
    pub(crate) directory: DirectoryFlags,
    /// on Kubernetes, the namespace of objects that name none
    #[arg(short = 'n', long)]
    pub(crate) namespace: Option<String>,
    /// output format
    #[arg(short = 'o', long, default_value = "table")]
    pub(crate) output: Format,
}

/// `delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteFlags {
    /// type of the resource
    #[arg(value_name = "TYPE")]
    pub(crate) kind: String,
    /// name of the resource
    pub(crate) name: String,
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// when a Mesh is deleted, also delete the policies, Secrets and other resources that users have written in it
    #[arg(long)]
    pub(crate) cascade: bool,
    /// delete nothing, and show what the deletion would change
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "server", value_parser = ["server"])]
    pub(crate) dry_run: Option<String>,
    /// wait until the deletion is in effect, with the exit codes of `kumactl wait`
    #[arg(long, conflicts_with_all = ["dry_run", "stages"])]
    pub(crate) wait: bool,
    /// maximum time for --wait [default: 1m]
    #[arg(long, value_parser = duration, requires = "wait")]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) staging: StageFlags,
}

/// `export`.
#[derive(Debug, Args)]
pub(crate) struct ExportFlags {
    /// what to export: federation, federation-with-policies, all, no-dataplanes, or from-global (what a zone has from its global control plane)
    #[arg(short = 'p', long, default_value = "federation")]
    pub(crate) profile: String,
    /// format of the output: universal or kubernetes
    #[arg(short = 'f', long, default_value = "universal")]
    pub(crate) format: String,
    /// namespace of the control plane; the kubernetes format exports only resources in it
    #[arg(short = 'n', long, default_value = "kuma-system")]
    pub(crate) system_namespace: String,
    /// also export resources that only administrators may read; for a federation, the keys of the control plane
    #[arg(short = 'a', long)]
    pub(crate) include_admin: bool,
}

/// `get`.
#[derive(Debug, Args)]
pub(crate) struct GetFlags {
    /// type of the resources, by any of its names
    #[arg(value_name = "TYPE")]
    pub(crate) kind: String,
    /// name of the resource; without it, all are listed
    pub(crate) name: Option<String>,
    /// output format
    #[arg(short = 'o', long, default_value = "table")]
    pub(crate) output: Format,
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    #[command(flatten)]
    pub(crate) filters: FilterFlags,
    /// maximum number of elements to return; 0 means the default of the server
    #[arg(long, default_value_t = 0)]
    pub(crate) size: usize,
    /// the offset that indicates starting element of the resources list to retrieve
    #[arg(long, default_value = "")]
    pub(crate) offset: String,
    /// after the resources, print their changes as they happen
    #[arg(short = 'w', long, conflicts_with_all = ["size", "offset", "only_kind", "state", "zone", "service", "tag"])]
    pub(crate) watch: bool,
}

/// The filters of `get` and `inspect`.
#[derive(Debug, Args)]
pub(crate) struct FilterFlags {
    /// only policies or services of this kind, such as MeshTimeout
    #[arg(id = "only_kind", long = "kind", value_name = "KIND")]
    pub(crate) kind: Option<String>,
    /// only the policies, services or proxies with this value in the column STATUS; for policies it is rejected, notApplied,
    /// selectsNothing, warning, shadow, unknown or inEffect
    #[arg(long = "status", alias = "state", value_name = "STATUS")]
    pub(crate) state: Option<String>,
    /// only services or proxies of this zone
    #[arg(long)]
    pub(crate) zone: Option<String>,
    /// only the proxies of this service
    #[arg(long)]
    pub(crate) service: Option<String>,
    /// only dataplanes with this tag, as key=value
    #[arg(long, action = ArgAction::Append)]
    pub(crate) tag: Vec<String>,
}

/// `inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectFlags {
    /// proxy, service, identity, or a kind of policy; as in Kuma, a plural such as dataplanes prints a list
    #[arg(value_name = "TYPE")]
    pub(crate) what: String,
    /// name of the service, proxy or policy; after a plural, a part of the names
    pub(crate) name: Option<String>,
    /// output format
    #[arg(short = 'o', long, default_value = "table")]
    pub(crate) output: Format,
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// what to show of a dataplane: policies, config-dump, stats, clusters, config or faults; of a policy:
    /// faults
    #[arg(long = "type", default_value = "policies")]
    pub(crate) inspection: String,
    #[command(flatten)]
    pub(crate) filters: FilterFlags,
    /// include endpoints in the config dump
    #[arg(long)]
    pub(crate) include_eds: bool,
    /// show the configuration with shadow policies applied
    #[arg(long)]
    pub(crate) shadow: bool,
    /// what to add to the configuration: diff
    #[arg(long, value_delimiter = ',')]
    pub(crate) include: Vec<String>,
    /// has no effect: zone ingresses are listed with the other dataplanes
    #[arg(long = "ingress", hide = true)]
    pub(crate) _ingress: bool,
    /// has no effect
    #[arg(long = "new-api", hide = true)]
    pub(crate) _new_api: bool,
    /// maximum number of items to return; 0 means all
    #[arg(long, default_value_t = 0)]
    pub(crate) size: usize,
    /// the offset of the first item to return
    #[arg(long, default_value = "")]
    pub(crate) offset: String,
}

/// `wait`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("what").required(true).args(["revision", "file", "kind"]))]
pub(crate) struct WaitFlags {
    /// type of a resource, to wait for its newest revision
    #[arg(value_name = "TYPE", requires = "name")]
    pub(crate) kind: Option<String>,
    /// name of that resource
    pub(crate) name: Option<String>,
    /// mesh of that resource
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// the revision of the write, from the header Kuma-Revision
    #[arg(long)]
    pub(crate) revision: Option<u64>,
    /// wait for the newest revision of the resources in this file or directory
    #[arg(short = 'f', long)]
    pub(crate) file: Option<String>,
    /// read subdirectories too
    #[arg(short = 'R', long, requires = "file")]
    pub(crate) recursive: bool,
    /// let changes of mTLS and protocols in the mesh continue without offline proxies and zones, whose calls may then fail
    #[arg(long, conflicts_with = "revision")]
    pub(crate) skip_unreachable: bool,
    /// maximum time to wait
    #[arg(long, default_value = "1m0s", value_parser = duration)]
    pub(crate) timeout: Duration,
}
