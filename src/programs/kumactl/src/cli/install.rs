//! The arguments of `install` and `uninstall`.

use clap::{Args, Subcommand};

use crate::chart::{ControlPlaneFlags, CrdFlags};
use crate::demo::DemoFlags;
use crate::transparent_proxy::{InstallFlags, UninstallFlags, ValidatorFlags};

/// `install`.
#[derive(Debug, Subcommand)]
pub(crate) enum InstallCommand {
    /// Print the manifests of a control plane on Kubernetes
    ControlPlane(Box<ControlPlaneFlags>),
    /// Print the custom resource definitions of all resources
    Crds(CrdFlags),
    /// Print the manifests of two applications that call each other, to try a mesh on Kubernetes
    Demo(DemoFlags),
    /// Require mutual TLS and a permission for each call in a mesh, with a generated CA
    ///
    /// In a new mesh, which has mutual TLS already, this ends the default permission. The command refuses if calls would break. On a global control plane, it also makes the zones trust each other.
    /// On Kubernetes, it prints manifests for kubectl.
    Mtls(MtlsFlags),
    /// Redirect the traffic of this machine to its proxy
    TransparentProxy(Box<InstallFlags>),
    /// Check that traffic is redirected to the proxy
    TransparentProxyValidator(ValidatorFlags),
}

/// `uninstall`.
#[derive(Debug, Subcommand)]
pub(crate) enum UninstallCommand {
    /// Remove the redirection of traffic
    TransparentProxy(UninstallFlags),
}

/// `install mtls`.
#[derive(Debug, Args)]
pub(crate) struct MtlsFlags {
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// also create the permission `allow-all`, which lets all workloads of the current zones call each other
    #[arg(long)]
    pub(crate) allow_all: bool,
    /// continue even if calls would break
    #[arg(long)]
    pub(crate) force: bool,
    /// only print the resources
    #[arg(long)]
    pub(crate) dry_run: bool,
}
