//! The flags of `convert`.

use clap::Args;

const EXAMPLES: &str = "\
Convert all resources of a mesh together. The result never allows a call that was denied. What cannot be converted is
refused with exit code 1, and then nothing is printed.

Examples:
  # An export, written by the kumactl of Kuma 2.x with `kumactl export --profile all`
  kumactl convert -f export.yaml > converted.yaml

  # On Kubernetes, add the Services and workloads: they have the selectors, ports and service accounts
  kubectl get services,deployments,statefulsets,daemonsets,cronjobs -A -o yaml > workloads.yaml
  kumactl convert -f policies/ -f workloads.yaml > converted.yaml

  # Helm values
  kumactl convert --values values.yaml > converted-values.yaml";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ConvertFlags {
    /// file, directory or URL with resources, or - for standard input; can be repeated
    #[arg(short, long, required_unless_present = "values")]
    pub(crate) file: Vec<String>,
    /// file or URL with Helm values, or - for standard input
    #[arg(long, conflicts_with_all = ["file", "partial", "system_namespace"])]
    pub(crate) values: Option<String>,
    /// if something is refused, print the rest, except for meshes in which it restricts access
    #[arg(long)]
    pub(crate) partial: bool,
    /// the namespace of the control plane
    #[arg(long, default_value = "kuma-system")]
    pub(crate) system_namespace: String,
}
