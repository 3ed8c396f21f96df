//! Tests whether the ingresses of other zones accept connections from this control plane.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::labels::ZONE;
use model::registry::MESH_ZONE_ADDRESS;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::timeout;
use xds::MeshView;

/// The timeout of a probe allows for one lost packet.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Another zone chooses its addresses, so only this many of them are probed.
const ADDRESSES_MAX: usize = 16;

/// The ingresses of one zone that accept no connection.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FailedProbes {
    /// Their addresses, each with its error.
    pub(super) errors: String,
    /// Whether no other ingress of the zone works.
    pub(super) are_all: bool,
}

/// Connects to the ingresses of these zones, and sends nothing. Addresses on this machine, or on its link, are not probed.
pub(super) async fn probe_zones(view: &MeshView, zones: BTreeSet<&str>) -> BTreeMap<String, FailedProbes> {
    let probes = zones.into_iter().filter(|zone| **zone != *view.settings().zone).map(async |zone| {
        let published = view.list_kind(MESH_ZONE_ADDRESS).filter(|address| address.label(ZONE) == Some(zone));
        let all = published.flat_map(|address| address.spec().into_iter().flat_map(MeshZoneAddress::endpoints));
        let addresses = BTreeSet::from_iter(all.filter(|(ip, _)| view.settings().is_remote(*ip)).map(SocketAddr::from));
        let results = join_all(addresses.into_iter().take(ADDRESSES_MAX).map(probe)).await;
        let errors = Vec::from_iter(results.iter().flatten().map(String::as_str));
        let failed = FailedProbes { errors: errors.join(", "), are_all: errors.len() == results.len() };
        (!errors.is_empty()).then(|| (zone.to_owned(), failed))
    });
    join_all(probes).await.into_iter().flatten().collect()
}

/// Describes the failure, if there is one.
async fn probe(address: SocketAddr) -> Option<String> {
    match timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => None,
        Ok(Err(error)) => Some(format!("{address} ({})", error.kind())),
        Err(_) => Some(format!("{address} (no answer in {PROBE_TIMEOUT:?})")),
    }
}
