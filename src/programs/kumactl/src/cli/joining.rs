//! The arguments of `generate join-token` and `revoke`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::ArgPredicate;
use clap::{ArgGroup, Args, Subcommand};
use model::registry::{DATAPLANE, ZONE};

use super::rotate::RotateFlags;
use super::values::duration;
use crate::names::{Subject, aliases};

/// `generate join-token`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("grant")))]
pub(crate) struct JoinTokenFlags {
    /// for the control plane of this zone; ask the global control plane
    #[arg(long, group = "grant", conflicts_with = "mesh")]
    pub(crate) zone: Option<String>,
    /// for a machine that runs this workload; ask the control plane of its zone
    #[arg(long, group = "grant")]
    pub(crate) workload: Option<String>,
    /// KEY=VALUE: a label that the machines of the workload get; KEY: a label whose value they may choose; can be repeated
    #[arg(long, value_name = "KEY[=VALUE]", conflicts_with_all = ["zone", "gateway", "zone_ingress", "zone_egress"])]
    pub(crate) label: Vec<String>,
    /// for an instance of this MeshGateway
    #[arg(long, group = "grant")]
    pub(crate) gateway: Option<String>,
    /// for a zone ingress
    #[arg(long, group = "grant")]
    pub(crate) zone_ingress: bool,
    /// for a zone egress
    #[arg(long, group = "grant")]
    pub(crate) zone_egress: bool,
    /// mesh of the proxy
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// how many machines may join with the token; default: 1, or any number with --issuer
    #[arg(long)]
    pub(crate) uses: Option<u32>,
    /// how long the join token will be valid; with --issuer, the default is a year
    #[arg(long, default_value = "1h", default_value_if("issuer", ArgPredicate::IsPresent, "8760h"), value_parser = duration)]
    pub(crate) valid_for: Duration,
    /// lifetime of the token that a machine or zone gets and renews; it can be offline for nearly this long
    #[arg(long, default_value = "720h", value_parser = duration)]
    pub(crate) credential_valid_for: Duration,
    /// HOST[:PORT] at which the control plane is reached, can be repeated; default: all its replicas
    #[arg(long, value_delimiter = ',')]
    pub(crate) address: Vec<String>,
    #[command(flatten)]
    pub(crate) platform: PlatformFlags,
}

/// The flags for machines that join with the token of their platform.
#[derive(Debug, Args)]
pub(crate) struct PlatformFlags {
    /// admit only machines with an OpenID Connect token of this issuer; the join token is then no secret
    #[arg(long, value_name = "URL", requires = "claim", conflicts_with = "zone")]
    pub(crate) issuer: Option<String>,
    /// a claim that this token must have, such as the machine's project; dots lead into nested claims; can be repeated
    #[arg(long, value_name = "NAME=VALUE", requires = "issuer")]
    pub(crate) claim: Vec<String>,
    /// the claim that identifies one machine, so that it can be revoked
    #[arg(long, value_name = "NAME", default_value = "sub", requires = "issuer")]
    pub(crate) machine_claim: String,
    /// the audience that this token must have; default: a new one that nothing else uses
    #[arg(long, requires = "issuer")]
    pub(crate) audience: Option<String>,
    /// PEM file with the CA of the issuer; default: the CAs of the control plane's system
    #[arg(long, value_name = "FILE", requires = "issuer")]
    pub(crate) issuer_ca_cert_file: Option<PathBuf>,
}

/// `revoke`.
#[derive(Debug, Subcommand)]
pub(crate) enum RevokeCommand {
    /// Disconnect a zone that has joined, and revoke all its tokens; ask the global control plane
    #[command(aliases = aliases("zone", &[Subject::Kind(ZONE)]))]
    Zone {
        /// name of the zone
        name: String,
    },
    /// Cut off a machine that has joined: revoke its tokens and certificates, and wait until all zones refuse it
    ///
    /// Its zone replaces the CA that has signed these certificates. Other machines lose no call.
    #[command(aliases = aliases("machine", &[Subject::Kind(DATAPLANE)]))]
    Machine {
        /// name of its Dataplane
        name: String,
        /// mesh of its Dataplane
        #[arg(short = 'm', long, default_value = "default")]
        mesh: String,
        /// its zone, if you ask the global control plane
        #[arg(long)]
        zone: Option<String>,
        /// for a machine that is gone, and was not stolen: revoke its tokens and delete its Dataplane, but keep the CA
        #[arg(long, conflicts_with_all = ["skip_unreachable", "timeout"])]
        token_only: bool,
        #[command(flatten)]
        rotation: RotateFlags,
    },
    /// Revoke a join token; machines that have joined with it stay
    JoinToken {
        /// the join token, or its id from `kumactl get join-tokens`
        token: String,
    },
    /// After a theft: revoke all join tokens, and the machines or zones that have joined recently
    Joins {
        /// revoke those that have joined within this time, such as 48h; `kumactl get members` shows their age
        #[arg(long, value_parser = duration)]
        since: Duration,
    },
    /// Revoke a dataplane, zone or user token
    Token {
        /// path to the file with the token, or its ID from `kumactl get tokens`
        #[arg(value_name = "FILE_OR_ID")]
        file: PathBuf,
    },
    /// End the sign-ins, user tokens, join tokens and rollouts of a person at this control plane
    User(RevokeUserFlags),
}

/// `revoke user`.
#[derive(Debug, Args)]
pub(crate) struct RevokeUserFlags {
    /// name of the user as in `kumactl history`, such as oidc:alice@example.com
    pub(crate) name: String,
    /// only show what would be revoked, and what would stay
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// also revoke the dataplane and zone tokens that the user has issued; this disconnects their proxies and zones
    #[arg(long)]
    pub(crate) all_tokens: bool,
    /// accept a name that is in no token, binding or change
    #[arg(long)]
    pub(crate) force: bool,
    /// let a revoked user sign in again; their revoked tokens stay revoked
    #[arg(long, conflicts_with_all = ["dry_run", "all_tokens", "force"])]
    pub(crate) undo: bool,
}
