//! The arguments of `config` and `login`.

use clap::{ArgAction, Args, Subcommand};

/// `config`.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Manage known Control Planes
    ControlPlanes {
        #[command(subcommand)]
        command: ControlPlanesCommand,
    },
    /// Show kumactl config, without tokens and the values of headers
    View,
}

/// `config control-planes`.
#[derive(Debug, Subcommand)]
pub(crate) enum ControlPlanesCommand {
    /// Add a Control Plane
    Add(Box<AddFlags>),
    /// List known Control Planes
    List,
    /// Remove a Control Plane
    Remove {
        /// reference name for the Control Plane
        #[arg(long)]
        name: String,
    },
    /// Switch active Control Plane
    Switch {
        /// reference name for the Control Plane
        #[arg(long)]
        name: String,
    },
}

/// `config control-planes add`.
#[derive(Debug, Args)]
pub(crate) struct AddFlags {
    /// reference name for the Control Plane
    #[arg(long)]
    pub(crate) name: String,
    /// URL of the Control Plane API Server; separate those of several replicas by commas
    #[arg(long)]
    pub(crate) address: String,
    /// overwrite existing Control Plane with the same reference name
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// path to the client certificate
    #[arg(long, default_value = "")]
    pub(crate) client_cert_file: String,
    /// path to the client key
    #[arg(long, default_value = "")]
    pub(crate) client_key_file: String,
    /// path to the certificate authority which is used to verify the Control Plane
    #[arg(long, default_value = "")]
    pub(crate) ca_cert_file: String,
    /// do not verify the certificate of the control plane (insecure)
    #[arg(long)]
    pub(crate) skip_verify: bool,
    /// add these headers to every request, as key=value
    #[arg(long, action = ArgAction::Append)]
    pub(crate) headers: Vec<String>,
    /// authentication type: `tokens` sends the user token in --auth-conf
    #[arg(long, default_value = "")]
    pub(crate) auth_type: String,
    /// authentication configuration, as token=YOUR_TOKEN
    #[arg(long, action = ArgAction::Append)]
    pub(crate) auth_conf: Vec<String>,
    /// skip the check that the Control Plane can be reached
    #[arg(long)]
    pub(crate) skip_check: bool,
}

/// `login`.
#[derive(Debug, Args)]
pub(crate) struct LoginFlags {
    /// URL of a control plane to add and make active; its name is --context, or else its host and port
    #[arg(long)]
    pub(crate) address: Option<String>,
    /// path to the certificate authority which is used to verify that control plane
    #[arg(long, requires = "address")]
    pub(crate) ca_cert_file: Option<std::path::PathBuf>,
}
