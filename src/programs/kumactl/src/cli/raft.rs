//! The arguments of `raft` and `backup`.

use std::path::PathBuf;

use clap::Subcommand;

use super::values::{Format, text_format};

/// `raft`.
#[derive(Debug, Subcommand)]
pub(crate) enum RaftCommand {
    /// Show all replicas
    Status {
        /// output format
        #[arg(short = 'o', long, default_value = "table", value_parser = text_format())]
        output: Format,
    },
    /// Show the settings that all replicas take from the group, such as the mode and the zone name
    Settings,
    /// Change settings of the group, for example to rename or federate a zone
    ///
    /// All replicas restart at once. One whose configuration file or environment sets another value exits instead, so
    /// change or remove the setting there first.
    Set {
        /// for example multizone.zone.name=east
        #[arg(value_name = "KEY=VALUE", required = true)]
        settings: Vec<String>,
        /// confirm that all replicas restart
        #[arg(long, required = true)]
        restart: bool,
    },
    /// Show or change the names for which the server certificates of all replicas are valid
    Names {
        /// DNS name or IP address by which clients reach the replicas, such as that of a load balancer
        #[arg(long, value_name = "NAME", value_delimiter = ',')]
        add: Vec<String>,
        /// name that no client uses any more
        #[arg(long, value_name = "NAME", value_delimiter = ',')]
        remove: Vec<String>,
    },
    /// Print the token with which new replicas join
    JoinToken,
    /// Print how to start a new replica. It joins by itself, and becomes a voter while there are fewer than
    /// five
    Add {
        /// address at which the other replicas reach the new one
        #[arg(value_name = "HOST:PORT")]
        address: String,
        /// file for the join token, to be copied to the machine of the new replica
        #[arg(long, default_value = "join-token")]
        token_file: PathBuf,
        /// add a read replica: it serves proxies and the API, and becomes a voter only by `kumactl raft promote`
        #[arg(long)]
        non_voting: bool,
    },
    /// Replace the token with which new replicas join
    RotateJoinToken,
    /// Make a learner a voter
    Promote {
        /// ID of the replica, from `kumactl raft status`
        id: u64,
    },
    /// Remove a replica for good
    Remove {
        /// ID of the replica, from `kumactl raft status`
        id: u64,
    },
    /// Transfer the leadership to another replica
    Handover {
        /// ID of the replica, from `kumactl raft status`
        id: u64,
    },
    /// Encrypt secrets with a new key
    RotateKey,
    /// Replace the certificate authority of the replicas, and the join token
    ///
    /// Afterwards the old certificates and tokens are useless, for example those on a stolen disk. The group
    /// stays available meanwhile; every replica must be reachable. If the command was interrupted, run it again
    /// to continue.
    RotateAuthority,
}

/// `backup`.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Write all resources to a file. Secrets in it are encrypted with the key of the control plane
    Create {
        /// path of the new file
        file: PathBuf,
    },
    /// Restore the resources of a backup while the control plane runs
    Restore {
        /// path of the backup
        file: PathBuf,
        /// restore secrets and MeshTrusts too. Tokens that were revoked since, and keys that were replaced, become valid again
        #[arg(long)]
        with_secrets: bool,
    },
}
