//! Stores in temporary directories, single and in groups.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use raft::{Join, RaftSettings, RaftStore, ReplicaId, Role, Status};
use store::{CommitError, Committed, Revision, Store, Txn};
use store_conformance::fixture::canonical;
use tempfile::TempDir;
use test_support::poll;

/// How long a test waits for an event.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Settings of a single replica. On a loaded machine a write may take long.
pub(crate) fn alone(dir: &Path) -> RaftSettings {
    RaftSettings { commit_timeout: TIMEOUT, ..RaftSettings::new(dir) }
}

pub(crate) async fn open_in(dir: &Path) -> RaftStore {
    RaftStore::open(alone(dir)).await.expect("the directory is usable")
}

/// Creates a group of one.
pub(crate) async fn open() -> (RaftStore, TempDir) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    (open_in(dir.path()).await, dir)
}

/// Settings of a replica with a listener. The election timeout is so long that the leader does not change
/// by itself.
pub(crate) fn listening(dir: &Path) -> RaftSettings {
    RaftSettings {
        listen: Some(SocketAddr::from(([127, 0, 0, 1], 0))),
        heartbeat: Duration::from_millis(100),
        election_timeout_min: TIMEOUT,
        election_timeout_max: TIMEOUT * 2,
        ..alone(dir)
    }
}

/// Settings for tests that lose their leader. Under load it may change at any time, so these tests write
/// with [`surely`].
pub(crate) fn electing(dir: &Path) -> RaftSettings {
    RaftSettings {
        election_timeout_min: Duration::from_millis(600),
        election_timeout_max: Duration::from_millis(1000),
        ..listening(dir)
    }
}

/// Retries a write until it is acknowledged. It may be written twice.
pub(crate) async fn surely(store: &RaftStore, txn: Txn) -> Committed {
    let txn = canonical(txn);
    let acknowledged = async {
        loop {
            match store.commit(txn.clone()).await {
                Ok(committed) => return committed,
                Err(CommitError::NoLeader { .. } | CommitError::Unknown) => {}
                Err(error) => panic!("{error}"),
            }
        }
    };
    let committed = tokio::time::timeout(TIMEOUT, acknowledged).await;
    committed.unwrap_or_else(|_| panic!("no acknowledgement: {:#?}", store.status()))
}

/// A group of replicas in this process.
pub(crate) struct Group {
    pub(crate) replicas: Vec<(RaftStore, TempDir)>,
    pub(crate) settings: fn(&Path) -> RaftSettings,
}

impl Group {
    /// Creates a group of `count` replicas. Up to five of them vote.
    pub(crate) async fn with_replicas(count: usize) -> Self {
        Self::with(count, listening).await
    }

    /// The same with other settings.
    pub(crate) async fn with(count: usize, settings: fn(&Path) -> RaftSettings) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let first = RaftStore::open(settings(dir.path())).await.expect("the first replica opens");
        let mut group = Self::founded_by(first, dir, settings);
        for _ in 1..count {
            group.join().await;
        }
        group
    }

    pub(crate) fn founded_by(store: RaftStore, dir: TempDir, settings: fn(&Path) -> RaftSettings) -> Self {
        Self { replicas: vec![(store, dir)], settings }
    }

    /// The settings for a new replica.
    pub(crate) fn invitation(&self) -> Join {
        Join {
            addresses: self.replicas.iter().map(|(store, _)| store.address().to_owned()).collect(),
            token: self.replicas[0].0.join_token().expect("there is a listener"),
        }
    }

    /// Adds a replica and waits until it votes, unless five replicas do already.
    pub(crate) async fn join(&mut self) -> ReplicaId {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let settings = RaftSettings { join: Some(self.invitation()), ..(self.settings)(dir.path()) };
        let store = RaftStore::open(settings).await.expect("the replica joins");
        let id = store.status().id;
        self.replicas.push((store, dir));
        let votes = self.replicas.len().min(5);
        self.until(|status| status.members.iter().filter(|m| m.voter).count() >= votes).await;
        id
    }

    /// Waits until the status of every replica is as wanted.
    pub(crate) async fn until(&self, wanted: impl Fn(&Status) -> bool) {
        for (store, _) in &self.replicas {
            until(store, &wanted).await;
        }
    }

    pub(crate) async fn leader(&self) -> &RaftStore {
        let leads = self.replicas.iter().map(|(store, _)| {
            Box::pin(async move {
                let mut leadership = store.leadership();
                leadership.wait_for(|now| now.leads).await.expect("the replica runs");
                store
            })
        });
        let (leader, ..) = tokio::time::timeout(TIMEOUT, futures::future::select_all(leads)).await.expect("a leader");
        leader
    }

    pub(crate) async fn follower(&self) -> &RaftStore {
        let leader = self.leader().await.status().id;
        let other = self.replicas.iter().find(|(store, _)| store.status().id != leader);
        &other.expect("more than one replica").0
    }
}

/// Waits until the status of a replica is as wanted.
pub(crate) async fn until(store: &RaftStore, wanted: impl Fn(&Status) -> bool) {
    poll("the status of a replica", TIMEOUT, async || Ok(store.status()), wanted).await.expect("it is reached");
}

pub(crate) async fn applied(store: &RaftStore, revision: Revision) {
    until(store, |status| status.revision >= revision).await;
}

pub(crate) fn leads(status: &Status) -> bool {
    status.role == Role::Leader
}
