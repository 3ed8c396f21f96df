//! The arguments of `generate`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgAction, Args, Subcommand};

use super::joining::JoinTokenFlags;
use super::values::duration;

/// Flags to sign a token without a control plane.
#[derive(Clone, Debug, Args)]
pub(crate) struct OfflineFlags {
    /// path to a file that contains a private signing key; the token is then issued offline
    #[arg(long, default_value = "")]
    pub(crate) signing_key_path: String,
    /// ID of the key that is used to issue the token; required with --signing-key-path
    #[arg(long, default_value = "")]
    pub(crate) kid: String,
}

/// `generate permissions`.
#[derive(Debug, Args)]
pub(crate) struct PermissionsFlags {
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// form of the policies: universal for kumactl apply, kubernetes for kubectl apply
    #[arg(long, default_value = "universal", value_parser = ["universal", "kubernetes"])]
    pub(crate) format: String,
    /// namespace of the control plane, for --format kubernetes
    #[arg(long, default_value = "kuma-system")]
    pub(crate) system_namespace: String,
    /// print the policies even if callers may be missing, for example because a zone is unreachable
    #[arg(long)]
    pub(crate) allow_incomplete: bool,
}

/// `generate`.
#[derive(Debug, Subcommand)]
pub(crate) enum GenerateCommand {
    /// Print the command with which a new zone, zone proxy or machine joins
    JoinToken(JoinTokenFlags),
    /// Print MeshTrafficPermissions that allow only the calls that were seen
    Permissions(PermissionsFlags),
    /// Generate Dataplane Token
    DataplaneToken {
        /// how long the token will be valid (for example "24h")
        #[arg(long, value_parser = duration)]
        valid_for: Duration,
        /// name of the Dataplane
        #[arg(long, default_value = "")]
        name: String,
        /// mesh to use
        #[arg(short = 'm', long, default_value = "default")]
        mesh: String,
        /// required tag values for the dataplane, as key=value1,value2
        #[arg(long, action = ArgAction::Append)]
        tag: Vec<String>,
        /// type of the Dataplane ("dataplane")
        #[arg(long, default_value = "")]
        proxy_type: String,
        /// name of the workload
        #[arg(long, default_value = "")]
        workload: String,
        #[command(flatten)]
        offline: OfflineFlags,
    },
    /// Generate Zone Token
    ZoneToken {
        /// name of the zone
        #[arg(long)]
        zone: String,
        /// how long the token will be valid (for example "24h")
        #[arg(long, value_parser = duration)]
        valid_for: Duration,
        /// what the token is for: cp is the zone control plane
        #[arg(long, default_value = "cp", value_delimiter = ',')]
        scope: Vec<String>,
        #[command(flatten)]
        offline: OfflineFlags,
    },
    /// Generate User Token
    UserToken {
        /// name of the user
        #[arg(long)]
        name: String,
        /// how long the token will be valid (for example "24h")
        #[arg(long, value_parser = duration)]
        valid_for: Duration,
        /// groups of the user; administrators are in mesh-system:admin
        #[arg(long, value_delimiter = ',')]
        group: Vec<String>,
        #[command(flatten)]
        offline: OfflineFlags,
    },
    /// Generate signing keys
    SigningKey {
        /// format of the key: pem or pem-base64
        #[arg(long, default_value = "pem-base64")]
        format: String,
    },
    /// Generate public key out of a signing key
    PublicKey {
        /// path to a file that contains a private signing key
        #[arg(long)]
        signing_key_path: PathBuf,
    },
    /// Generate a self-signed TLS certificate
    TlsCertificate {
        /// kind of certificate: server or client
        #[arg(long = "type")]
        kind: String,
        /// DNS hostnames or IP addresses to issue the certificate for
        #[arg(long, value_delimiter = ',')]
        hostname: Vec<String>,
        /// type of the private key: rsa or ecdsa
        #[arg(long, default_value = "rsa")]
        key_type: String,
        /// path to a file with the generated private key; - is standard output
        #[arg(long, default_value = "key.pem")]
        key_file: String,
        /// path to a file with the generated certificate; - is standard output
        #[arg(long, default_value = "cert.pem")]
        cert_file: String,
    },
}
