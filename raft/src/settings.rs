//! The settings of a replica.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::SnapshotPolicy;
use server::limits::GateLimits;
use settings::{SettingsTree, keys};

use crate::errors::OpenError;

/// A group to join.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Join {
    /// `host:port` of one or more replica listeners of the group.
    pub addresses: Vec<String>,
    /// The join token of the group, see [`crate::RaftStore::join_token`].
    pub token: String,
}

/// A static list of replicas that bootstrap a Raft group together. Every replica must be configured with the same list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peers {
    /// `host:port` of all replica listeners. The first replica creates the group when all are running.
    pub addresses: Vec<String>,
    /// The address of this replica, exactly as it appears in `addresses`.
    pub own: String,
    /// A secret that all peers share. Anyone who knows it can become a replica.
    pub secret: String,
}

type Check = Arc<dyn Fn(&str) -> Result<(), Box<dyn std::error::Error>> + Send + Sync>;

/// A check that must pass before the replica starts. The check runs on one of the group's `Config` resources, and is skipped
/// if no reachable replica has that resource.
#[derive(Clone)]
pub struct StartCheck {
    /// The name of the resource.
    pub config: &'static str,
    /// Checks the content of the resource. An error keeps the replica from starting.
    pub check: Check,
}

impl fmt::Debug for StartCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StartCheck").field("config", &self.config).finish_non_exhaustive()
    }
}

/// The settings of a replica. [`RaftSettings::new`] provides defaults for everything except the data directory.
#[derive(Clone, Debug)]
pub struct RaftSettings {
    /// The data directory. It is created if it is missing.
    pub data_dir: PathBuf,
    /// The file with the sealing keys, which encrypt the stored secrets. Default: `cluster.keys` in the data directory.
    /// Keep the file on another disk, so that a stolen data disk does not reveal secrets.
    pub key_file: Option<PathBuf>,
    /// The address on which this replica listens for other replicas. If unset, the replica stays a single-member group.
    pub listen: Option<SocketAddr>,
    /// The `host:port` at which other replicas reach this replica, if that address differs from `listen`.
    pub advertise: Option<String>,
    /// The limits for clients that have not authenticated with a replica certificate.
    pub limits: GateLimits,
    /// How long a client may take for its TLS handshake.
    pub tls_timeout: Duration,
    /// The group to join. If unset, a replica with a new data directory creates a new group. An existing member does not join
    /// again. It only uses these addresses to find members whose address has changed.
    pub join: Option<Join>,
    /// Whether to join as a learner that is never automatically promoted to voter.
    pub non_voting: bool,
    /// The peers with which this replica creates a group. If the peers already form a group, this replica joins it. A
    /// replica that is already a member uses only the peers' addresses, as with `join`.
    pub peers: Option<Peers>,
    /// A condition that must hold before this replica takes part in its group.
    pub start_check: Option<StartCheck>,
    /// How often the certificate of this replica is renewed. A certificate is valid for three such intervals.
    pub certificate_renewal: Duration,
    /// The interval of heartbeats from the leader.
    pub heartbeat: Duration,
    /// The lower bound of the random delay before an election. The upper bound is `election_timeout_max`.
    ///
    /// After each heartbeat, a follower rejects all candidates for `election_timeout_max` (the leader lease). The follower
    /// then waits for the random delay, and starts an election if no heartbeat has arrived. A leader whose disk stalls
    /// therefore stays the leader for at least `election_timeout_min + election_timeout_max`. The wait grows with the
    /// round-trip time between the voters.
    pub election_timeout_min: Duration,
    /// The upper bound of the random delay before an election, and also the leader lease. See `election_timeout_min`.
    pub election_timeout_max: Duration,
    /// How long the leader waits for a majority to store a write. Without a leader a write fails after two
    /// seconds, or after three times `election_timeout_max` if that is longer.
    pub commit_timeout: Duration,
    /// A snapshot is written after this many log entries.
    pub snapshot_after_entries: u64,
    /// A snapshot is also written when the log has grown by this many bytes or by the size of the last snapshot, whichever is
    /// larger.
    pub snapshot_after_bytes: u64,
    /// How many log entries before the snapshot are kept for slow followers.
    pub entries_kept: u64,
}

impl RaftSettings {
    /// The default settings with this data directory.
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        let defaults = SettingsTree::defaults();
        Self {
            data_dir: data_dir.into(),
            key_file: None,
            listen: None,
            advertise: None,
            limits: GateLimits::default(),
            tls_timeout: defaults.get(keys::CLIENT_LIMITS_TLS_TIMEOUT),
            join: None,
            non_voting: defaults.get(keys::RAFT_NON_VOTING),
            peers: None,
            start_check: None,
            certificate_renewal: Duration::from_secs(120 * 24 * 60 * 60),
            heartbeat: defaults.get(keys::RAFT_HEARTBEAT),
            election_timeout_min: defaults.get(keys::RAFT_ELECTION_TIMEOUT),
            election_timeout_max: Duration::from_millis(400),
            commit_timeout: defaults.get(keys::RAFT_COMMIT_TIMEOUT),
            snapshot_after_entries: defaults.get(keys::RAFT_SNAPSHOT_AFTER_ENTRIES),
            snapshot_after_bytes: 256 << 20,
            entries_kept: defaults.get(keys::RAFT_ENTRIES_KEPT),
        }
    }

    /// The replica addresses from `peers` or `join`. A member that has no leader looks for the other members at these
    /// addresses.
    pub(crate) fn seeds(&self) -> Vec<String> {
        let peers = self.peers.as_ref().map(|peers| &peers.addresses);
        peers.or(self.join.as_ref().map(|join| &join.addresses)).cloned().unwrap_or_default()
    }

    /// Builds and validates the configuration of openraft.
    pub(crate) fn openraft(&self) -> Result<openraft::Config, OpenError> {
        let config = openraft::Config {
            cluster_name: "kuma-cp".to_owned(),
            heartbeat_interval: millis(self.heartbeat),
            election_timeout_min: millis(self.election_timeout_min),
            election_timeout_max: millis(self.election_timeout_max),
            // `election::election_timeout` replaces the election timer of openraft.
            enable_elect: false,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_after_entries),
            max_in_snapshot_log_to_keep: self.entries_kept,
            replication_lag_threshold: self.snapshot_after_entries,
            ..openraft::Config::default()
        };
        config.validate().map_err(|e| OpenError::Settings(e.to_string()))
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
