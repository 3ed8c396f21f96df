//! Tells denials from other refusals.
//!
//! A server counts its denials, but not by caller. A caller counts the status 403, but not who sent it. So the refused calls of a
//! caller count as denied if the permissions of the server do not allow its identity.

use std::collections::BTreeMap;

use model::registry::{MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Kri, sni};
use serde::{Deserialize, Serialize};
use xds::MeshView;

use super::measurement::{PortCalls, ZoneTraffic};
use crate::access::{CallerIdentity, InboundAccess};
use crate::explain::server::instances;

/// Calls that got the status 403, or whose TLS handshake the server ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedCall {
    port: String,
    spiffe_id: Option<String>,
}

impl RefusedCall {
    /// For each call, whether all instances in this zone allow it; `None` if there is no instance.
    pub fn are_allowed(view: &MeshView, calls: &[Self]) -> Vec<Option<bool>> {
        let (mut ports, mut answers) = (BTreeMap::new(), Vec::new());
        for call in calls {
            let (server_name, access) =
                ports.entry(&call.port).or_insert_with(|| access_of(view, &call.port).unwrap_or_default());
            let caller = CallerIdentity { spiffe_id: call.spiffe_id.as_deref(), server_name: server_name.as_deref() };
            answers.push((!access.is_empty()).then(|| access.iter().all(|it| it.allows(caller))));
        }
        answers
    }

    /// Whether a call from the zone `from` can be served in `zone`. Only such a zone is asked about it.
    pub fn can_reach(&self, from: &str, zone: &str) -> bool {
        Kri::parse(&self.port).is_some_and(|kri| {
            let home = if kri.kind == MESH_SERVICE && !kri.zone.is_empty() { &*kri.zone } else { from };
            kri.kind == MESH_MULTI_ZONE_SERVICE || home == zone
        })
    }
}

/// The server name of a port, and the distinct permissions of its instances.
fn access_of(view: &MeshView, port: &str) -> Option<(Option<String>, Vec<InboundAccess>)> {
    let kri = Kri::parse(port)?;
    let service = view.destination(&kri)?;
    let all = instances(view, service, service.port(&kri.section)?).into_values();
    let all = all.filter_map(|it| InboundAccess::all(view, it.entry).remove(&it.inbound));
    let distinct: BTreeMap<_, _> = all.map(|access| (access.class(), access)).collect();
    Some((sni::server_name(&kri).ok(), distinct.into_values().collect()))
}

impl PortCalls {
    fn refused(&self) -> Option<RefusedCall> {
        (self.tally.refused > 0.0).then(|| RefusedCall { port: self.port.clone(), spiffe_id: self.spiffe_id.clone() })
    }
}

impl ZoneTraffic {
    /// The calls of this zone that may have been denied.
    pub fn refused(&self) -> impl Iterator<Item = RefusedCall> {
        self.callers.iter().chain(&self.outgoing).filter_map(PortCalls::refused)
    }

    /// Counts refused calls as denied or not. With `None` their denials stay unknown.
    pub fn decide(&mut self, is_allowed: impl Fn(&RefusedCall) -> Option<bool>) {
        for calls in self.callers.iter_mut().chain(&mut self.outgoing) {
            if let Some(is_allowed) = calls.refused().and_then(|call| is_allowed(&call)) {
                calls.tally.decide(is_allowed);
            }
        }
    }
}
