//! A MeshGatewayInstance and its MeshGateway become a Gateway of the Gateway API.

use model::kinds::mesh_gateway::SERVICE_TYPE;
use model::labels::{MESH, value_violations};
use model::names::dns_1035_label;
use model::{Labels, registry};
use serde_json::{Value, json};

use crate::difference::ConversionDifference;
use crate::input::fields::{items, move_all, take, take_as, without_nulls};
use crate::input::gateways::{KnownGateway, name_service_account};
use crate::input::tags::ANY;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

/// They do not decide who can reach the gateway.
const DEPLOYMENT_FIELDS: [&str; 3] = ["replicas", "resources", "podTemplate"];

/// Its MeshGateway writes the Gateway.
pub(crate) fn check_instance(job: &mut ResourceJob<'_>) -> Result<()> {
    let old = job.old;
    let name = job.inventory.find_gateway(old)?.name();
    // Otherwise the control plane derives other names than those in the new policies.
    if !value_violations(&name).is_empty() || !dns_1035_label(&name_service_account(old)).is_empty() {
        return refuse("metadata.name", "choose a shorter name without dots");
    }
    for field in DEPLOYMENT_FIELDS.into_iter().filter(|field| old.spec.get(field).is_some()) {
        job.warn(&format!("spec.{field}"), "is left out: set it in the Deployment of the Gateway");
    }
    read_service(old.spec.clone()).map(drop)
}

/// The settings for the Service in the spec of a MeshGatewayInstance.
fn read_service(mut spec: Value) -> Result<Value> {
    take_as::<Labels>("spec", &mut spec, "tags")?;
    for field in DEPLOYMENT_FIELDS {
        take(&mut spec, field);
    }
    let moves = [
        ("serviceType", "type"),
        ("serviceTemplate.metadata.annotations", "metadata.annotations"),
        ("serviceTemplate.metadata.labels", "metadata.labels"),
        ("serviceTemplate.spec.loadBalancerIP", "address.value"),
    ];
    move_all("spec", spec, &moves)
}

/// `listeners` are those of a valid MeshGateway.
pub(super) fn build_gateway(job: &mut ResourceJob<'_>, gateway: &KnownGateway<'_>, listeners: &Value) -> Result<Value> {
    let Some((instance, namespace)) = gateway.find_deployment().filter(|_| gateway.instances.len() == 1) else {
        return refuse(
            "selectors",
            "must select exactly one MeshGatewayInstance of the input, which becomes a Gateway",
        );
    };
    if job.drafts.iter().any(|draft| draft.kind == registry::SECRET) {
        return refuse("conf.listeners", "a Gateway has no inline certificates: refer to a Secret");
    }
    let mut converted = Vec::new();
    for (i, it) in items(listeners).iter().enumerate() {
        if it.get("resources").is_some() {
            job.acceptance.require(
                ConversionDifference::NoConnectionLimit,
                &format!("conf.listeners[{i}].resources"),
                "a Gateway has no limit of connections",
                "remove it, and write a MeshRateLimit",
            )?;
        }
        let secrets = items(&it["tls"]["certificates"]).iter().map(|certificate| {
            let name = &certificate["secret"];
            job.warn(
                "conf.listeners",
                format!("create a Secret {name} of the type kubernetes.io/tls in the namespace {namespace}"),
            );
            json!({"name": name})
        });
        let tls = it.get("tls").map(|tls| {
            if tls["mode"] == "PASSTHROUGH" {
                json!({"mode": "Passthrough"})
            } else {
                json!({"mode": "Terminate", "certificateRefs": Value::from_iter(secrets)})
            }
        });
        let hostname = it.get("hostname").filter(|name| *name != ANY);
        converted.push(json!({"name": it["name"], "port": it["port"], "protocol": it["protocol"], "hostname": hostname, "tls": tls}));
    }
    job.warn("", format!("becomes a Gateway with a new Service and address; Gateway API routes in the namespace {namespace} can attach to it"));
    let service = read_service(instance.spec.clone())?;
    let annotations = service.get("type").map(|kind| json!({SERVICE_TYPE: kind}));
    let addresses = service.get("address").map(|address| [address]);
    Ok(without_nulls(json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "Gateway",
        "metadata": {"name": instance.name, "namespace": namespace, "labels": {MESH: job.old.mesh}, "annotations": annotations},
        "spec": {"gatewayClassName": "kuma", "listeners": converted, "addresses": addresses, "infrastructure": service["metadata"]},
    })))
}
