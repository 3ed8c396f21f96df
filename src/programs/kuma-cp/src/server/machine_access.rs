//! How machines reach the control plane of a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use join_server::{ExposedAddresses, ExposureError, JoinCluster};
use kubernetes_client::{ApiError, Collection, KubernetesApi};
use kubernetes_convert::objects::{NodeView, ServiceView};
use settings::keys;

use crate::settings::Settings;

/// Follows the name of the control plane's Service in that of the Service for machines, which the chart creates.
const SERVICE_SUFFIX: &str = "-machines";
/// How many nodes a token names for a node port.
const NODES_MAX: usize = 3;
/// How long the API server is waited for.
const RETRY_LIMIT: Duration = Duration::from_secs(5);

const NOT_EXPOSED: &str = "the token has the cluster IP of the control plane, which few machines can reach: set the value \
    controlPlane.machineService.enabled of the chart, or name another address with --address";
const NODES_CHANGE: &str = "machines lose their control plane when these nodes are replaced: for more than a trial, use a load \
    balancer, or name a lasting address with --address";

/// The Services and the CAs of the control plane.
#[derive(Clone, Debug)]
pub(crate) struct MachineAccess {
    api: KubernetesApi,
    namespace: String,
    service: String,
    pod_address: Option<SocketAddr>,
    /// The CAs that sidecars trust. The file of the certificate need not have them.
    ca_file: Option<PathBuf>,
}

impl MachineAccess {
    pub(crate) fn new(api: &KubernetesApi, settings: &Settings, ca_file: Option<PathBuf>) -> Self {
        let pod_ip = settings.tree.get(keys::INTER_CP_CATALOG_INSTANCE_ADDRESS).parse().ok();
        Self {
            api: api.retrying(RETRY_LIMIT),
            namespace: settings.tree.get(keys::SYSTEM_NAMESPACE).to_owned(),
            service: settings.tree.get(keys::KUBERNETES_CONTROL_PLANE_SERVICE_NAME).to_owned(),
            pod_address: pod_ip.map(|ip| SocketAddr::new(ip, settings.dp_server.listener.port)),
            ca_file,
        }
    }

    /// The CAs in PEM; empty if there is no such file.
    pub(crate) fn read_cas(&self) -> String {
        self.ca_file.as_ref().and_then(|file| text_files::read(file).ok()).unwrap_or_default()
    }

    async fn find_service(&self, suffix: &str) -> Result<Option<ServiceView>, ApiError> {
        self.api.find(&format!("/api/v1/namespaces/{}/services/{}{suffix}", self.namespace, self.service)).await
    }
}

#[async_trait]
impl JoinCluster for MachineAccess {
    fn server_name(&self) -> String {
        format!("{}.{}", self.service, self.namespace)
    }

    fn pod_address(&self) -> Option<SocketAddr> {
        self.pod_address
    }

    async fn find_addresses(&self) -> Result<ExposedAddresses, ExposureError> {
        let unavailable = |error: ApiError| ExposureError::Unreadable(error.into());
        let service = match self.find_service(SERVICE_SUFFIX).await.map_err(unavailable)? {
            Some(service) => service,
            None => self.find_service("").await.map_err(unavailable)?.ok_or(ExposureError::NoService)?,
        };
        let nodes = match service.spec.service_type.as_str() {
            "NodePort" => self.api.list(&Collection::new("/api/v1/nodes")).await.map_err(unavailable)?.items,
            _ => Vec::new(),
        };
        list_addresses(&service, &nodes)
    }
}

/// Where a Service exposes the port for proxies.
fn list_addresses(service: &ServiceView, nodes: &[NodeView]) -> Result<ExposedAddresses, ExposureError> {
    let port = service.spec.ports.iter().find(|port| port.name == "dp-server").ok_or(ExposureError::NoService)?;
    let (hosts, port, warning): (Vec<_>, _, _) = match (service.spec.service_type.as_str(), port.node_port) {
        ("LoadBalancer", _) => (service.status.addresses().collect(), port.port, None),
        ("NodePort", Some(node_port)) => {
            let internal =
                nodes.iter().filter_map(|node| node.status.addresses.iter().find(|it| it.kind == "InternalIP"));
            (internal.map(|it| it.address.as_str()).take(NODES_MAX).collect(), node_port, Some(NODES_CHANGE))
        }
        _ => (service.spec.addresses().collect(), port.port, Some(NOT_EXPOSED)),
    };
    if hosts.is_empty() {
        return Err(ExposureError::Pending(service.metadata.name.clone()));
    }
    Ok(ExposedAddresses { hosts: hosts.into_iter().map(str::to_owned).collect(), port, warning })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_addresses_follow_the_type_of_the_service() {
        let addresses =
            json!([{"type": "ExternalIP", "address": "203.0.113.1"}, {"type": "InternalIP", "address": "10.0.0.1"}]);
        let nodes = [from_value(json!({"status": {"addresses": addresses}})).unwrap()];
        for (service_type, balancers, expected) in [
            ("LoadBalancer", json!([{"hostname": "cp.example.com"}]), Some(("cp.example.com", 5678, None))),
            ("LoadBalancer", json!([]), None),
            ("NodePort", json!([]), Some(("10.0.0.1", 30678, Some(NODES_CHANGE)))),
            ("ClusterIP", json!([]), Some(("10.96.0.9", 5678, Some(NOT_EXPOSED)))),
        ] {
            let ports =
                json!([{"name": "diagnostics", "port": 5680}, {"name": "dp-server", "port": 5678, "nodePort": 30678}]);
            let spec = json!({"type": service_type, "clusterIP": "10.96.0.9", "ports": ports});
            let service =
                from_value(json!({"spec": spec, "status": {"loadBalancer": {"ingress": balancers}}})).unwrap();
            let expected =
                expected.map(|(host, port, warning)| ExposedAddresses { hosts: vec![host.to_owned()], port, warning });
            assert_eq!(list_addresses(&service, &nodes).ok(), expected, "{service_type}");
        }
    }
}
