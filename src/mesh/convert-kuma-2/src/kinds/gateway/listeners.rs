//! MeshGateway.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use model::{Labels, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use super::kubernetes::build_gateway;
use crate::input::fields::{decode, items_mut, move_all, take_as};
use crate::input::selectors::TagSelector;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum CertificateSource {
    Secret(String),
    Inline(String),
    InlineString(String),
    File(String),
}

pub(crate) fn convert(job: &mut ResourceJob<'_>) -> Result<()> {
    let old = job.old;
    let inventory = job.inventory;
    let mut spec = job.old.spec.clone();
    let Some(gateway) = inventory.gateways.iter().find(|it| it.old == old) else {
        job.add_successor(registry::MESH_GATEWAY, spec);
        return Ok(());
    };
    gateway.instances.iter().try_for_each(|it| inventory.find_gateway(it).map(drop))?;
    take_as::<Vec<TagSelector>>("", &mut spec, "selectors")?;
    take_as::<Labels>("", &mut spec, "tags")?;
    let mut spec = move_all("", spec, &[("conf.listeners", "conf.listeners")])?;
    for ((i, listener), known) in items_mut(&mut spec, "conf.listeners").zip(&gateway.listeners) {
        *listener = convert_listener(job, &format!("conf.listeners[{i}]"), &known.name, listener.take())?;
    }
    job.add_successor(registry::MESH_GATEWAY, spec.clone()).validate(old)?;
    if old.is_object || gateway.find_deployment().is_some() {
        job.unchanged = Some(build_gateway(job, gateway, &spec["conf"]["listeners"])?);
        job.drafts.clear();
    } else if gateway.instances.is_empty() {
        job.warn("selectors", "the input has no instance: add its Dataplanes or its MeshGatewayInstance");
    }
    Ok(())
}

fn convert_listener(job: &mut ResourceJob<'_>, field: &str, name: &str, mut old: Value) -> Result<Value> {
    if take_as(field, &mut old, "crossMesh")? {
        return refuse(
            &format!("{field}.crossMesh"),
            "has no successor, and without it the port is open to all clients: remove the listener, or write one with tls.clientValidation",
        );
    }
    take_as::<Labels>(field, &mut old, "tags")?;
    let kept = ["port", "protocol", "hostname", "tls.mode", "tls.certificates", "resources.connectionLimit"];
    let mut listener = move_all(field, old, &kept.map(|path| (path, path)))?;
    listener["name"] = name.into();
    for (i, certificate) in items_mut(&mut listener, "tls.certificates") {
        let field = format!("{field}.tls.certificates[{i}]");
        let mut store = |data: String| {
            job.add(registry::SECRET, &format!("{}-{name}", job.old.name), json!({"data": data})).name.clone()
        };
        let secret = match decode(&field, certificate)? {
            CertificateSource::Secret(secret) => secret,
            CertificateSource::Inline(data) => store(data),
            CertificateSource::InlineString(pem) => store(BASE64_STANDARD.encode(pem)),
            CertificateSource::File(path) => {
                return refuse(&field, format!("store {path} in a Secret, and refer to that"));
            }
        };
        *certificate = json!({"secret": secret});
    }
    Ok(listener)
}
