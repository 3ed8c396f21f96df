//! A MeshGatewayInstance and its MeshGateway become a Gateway of the Gateway API.

use model::labels::MESH;
use model::{Labels, registry};
use serde_json::{Value, json};

use crate::input::fields::{items, move_all, take, take_as, without_nulls};
use crate::input::gateways::KnownGateway;
use crate::input::tags::ANY;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

/// Its MeshGateway writes the Gateway.
pub(crate) fn check_instance(job: &mut ResourceJob<'_>) -> Result<()> {
    job.inventory.find_gateway(job.old)?;
    let mut spec = job.old.spec.clone();
    take_as::<Labels>("spec", &mut spec, "tags")?;
    let is_private = take(&mut spec, "serviceType").is_some_and(|it| it != "LoadBalancer");
    if is_private || spec.get("serviceTemplate").is_some() {
        let field = if is_private { "spec.serviceType" } else { "spec.serviceTemplate" };
        return refuse(
            field,
            "a Gateway gets a public load balancer by default: remove this field, and set it in spec.infrastructure of the result before you apply that",
        );
    }
    for field in ["replicas", "resources", "podTemplate"] {
        if take(&mut spec, field).is_some() {
            job.warn(&format!("spec.{field}"), "is left out: set it in spec.infrastructure of the Gateway");
        }
    }
    move_all("spec", spec, &[]).map(drop)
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
            return refuse(
                &format!("conf.listeners[{i}].resources"),
                "a Gateway has no limit of connections: remove it, and write a MeshRateLimit",
            );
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
    Ok(without_nulls(json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "Gateway",
        "metadata": {"name": instance.name, "namespace": namespace, "labels": {MESH: job.old.mesh}},
        "spec": {"gatewayClassName": "kuma", "listeners": converted},
    })))
}
