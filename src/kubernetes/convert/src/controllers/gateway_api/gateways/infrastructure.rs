//! The objects that run a Gateway. They are applied on the server side, so users own all fields that are not set here.

use std::collections::BTreeSet;

use model::kinds::mesh_gateway::{GatewayConf, SERVICE_TYPE};
use model::labels;
use serde::Deserialize;
use serde_json::{Value, json};

use super::super::conditions::{ReferenceError, StatusCondition, find_true, refuse_fields};
use super::super::route_objects::GATEWAY_GROUP;
use super::names::{name_infrastructure, name_mesh_gateway};
use super::objects::{GatewayView, InfrastructureSpec};
use crate::annotations::{IGNORE, SIDECAR_INJECTION};
use crate::injector::SIDECAR;
use crate::objects::{ObjectMeta, ServiceView, or_default};

/// The default time for which a proxy drains its connections.
const DRAIN_TIME_S: u64 = 30;

/// The settings for the Pods of Gateways.
#[derive(Clone, Debug, Default)]
pub struct GatewayPodSettings {
    /// The image of sidecars. A new one replaces the Pods.
    pub image: String,
    /// The ports on which the proxy itself listens.
    pub reserved_ports: Vec<u16>,
}

/// The kinds of the objects that run a Gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InfrastructureKind {
    ServiceAccount,
    Service,
    Deployment,
}

impl InfrastructureKind {
    pub const ALL: [Self; 3] = [Self::ServiceAccount, Self::Service, Self::Deployment];

    /// The path of an object in the API.
    pub fn path(self, namespace: &str, name: &str) -> String {
        match self {
            Self::ServiceAccount => format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}"),
            Self::Service => format!("/api/v1/namespaces/{namespace}/services/{name}"),
            Self::Deployment => format!("/apis/apps/v1/namespaces/{namespace}/deployments/{name}"),
        }
    }
}

/// A Deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DeploymentView {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "or_default")]
    status: DeploymentStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DeploymentStatus {
    ready_replicas: u32,
    conditions: Vec<StatusCondition>,
}

/// Whether an object was created for the Gateway with this name in its namespace. No other may be used or changed.
pub fn is_owned_by_gateway(object: &ObjectMeta, gateway: &str) -> bool {
    object
        .owner_references
        .iter()
        .any(|it| it.api_version.starts_with(GATEWAY_GROUP) && it.kind == "Gateway" && it.name == gateway)
}

/// Whether a Gateway may take over a Service of its name. GitOps tools apply a partial Service before the Gateway. It selects
/// no Pods, so nothing else uses it.
pub fn may_adopt(service: &ServiceView) -> bool {
    service.metadata.owner_references.is_empty()
        && service.spec.selector.is_empty()
        && ["LoadBalancer", "NodePort"].contains(&service.spec.service_type.as_str())
}

pub(super) fn build(
    gateway: &GatewayView,
    mesh: &str,
    conf: &GatewayConf,
    pods: &GatewayPodSettings,
    workload_labels: &[String],
) -> Result<Vec<(InfrastructureKind, Value)>, ReferenceError> {
    let own = &gateway.metadata;
    let given = &gateway.spec.infrastructure;
    check_metadata(given, workload_labels)?;
    let name = name_infrastructure(&own.name);
    let mesh_gateway = name_mesh_gateway(&own.namespace, &own.name);
    let selector = json!({labels::GATEWAY: mesh_gateway});
    let owners = json!([{"apiVersion": format!("{GATEWAY_GROUP}/v1"), "kind": "Gateway", "name": own.name, "uid": own.uid,
        "controller": true}]);
    // Cloud providers grant identities by the labels and annotations of a ServiceAccount, so it gets none of the Gateway's.
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "automountServiceAccountToken": false,
        "metadata": {"name": name, "labels": selector, "ownerReferences": owners}});

    let mut metadata = json!({"labels": given.labels, "annotations": given.annotations});
    metadata["labels"][labels::GATEWAY] = mesh_gateway.into();
    for (key, value) in [("gateway-name", &*own.name), ("gateway-class-name", gateway.class())] {
        if labels::value_violations(value).is_empty() {
            metadata["labels"][format!("{GATEWAY_GROUP}/{key}")] = value.into();
        }
    }
    let mut template = json!({"metadata": metadata, "spec": build_pod_spec(&name, &pods.image)});
    template["metadata"]["labels"][labels::MESH] = mesh.into();
    if conf.shutdown_delay.is_some() {
        template["spec"]["terminationGracePeriodSeconds"] = (conf.shutdown_delay().as_secs() + DRAIN_TIME_S).into();
    }
    // Only the webhook for gateways is called.
    template["metadata"]["labels"][SIDECAR_INJECTION] = "disabled".into();
    (metadata["name"], metadata["ownerReferences"]) = (name.into(), owners);
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata,
        "spec": {"selector": {"matchLabels": selector}, "template": template}});

    metadata["annotations"][IGNORE] = "true".into();
    let spec = build_service_spec(gateway, &conf.listeners.iter().map(|it| it.port).collect(), &selector)?;
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Ok(InfrastructureKind::ALL.into_iter().zip([account, service, deployment]).collect())
}

