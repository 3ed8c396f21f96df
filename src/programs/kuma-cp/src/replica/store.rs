//! Opens the store.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result, ensure};
use kubernetes_client::KubernetesApi;
use postgres_store::PostgresStore;
use raft::{Join, Peers, RaftStore};
use settings::keys;
use store::{MemoryStore, Store};

use crate::kubernetes::{Cluster, with_ipv6_ranges};
use crate::replica::replica_admin::RaftGroup;
use crate::replica::{group_settings, postgres, zone_join};
use crate::server::client_limits::{Server, SharedLimits};
use crate::settings::{Settings, StoreSettings};

/// The open store, and how to close it.
pub(crate) struct OpenStore {
    pub(crate) store: Arc<dyn Store>,
    /// The settings to run with: the configured ones, and those of the Raft group.
    pub(crate) settings: Arc<Settings>,
    replica: Option<RaftStore>,
    /// The cluster, when it keeps the resources.
    pub(crate) cluster: Option<Cluster>,
    /// The database, when it keeps the resources.
    pub(crate) postgres: Option<Arc<PostgresStore>>,
    /// The Raft group, if there is one.
    pub(crate) group: Option<Arc<RaftGroup>>,
}

/// Whether a process with these settings starts with an empty store.
pub(crate) fn is_new(settings: &StoreSettings) -> bool {
    match settings {
        StoreSettings::Memory => true,
        StoreSettings::Kubernetes { .. } | StoreSettings::Postgres(_) => false,
        StoreSettings::Raft { data_dir, join, peers, .. } => join.is_empty() && peers.is_empty() && !data_dir.exists(),
    }
}

/// Opens the configured store. `awaited` is set to the API server that it is read from.
///
/// # Errors
/// If the data directory cannot be used, or the settings contradict the group.
pub(crate) async fn open(
    settings: Arc<Settings>,
    limits: &SharedLimits,
    awaited: &OnceLock<KubernetesApi>,
) -> Result<OpenStore> {
    let zone_token = zone_join::token(&settings)?;
    match &settings.store {
        StoreSettings::Memory => {
            tracing::warn!("store.type is memory: everything is lost when the process ends");
            // Clients may remember revisions of the previous process, so these must not be used again.
            let first = store::Revision(clock::now().as_microsecond().unsigned_abs());
            Ok(OpenStore::new(Arc::new(MemoryStore::with_state(store::State::restore(first, []))), settings))
        }
        StoreSettings::Postgres(database) => {
            let store = postgres::open(database, settings.site()).await?;
            let settings = zone_join::apply(&*store, settings, zone_token.as_ref()).await?;
            Ok(OpenStore { postgres: Some(Arc::clone(&store)), ..OpenStore::new(store, settings) })
        }
        StoreSettings::Kubernetes { system_namespace, lease_duration, renew_deadline } => {
            let cluster =
                Cluster::open(system_namespace, settings.site().origin(), *lease_duration, *renew_deadline, awaited)
                    .await?;
            let store = Arc::new(cluster.store.clone());
            let settings = with_ipv6_ranges(Arc::clone(&settings), &store.snapshot())?;
            let settings = zone_join::apply(&*store, settings, zone_token.as_ref()).await?;
            Ok(OpenStore { cluster: Some(cluster), ..OpenStore::new(store, settings) })
        }
        StoreSettings::Raft {
            data_dir,
            key_file,
            listen,
            advertise,
            join,
            join_token_file,
            peers,
            secret_file,
            heartbeat,
            election_timeout,
            commit_timeout,
            snapshot_after_entries,
            entries_kept,
        } => {
            let join = group(data_dir, join, peers, join_token_file.as_deref())?;
            let peers = peer_group(peers, secret_file.as_deref(), advertise.as_deref(), *listen)?;
            let of_replica = raft::RaftSettings {
                key_file: key_file.clone(),
                listen: *listen,
                limits: limits.fitted(Server::Replicas),
                tls_timeout: limits.tls_timeout(),
                advertise: peers.as_ref().map(|peers| peers.own.clone()).or_else(|| advertise.clone()),
                join,
                peers,
                non_voting: settings.tree.get(keys::RAFT_NON_VOTING),
                start_check: group_settings::start_check(&settings.tree),
                heartbeat: *heartbeat,
                election_timeout_min: *election_timeout,
                election_timeout_max: *election_timeout * 3 / 2,
                commit_timeout: *commit_timeout,
                snapshot_after_entries: *snapshot_after_entries,
                entries_kept: *entries_kept,
                ..raft::RaftSettings::new(data_dir)
            };
            let replica = open_replica(of_replica)
                .await
                .with_context(|| format!("could not open the store in {} (store.raft.dataDir)", data_dir.display()))?;
            with_group(replica, data_dir, &settings, zone_token.as_ref()).await
        }
    }
}

/// Takes the settings of the replica's group, and joins the global control plane.
async fn with_group(
    replica: RaftStore,
    data_dir: &Path,
    settings: &Settings,
    zone_token: Option<&join_client::JoinToken>,
) -> Result<OpenStore> {
    let settings = Arc::new(group_settings::adopt(&replica, &settings.tree).await?);
    let settings = zone_join::apply(&replica, settings, zone_token).await?;
    let group = RaftGroup { replica: replica.clone(), data_dir: data_dir.to_owned(), settings: Arc::clone(&settings) };
    let store = Arc::new(replica.clone());
    Ok(OpenStore { replica: Some(replica), group: Some(Arc::new(group)), ..OpenStore::new(store, settings) })
}

