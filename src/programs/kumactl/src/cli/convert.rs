//! The flags of `convert`.

use clap::Args;

#[derive(Debug, Args)]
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