/// The author of a Gateway must not choose the mesh identity of its Pods, or the environment of their proxy.
fn check_metadata(given: &InfrastructureSpec, workload_labels: &[String]) -> Result<(), ReferenceError> {
    let invalid = |message| ReferenceError::new("InvalidParameters", message);
    refuse_fields("spec.infrastructure", &given.other).map_err(|why| invalid(why.message))?;
    let is_reserved = |key: &&String| {
        key.split_once('/')
            .is_some_and(|(domain, _)| domain == GATEWAY_GROUP || format!(".{domain}").ends_with(".kuma.io"))
    };
    let label = given.labels.keys().find(|key| is_reserved(key) || workload_labels.contains(key));
    match label.or_else(|| given.annotations.keys().find(is_reserved)) {
        Some(key) => Err(invalid(format!(
            "spec.infrastructure: {key} is reserved, remove it or set it in the ConfigMap of parametersRef"
        ))),
        None => Ok(()),
    }
}

/// The injector completes the container. It lists no ports, so that a new listener replaces no Pod.
fn build_pod_spec(account: &str, image: &str) -> Value {
    json!({
        "serviceAccountName": account,
        "securityContext": {
            "runAsNonRoot": true,
            "seccompProfile": {"type": "RuntimeDefault"},
            "sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}],
        },
        "containers": [{
            "name": SIDECAR,
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        }],
    })
}

fn build_service_spec(gateway: &GatewayView, ports: &BTreeSet<u16>, selector: &Value) -> Result<Value, ReferenceError> {
    let kind = gateway.metadata.annotations.get(SERVICE_TYPE).map_or("LoadBalancer", String::as_str);
    if !["LoadBalancer", "NodePort", "ClusterIP"].contains(&kind) {
        let message = format!("the annotation {SERVICE_TYPE} must be LoadBalancer, NodePort or ClusterIP");
        return Err(ReferenceError::new("InvalidParameters", message));
    }
    if gateway.spec.addresses.iter().any(|it| it.r#type.as_ref().is_some_and(|kind| kind != "IPAddress")) {
        return Err(ReferenceError::new("UnsupportedAddress", "spec.addresses: only the type IPAddress is supported"));
    }
    let ports = ports
        .iter()
        .map(|port| json!({"name": format!("port-{port}"), "protocol": "TCP", "port": port, "targetPort": port}));
    let mut spec = json!({"type": kind, "selector": selector, "ports": Value::from_iter(ports)});
    // The load balancer decides who may have an address. With `externalIPs`, the author could intercept the traffic to any.
    if let Some(address) = gateway.spec.addresses.iter().find(|it| !it.value.is_empty() && kind == "LoadBalancer") {
        spec["loadBalancerIP"] = address.value.as_str().into();
    }
    Ok(spec)
}

/// The addresses at which clients reach a Service.
pub(super) fn list_addresses(service: &ServiceView) -> Vec<&str> {
    if service.spec.service_type == "LoadBalancer" {
        service.status.addresses().collect()
    } else {
        service.spec.addresses().collect()
    }
}

/// Why no client can reach a Gateway.
pub(super) fn find_outage(
    gateway: &GatewayView,
    addresses: &[&str],
    deployment: Option<&DeploymentView>,
) -> Option<ReferenceError> {
    let name = name_infrastructure(&gateway.metadata.name);
    let missing =
        gateway.spec.addresses.iter().map(|it| &*it.value).find(|it| !it.is_empty() && !addresses.contains(it));
    let (reason, message) = if let Some(address) = missing {
        (
            "AddressNotUsable",
            format!(
                "the Service {name} has not got the address {address}: it asks its load balancer for the first of spec.addresses"
            ),
        )
    } else if deployment.is_none_or(|it| it.status.ready_replicas == 0) {
        let cause = deployment.and_then(|it| find_true(&it.status.conditions, "ReplicaFailure"));
        (
            "Pending",
            format!("the Deployment {name} has no ready Pod{}", cause.map(|it| format!(": {it}")).unwrap_or_default()),
        )
    } else if addresses.is_empty() {
        (
            "AddressNotAssigned",
            format!(
                "the Service {name} has no address yet. Without a load balancer, annotate the Gateway with {SERVICE_TYPE}: NodePort"
            ),
        )
    } else {
        return None;
    };
    Some(ReferenceError::new(reason, message))
}