/// A replica that can have a group runs on threads of its own. Otherwise a flood at another port would delay its heartbeats,
/// and cause elections.
async fn open_replica(settings: raft::RaftSettings) -> Result<RaftStore> {
    if settings.listen.is_none() {
        return Ok(RaftStore::open(settings).await?);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().thread_name("raft").enable_all().build()?;
    // It is needed until the process ends, and a task cannot drop a runtime.
    let runtime: &tokio::runtime::Runtime = Box::leak(Box::new(runtime));
    Ok(runtime.spawn(RaftStore::open(settings)).await??)
}

/// The group to join, if one is configured. A member only looks for the others at these addresses, and reads no token.
fn group(data_dir: &Path, join: &[String], peers: &[String], token_file: Option<&Path>) -> Result<Option<Join>> {
    let addresses = if peers.is_empty() { join } else { peers };
    if addresses.is_empty() {
        return Ok(None);
    }
    if raft::is_member(data_dir) {
        return Ok(Some(Join { addresses: addresses.to_vec(), token: String::new() }));
    }
    let Some(file) = token_file else {
        // Peers need a join token only after the one that is derived from their shared secret was replaced.
        ensure!(!peers.is_empty(), "store.raft.joinTokenFile: a new replica needs the file from `kumactl raft add`");
        return Ok(None);
    };
    let token = text_files::read(file)
        .with_context(|| format!("could not read {} (store.raft.joinTokenFile)", file.display()))?;
    Ok(Some(Join { addresses: addresses.to_vec(), token: token.trim().to_owned() }))
}

/// The peers that found the group together, if they are configured.
pub(super) fn peer_group(
    addresses: &[String],
    secret_file: Option<&Path>,
    advertise: Option<&str>,
    listen: Option<SocketAddr>,
) -> Result<Option<Peers>> {
    let Some(file) = secret_file.filter(|_| !addresses.is_empty()) else { return Ok(None) };
    let secret =
        text_files::read(file).with_context(|| format!("could not read {} (store.raft.secretFile)", file.display()))?;
    let hostname = crate::server::certificates::hostname();
    let own = own_address(addresses, advertise, listen, &hostname).with_context(|| {
        let list = addresses.join(", ");
        format!(
            "store.raft.peers: none of {list} is this machine ({hostname}); set store.raft.advertise to \
             this machine's entry"
        )
    })?;
    Ok(Some(Peers { addresses: addresses.to_vec(), own: own.to_owned(), secret: secret.trim().to_owned() }))
}

/// Which of the peers this replica is: the advertised address, otherwise the address it listens on, otherwise
/// the peer whose host name is that of this machine. For a pod that is the first label of its address.
fn own_address<'a>(
    addresses: &'a [String],
    advertise: Option<&str>,
    listen: Option<SocketAddr>,
    hostname: &str,
) -> Option<&'a str> {
    let listens_at = listen.map(|address| address.to_string());
    let is_named = |address: &str| {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        host == hostname || host.split('.').next() == Some(hostname)
    };
    let own = match advertise {
        Some(own) => addresses.iter().find(|address| *address == own),
        None => addresses
            .iter()
            .find(|address| Some(*address) == listens_at.as_ref())
            .or_else(|| addresses.iter().find(|address| is_named(address))),
    };
    own.map(String::as_str)
}

impl OpenStore {
    fn new(store: Arc<dyn Store>, settings: Arc<Settings>) -> Self {
        Self { store, settings, replica: None, cluster: None, postgres: None, group: None }
    }

    /// The replica of the store; `None` for other stores.
    pub(crate) fn replica(&self) -> Option<RaftStore> {
        self.replica.clone()
    }

    /// Waits until the store has failed for good, and returns the reason.
    pub(crate) async fn failed(&self) -> String {
        match (&self.replica, &self.postgres) {
            (Some(replica), _) => replica.failed().await,
            (None, Some(postgres)) => postgres.failed().await,
            (None, None) => std::future::pending().await,
        }
    }

    /// Closes the store.
    pub(crate) async fn close(self) {
        if let Some(replica) = self.replica {
            replica.shutdown().await;
        }
        if let Some(postgres) = self.postgres {
            postgres.close().await;
        }
        if let Some(cluster) = self.cluster {
            cluster.store.close().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_finds_itself_among_its_peers() {
        let pods = ["kuma-cp-0.kuma-cp:5684", "kuma-cp-1.kuma-cp:5684"].map(str::to_owned);
        let machines = ["10.0.0.1:5684", "10.0.0.2:5684"].map(str::to_owned);
        let listen = |address: &str| Some(address.parse::<SocketAddr>().unwrap());
        for (list, advertise, listens, host, expected) in [
            (&pods, None, "0.0.0.0:5684", "kuma-cp-1", Some("kuma-cp-1.kuma-cp:5684")),
            (&pods, Some("kuma-cp-0.kuma-cp:5684"), "0.0.0.0:5684", "x", Some("kuma-cp-0.kuma-cp:5684")),
            (&pods, None, "0.0.0.0:5684", "kuma-cp-10", None),
            (&machines, None, "10.0.0.2:5684", "x", Some("10.0.0.2:5684")),
            (&machines, Some("10.0.0.3:5684"), "10.0.0.2:5684", "x", None),
        ] {
            assert_eq!(own_address(list, advertise, listen(listens), host), expected, "{list:?} {host}");
        }
    }
}
