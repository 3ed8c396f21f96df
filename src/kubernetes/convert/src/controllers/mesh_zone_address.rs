//! Where other zones reach the zone ingress: the public address of its Service.

use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::{Labels, labels, registry};
use serde_json::json;

use super::derived::{Derived, DerivedObject, owner, set_managed};
use crate::annotations::{self, ZONE_PROXY_TYPE};
use crate::objects::{EndpointSliceView, NodeView, ServiceView};

/// What has to be known of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct MeshZoneAddressFacts<'a> {
    /// Name of the zone.
    pub zone: &'a str,
    /// Labels of the Service's namespace.
    pub namespace_labels: &'a Labels,
    /// Endpoints of the namespace's Services.
    pub endpoint_slices: &'a [EndpointSliceView],
    /// All Nodes.
    pub nodes: &'a [NodeView],
}

/// Why other zones cannot reach a zone ingress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnreachableIngress {
    /// Its Service has no ready endpoint.
    #[error("the zone ingress has no ready Pod, so calls from other zones fail: check its Deployment")]
    NoReadyPod,
    /// Its load balancer is pending.
    #[error(
        "the load balancer of the zone ingress has no address, so calls from other zones fail: in a cluster without load \
         balancers, set meshZoneProxyDefaults.ingress.service.type=NodePort"
    )]
    NoLoadBalancer,
}

/// The MeshZoneAddress of a Service, if it is that of a zone ingress and is exposed outside the cluster.
///
/// # Errors
/// When such a Service cannot be reached now. It must then have no MeshZoneAddress.
pub fn mesh_zone_address(
    service: &ServiceView,
    facts: &MeshZoneAddressFacts<'_>,
) -> Result<Derived, UnreachableIngress> {
    if service.metadata.labels.get(ZONE_PROXY_TYPE).is_none_or(|value| value != "ingress") {
        return Ok(Derived::NONE);
    }
    let own = facts.endpoint_slices.iter().filter(|slice| slice.is_of(&service.metadata.name));
    if !own.flat_map(|slice| &slice.endpoints).any(|endpoint| endpoint.conditions.ready == Some(true)) {
        return Err(UnreachableIngress::NoReadyPod);
    }
    let address = match public_address(service, facts.nodes) {
        Some(address) => address,
        None if service.spec.service_type == "LoadBalancer" => return Err(UnreachableIngress::NoLoadBalancer),
        None => return Ok(Derived::NONE),
    };
    let mesh = annotations::mesh_of(&service.metadata.labels, facts.namespace_labels);
    let mut labels = Labels::from([(labels::ZONE.to_owned(), facts.zone.to_owned())]);
    set_managed(&mut labels, mesh);
    Ok(Derived::Exactly(vec![DerivedObject {
        kind: registry::MESH_ZONE_ADDRESS,
        name: service.metadata.name.clone(),
        namespace: service.metadata.namespace.clone(),
        mesh: mesh.to_owned(),
        labels,
        owner: Some(owner("Service", &service.metadata)),
        spec: json!(address),
        status: None,
    }]))
}

fn public_address(service: &ServiceView, nodes: &[NodeView]) -> Option<MeshZoneAddress> {
    let port = service.spec.ports.first()?;
    let at = |address: &str, port: u16| MeshZoneAddress { address: address.to_owned(), port: port.into() };
    if let Some(ip) = service.spec.external_ips.first() {
        return Some(at(ip, port.port));
    }
    match service.spec.service_type.as_str() {
        "LoadBalancer" => {
            let balancer = service.status.load_balancer.ingress.first()?;
            let address = if balancer.hostname.is_empty() { &balancer.ip } else { &balancer.hostname };
            Some(at(address, port.port)).filter(|found| !found.address.is_empty())
        }
        "NodePort" => {
            let of_type = |kind: &str| {
                let mut addresses = nodes.iter().flat_map(|node| &node.status.addresses);
                addresses.find(|address| address.kind == kind)
            };
            let address = of_type("ExternalIP").or_else(|| of_type("InternalIP"))?;
            Some(at(&address.address, port.node_port?))
        }
        _ => None,
    }
}
