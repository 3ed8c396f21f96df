//! Takes the requests for services from held connections and DNS lookups, and keeps the addresses of those connections in a file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures::{Stream, StreamExt};
use machine::files;
use model::Timestamp;
use prost::Message;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::hold::{encode_cluster, name_cluster, parse_destination};
use crate::messages::{CLUSTERS, DiscoveryRequest, DiscoveryResponse};

/// The file in the work directory, with an address and the time of its held connection on each line.
const USED_FILE: &str = "kuma-used-services";
/// After this time a new process no longer loads a service at once. If it is still called, a connection is held and remembered again.
const REMEMBERED_FOR: Duration = Duration::from_hours(7 * 24);
/// After this time a DNS answer is sent although its service is not loaded. Envoy then holds the connection.
const LOOKUP_WAIT: Duration = Duration::from_millis(100);
/// A held connection that waits longer is logged.
const SLOW_LOAD: Duration = Duration::from_secs(5);

/// Clones share their state. The default has no unloaded service.
#[derive(Clone, Default)]
pub struct ServiceLoader {
    used: watch::Sender<BTreeSet<SocketAddr>>,
    /// The used addresses to which a connection was held, each with its time. A lookup alone may be that of a scan.
    connected: watch::Sender<BTreeMap<SocketAddr, Timestamp>>,
    unloaded: watch::Sender<BTreeSet<SocketAddr>>,
}

impl ServiceLoader {
    /// The addresses that the workload has used, also in earlier processes.
    pub(crate) fn watch_used(&self) -> watch::Receiver<BTreeSet<SocketAddr>> {
        self.used.subscribe()
    }

    /// Replaces the addresses whose listeners Envoy does not run yet.
    pub(crate) fn set_unloaded(&self, addresses: BTreeSet<SocketAddr>) {
        self.unloaded.send_replace(addresses);
    }

    /// Whether Envoy lacks the listener at this address.
    pub(crate) fn is_unloaded(&self, address: SocketAddr) -> bool {
        self.unloaded.borrow().contains(&address)
    }

    /// Forgets the addresses of deleted services, and removes the clusters of their held connections.
    pub(crate) fn forget(&self, addresses: &BTreeSet<SocketAddr>) {
        self.used.send_modify(|used| used.retain(|address| !addresses.contains(address)));
        self.connected.send_if_modified(|all| addresses.iter().filter_map(|address| all.remove(address)).count() > 0);
    }

    /// Starts loading the services at the addresses in a DNS answer; `None` if there are none to load. If the answer waits for the
    /// result, the connection that follows is not held, and so passes Envoy only once.
    pub fn load_resolved(&self, ips: &[IpAddr]) -> Option<impl Future<Output = ()> + use<>> {
        let all_ports = |ip: &IpAddr| SocketAddr::new(*ip, 0)..=SocketAddr::new(*ip, u16::MAX);
        let unloaded = self.unloaded.borrow();
        let addresses: Vec<_> = ips.iter().flat_map(|ip| unloaded.range(all_ports(ip))).copied().collect();
        drop(unloaded);
        let loaded = (!addresses.is_empty()).then(|| self.load(addresses))?;
        Some(async { timeout(LOOKUP_WAIT, loaded).await.unwrap_or_default() })
    }

    /// Answers each request of the filter chain that holds connections, once its service is loaded. `socket` is that of the
    /// listener at which the connections enter Envoy again.
    pub(crate) fn release_connections(
        self,
        requests: impl Stream<Item = Bytes>,
        socket: PathBuf,
    ) -> impl Stream<Item = Bytes> {
        let names =
            requests.flat_map(|it| futures::stream::iter(DiscoveryRequest::decode(it).unwrap_or_default().subscribe));
        let removals = self.remove_clusters();
        let clusters = names.flat_map_unordered(None, move |name| {
            let destination = parse_destination(&name);
            self.connected.send_modify(|all| all.extend(destination.map(|address| (address, clock::now()))));
            let mut loaded = Box::pin(self.load(destination.into_iter().collect()));
            let resources = vec![encode_cluster(name.clone(), &socket)];
            Box::pin(futures::stream::once(async move {
                if timeout(SLOW_LOAD, &mut loaded).await.is_err() {
                    let name = model::printable(&name);
                    tracing::warn!("a connection has waited for {SLOW_LOAD:?} until Envoy loads its service: {name}");
                    loaded.await;
                }
                let type_url = CLUSTERS.to_owned();
                DiscoveryResponse { type_url, nonce: name, resources, ..Default::default() }.encode_to_vec().into()
            }))
        });
        futures::stream::select(clusters, removals)
    }

    /// The responses that remove the clusters of forgotten addresses.
    fn remove_clusters(&self) -> impl Stream<Item = Bytes> + use<> {
        let watched = (self.connected.subscribe(), BTreeSet::from_iter(self.connected.borrow().keys().copied()));
        futures::stream::unfold(watched, async |(mut connected, mut known)| {
            loop {
                connected.changed().await.ok()?;
                let current = BTreeSet::from_iter(connected.borrow_and_update().keys().copied());
                let removed = Vec::from_iter(known.difference(&current).copied().map(name_cluster));
                known = current;
                if let Some(nonce) = removed.first().cloned() {
                    let response =
                        DiscoveryResponse { type_url: CLUSTERS.to_owned(), nonce, removed, ..Default::default() };
                    return Some((response.encode_to_vec().into(), (connected, known)));
                }
            }
        })
    }

    fn load(&self, addresses: Vec<SocketAddr>) -> impl Future<Output = ()> + use<> {
        self.used.send_if_modified(|used| addresses.iter().filter(|address| used.insert(**address)).count() > 0);
        let mut unloaded = self.unloaded.subscribe();
        async move { drop(unloaded.wait_for(|all| !addresses.iter().any(|address| all.contains(address))).await) }
    }

    /// Adds the addresses that an earlier process has used. Without the file, their services are loaded at their next use.
    pub(crate) fn read_used(&self, work_dir: &Path) {
        let text = std::fs::read_to_string(work_dir.join(USED_FILE)).unwrap_or_default();
        let lines = text.lines().filter_map(|line| line.split_once(' '));
        let parsed =
            lines.filter_map(|(address, time)| address.parse::<SocketAddr>().ok().zip(time.parse::<Timestamp>().ok()));
        let recent = BTreeMap::from_iter(
            parsed.filter(|(_, time)| clock::now().duration_since(*time).unsigned_abs() < REMEMBERED_FOR),
        );
        self.used.send_modify(|used| used.extend(recent.keys()));
        self.connected.send_replace(recent);
    }

    /// Writes the addresses of held connections whenever they change, until `stop`.
    pub(crate) async fn save_used(self, work_dir: PathBuf, stop: CancellationToken) -> Result<()> {
        let mut used = self.connected.subscribe();
        loop {
            let text: String =
                used.borrow_and_update().iter().map(|(address, time)| format!("{address} {time}\n")).collect();
            let path = work_dir.join(USED_FILE);
            if (!text.is_empty() || path.exists())
                && let Err(error) = tokio::task::spawn_blocking(move || files::write(&path, text.as_bytes())).await?
            {
                tracing::warn!("after a restart, services are loaded only at their next use: {error:#}");
            }
            if stop.run_until_cancelled(used.changed()).await.is_none() {
                return Ok(());
            }
        }
    }
}
