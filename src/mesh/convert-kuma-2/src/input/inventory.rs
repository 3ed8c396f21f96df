//! What the input tells about one mesh: its proxies, services and identities.

use std::collections::BTreeMap;

use model::labels::{GATEWAY, NAMESPACE, SERVICE_ACCOUNT};
use serde_json::Value;

use super::cluster::ClusterObjects;
use super::dataplane::{check_service_name, service_ports, untag};
use super::gateways::KnownGateway;
use super::source::OldResource;
use super::tags::{ClusterTag, KnownProxy, KnownService, SERVICE};
use crate::report::{Result, refuse};

pub(crate) struct Inventory<'a> {
    pub(crate) mesh: &'a str,
    pub(crate) proxies: Vec<KnownProxy>,
    pub(crate) gateways: Vec<KnownGateway<'a>>,
    /// By service tag.
    pub(crate) services: BTreeMap<String, KnownService>,
    /// Whether some of its proxies run on Kubernetes.
    pub(crate) has_kubernetes: bool,
    /// Resources by kind. Outside of a mesh, these include all Meshes.
    resources: BTreeMap<&'a str, Vec<&'a OldResource>>,
}

impl<'a> Inventory<'a> {
    pub(crate) fn new(mesh: &'a str, all: &'a [OldResource], cluster: &ClusterObjects) -> Self {
        let mut proxies = cluster.proxies.clone();
        let mut services = cluster.services.clone();
        let mut has_kubernetes = !proxies.is_empty();
        let mut resources = BTreeMap::<_, Vec<_>>::new();
        for old in all.iter().filter(|old| old.mesh == mesh || mesh.is_empty() && old.kind == "Mesh") {
            has_kubernetes |= old.is_object || old.namespace.is_some() || has_cluster_tag(&old.spec);
            resources.entry(old.kind.as_str()).or_default().push(old);
            if old.kind == "Dataplane"
                && !old.is_generated()
                && let Ok((proxy, spec)) = untag(old)
                && !proxy.workload.is_empty()
            {
                let service = services.entry(proxy.workload.clone()).or_default();
                service.selector.clone_from(&proxy.selector);
                let ports: Vec<_> =
                    service_ports(&spec).into_iter().filter(|port| !service.ports.contains(port)).collect();
                service.ports.extend(ports);
                proxies.push(proxy);
            }
        }
        let gateways = KnownGateway::read_all(&Vec::from_iter(resources.values().flatten().copied()));
        for (tag, pods) in gateways.iter().filter_map(KnownGateway::describe_pods) {
            services.insert(tag, KnownService { selector: pods.selector.clone(), ports: Vec::new() });
            proxies.push(pods);
        }
        Self { mesh, proxies, gateways, services, has_kubernetes, resources }
    }

    /// Whether a service tag is that of Pods. A MeshGatewayInstance could choose any.
    pub(crate) fn is_of_pods(&self, tag: &str) -> bool {
        ClusterTag::parse(tag).is_some() || self.services.get(tag).is_some_and(|it| it.selector.contains_key(GATEWAY))
    }

    /// The gateway that a Dataplane or a MeshGatewayInstance runs.
    pub(crate) fn find_gateway(&self, instance: &OldResource) -> Result<&KnownGateway<'a>> {
        match Vec::from_iter(self.gateways.iter().filter(|it| it.instances.contains(&instance)))[..] {
            [only] => Ok(only),
            [] => refuse("", "no MeshGateway selects it: add its MeshGateway to the input"),
            _ => refuse(
                "",
                "several MeshGateways select the same instance, and only one of them applied: remove the others",
            ),
        }
    }

    pub(crate) fn list_kind(&self, kind: &str) -> &[&'a OldResource] {
        self.resources.get(kind).map_or(&[], Vec::as_slice)
    }

    /// Whether `Mesh.mtls` is enabled; `None` if the input does not have the Mesh.
    pub(crate) fn has_mtls(&self) -> Option<bool> {
        let backend = &self.list_kind("Mesh").first()?.spec["mtls"]["enabledBackend"];
        Some(backend.as_str().is_some_and(|name| !name.is_empty()))
    }

    pub(crate) fn is_external(&self, service: &str) -> bool {
        self.list_kind("ExternalService").iter().any(|old| old.spec["tags"][SERVICE] == service)
    }

    /// What the user must add if a proxy or a service is not known.
    pub(crate) fn advice(&self) -> &'static str {
        if self.has_kubernetes {
            "add the output of `kubectl get services,deployments,statefulsets,daemonsets,cronjobs -A -o yaml` to the input"
        } else {
            "add the Dataplanes to the input"
        }
    }

    pub(crate) fn service(&self, field: &str, tag: &str) -> Result<&KnownService> {
        let unknown = || refuse(field, format!("the input has no service with the tag {tag}: {}", self.advice()));
        self.services.get(tag).map_or_else(unknown, Ok)
    }

    /// The only port of a service, as a MeshService has it.
    pub(crate) fn port(&self, field: &str, tag: &str) -> Result<&Value> {
        match &self.service(field, tag)?.ports[..] {
            [port] => Ok(port),
            _ => {
                refuse(field, format!("the service {tag} needs one port and protocol: give all its inbounds the same"))
            }
        }
    }

    /// Checks that a service tag is the name of a universal workload. On Kubernetes, workloads are named after service accounts.
    pub(crate) fn check_workload(&self, field: &str, tag: &str) -> Result<()> {
        if self.has_kubernetes && !self.services.contains_key(tag) {
            return refuse(
                field,
                format!(
                    "no proxy has the service tag {tag}: write NAME_NAMESPACE_svc_PORT, or add its Dataplanes to the input"
                ),
            );
        }
        check_service_name(field, tag)
    }

    /// The path template of the MeshIdentity. The default is the only one that works in both environments.
    pub(crate) fn path_template(&self) -> Option<&'static str> {
        (!self.has_kubernetes).then_some("/{{ .Workload }}")
    }

    pub(crate) fn workload_id(&self, workload: &str) -> String {
        format!("spiffe://{}/{}{workload}", self.mesh, if self.has_kubernetes { "workload/" } else { "" })
    }

    pub(crate) fn spiffe_id(&self, proxy: &KnownProxy) -> String {
        match proxy.labels.get(NAMESPACE).zip(proxy.labels.get(SERVICE_ACCOUNT)) {
            Some((namespace, account)) => format!("spiffe://{}/ns/{namespace}/sa/{account}", self.mesh),
            None => self.workload_id(&proxy.workload),
        }
    }
}

fn has_cluster_tag(value: &Value) -> bool {
    match value {
        Value::String(text) => ClusterTag::parse(text).is_some(),
        Value::Array(items) => items.iter().any(has_cluster_tag),
        Value::Object(fields) => fields.contains_key(NAMESPACE) || fields.values().any(has_cluster_tag),
        _ => false,
    }
}
