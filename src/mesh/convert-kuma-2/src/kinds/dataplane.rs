//! Dataplanes and zone proxies in universal mode. On Kubernetes, the control plane generates them.

use model::labels::{DISPLAY_NAME, GATEWAY, NAMESPACE, WORKLOAD};
use model::{Labels, registry};
use serde_json::{Value, json};

use super::destinations;
use crate::input::dataplane::{check_service_name, service_ports, untag};
use crate::input::fields::{get_mut, items_mut, move_all, put, take, take_as};
use crate::input::tags::one_label;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

pub(crate) fn convert(job: &mut ResourceJob<'_>) -> Result<()> {
    let (mut proxy, mut spec) = untag(job.old)?;
    let had_tags = spec != job.old.spec;
    if job.old.is_for_builtin_gateway() {
        let name = job.inventory.find_gateway(job.old)?.name();
        job.warn(
            "",
            format!(
                "needs a new token: kumactl generate dataplane-token --workload {} --tag {GATEWAY}={name}",
                proxy.workload
            ),
        );
        job.warn(
            "networking.address",
            "the gateway now listens on all addresses of the machine, unless this is a loopback address",
        );
        proxy.labels.insert(GATEWAY.to_owned(), name);
    } else if had_tags {
        job.warn("", "needs a new token if the old one has tags: kumactl generate dataplane-token --workload SERVICE");
    }
    if job
        .inventory
        .services
        .get(&proxy.workload)
        .is_some_and(|service| service.ports.len() > service_ports(&spec).len())
    {
        job.warn("networking.inbound", "other instances of the service have other ports, and only the ports of the oldest get calls: use the same ports");
    }
    for (i, outbound) in items_mut(&mut spec, "networking.outbound") {
        let field = format!("networking.outbound[{i}]");
        let Some(tags) = take_as::<Option<Labels>>(&field, outbound, "tags")? else { continue };
        if outbound.get("backendRef").is_some() {
            return refuse(&field, "has both tags and backendRef: remove the tags");
        }
        let mut backend = destinations::backend(job, &format!("{field}.tags"), &tags)?;
        if backend["labels"].get(NAMESPACE).is_none() {
            backend["name"] = backend["labels"].take()[DISPLAY_NAME].take();
        }
        put(outbound, "backendRef", backend);
    }
    if let Some(proxying) = get_mut(&mut spec, "networking.transparentProxying") {
        transparent_proxying(job, proxying)?;
        if had_tags {
            job.warn("", "services are now at NAME.svc.mesh.local with their real port, not at NAME.mesh:80");
        }
    }
    job.add_successor(registry::DATAPLANE, spec).labels = proxy.labels;
    Ok(())
}

fn transparent_proxying(job: &mut ResourceJob<'_>, proxying: &mut Value) -> Result<()> {
    let field = "networking.transparentProxying";
    for name in ["ipFamilyMode", "redirectPortInboundV6"] {
        if take(proxying, name).is_some() {
            job.warn(
                &format!("{field}.{name}"),
                "removed: set ipFamilyMode in the file of kuma-dp --transparent-proxy-config",
            );
        }
    }
    let services: Vec<String> = take_as(field, proxying, "reachableServices")?;
    if !services.is_empty() {
        let mut references: Vec<Value> = take_as(field, proxying, "reachableBackends.refs")?;
        for tag in services {
            references.push(destinations::service(job.inventory, &format!("{field}.reachableServices"), &tag)?);
        }
        put(proxying, "reachableBackends.refs", references);
    }
    Ok(())
}

/// A ZoneIngress or ZoneEgress served all meshes. Its successor is a Dataplane of one mesh.
pub(crate) fn zone_proxy(job: &mut ResourceJob<'_>) -> Result<()> {
    let old = job.old;
    let [mesh] = job.inventory.list_kind("Mesh") else {
        return refuse(
            "",
            "each mesh now needs a zone proxy with a port of its own: convert this resource together with exactly one Mesh",
        );
    };
    check_service_name("name", &old.name)?;
    let mut spec = old.spec.clone();
    // The control plane has computed these.
    take(&mut spec, "zone");
    take(&mut spec, "availableServices");
    let admin = take(&mut spec, "networking.admin");
    let moves = [
        ("networking.address", "address"),
        ("networking.port", "port"),
        ("networking.advertisedAddress", "advertised.address"),
        ("networking.advertisedPort", "advertised.port"),
    ];
    let mut listener = move_all("", spec, &moves)?;
    listener["type"] = json!(old.kind);
    let spec = json!({"networking": {"address": listener["address"], "admin": admin, "listeners": [listener]}});
    let draft = job.add_successor(registry::DATAPLANE, spec);
    draft.mesh.clone_from(&mesh.name);
    draft.labels.extend(one_label(WORKLOAD, &old.name));
    job.warn("", "run it with a dataplane token and without --proxy-type. A service in several zones needs a MeshMultiZoneService");
    Ok(())
}
