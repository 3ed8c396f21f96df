//! What a proxy is for.

use super::Dataplane;
use crate::labels::GATEWAY;
use crate::meta::Labels;

/// What a proxy is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyRole<'a> {
    /// It runs beside a workload.
    Sidecar,
    /// It is a zone ingress, a zone egress, or both.
    ZoneProxy,
    /// It is an instance of the MeshGateway with this display name.
    Gateway(&'a str),
}

impl Dataplane {
    /// Its role, given the labels of the Dataplane. A proxy with inbounds is no gateway.
    pub fn role<'a>(&self, labels: &'a Labels) -> ProxyRole<'a> {
        match labels.get(GATEWAY) {
            _ if self.is_zone_proxy() => ProxyRole::ZoneProxy,
            Some(name) if self.inbounds().is_empty() => ProxyRole::Gateway(name),
            Some(_) | None => ProxyRole::Sidecar,
        }
    }
}
