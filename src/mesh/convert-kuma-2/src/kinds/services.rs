//! ExternalService, MeshExternalService and MeshService.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use model::labels::{ZONE, is_reserved};
use model::{Labels, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::difference::ConversionDifference;
use crate::input::fields::{decode, get_mut, items, put, take, take_as};
use crate::input::inventory::Inventory;
use crate::input::selectors::{Configured, OldRef, ProxyTarget};
use crate::input::source::OldResource;
use crate::input::tags::{PROTOCOL, SERVICE, has_all, without_any_service};
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExternalService {
    networking: Networking,
    tags: Labels,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Networking {
    address: String,
    tls: Option<Tls>,
    #[serde(rename = "disableHostDNSEntry", default)]
    disable_host_dns_entry: bool,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Tls {
    enabled: bool,
    ca_cert: Value,
    client_cert: Value,
    client_key: Value,
    allow_renegotiation: Option<bool>,
    server_name: Option<String>,
    skip_hostname_verification: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum DataSource {
    Secret(String),
    File(String),
    Inline(String),
    InlineString(String),
}

const NEEDS: &str = "calls to it need mTLS, a zone egress, and a MeshTrafficPermission that selects the egress";

/// Converts the source of a certificate or key. Null, and a source that has a `type`, are kept.
pub(super) fn data_source(field: &str, source: &Value) -> Result<Value> {
    if source.is_null() || source.get("type").is_some() {
        return Ok(source.clone());
    }
    let text = match decode(field, source)? {
        DataSource::Secret(name) => {
            return Ok(json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": name}}));
        }
        DataSource::File(path) => return Ok(json!({"type": "File", "file": {"path": path}})),
        DataSource::InlineString(text) => text,
        DataSource::Inline(encoded) => {
            let text = BASE64_STANDARD.decode(encoded.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
            text.map_or_else(|| refuse(field, "expected PEM in base64"), Ok)?
        }
    };
    Ok(json!({"type": "InsecureInline", "insecureInline": {"value": text}}))
}

pub(crate) fn external_service(job: &mut ResourceJob<'_>) -> Result<()> {
    let ExternalService { networking, mut tags } = decode("", &job.old.spec)?;
    if let Some(permission) = restricting_permission(job.inventory, &tags) {
        job.acceptance.require(
            ConversionDifference::ExternalServiceAccess,
            "",
            format!("{permission} no longer decides who may call it"),
            "write a MeshExternalService, and a permission for the zone egress that matches its sni",
        )?;
    }
    let protocol = tags.remove(PROTOCOL).unwrap_or("tcp".into());
    let Some(name) = tags.remove(SERVICE) else { return refuse("tags", format!("{SERVICE} is missing")) };
    if let Some(key) = tags.keys().find(|key| is_reserved(key)) {
        let advice = if key == ZONE { ", and apply the result in that zone" } else { "" };
        return refuse("tags", format!("{key} cannot become a label: remove it{advice}"));
    }
    let Some((address, Some(port))) = model::names::split_host_port(&networking.address) else {
        return refuse("networking.address", "expected HOST:PORT");
    };
    let mut spec = json!({
        "match": {"type": "HostnameGenerator", "port": port, "protocol": protocol},
        "endpoints": [{"address": address, "port": port}],
    });
    if let Some(tls) = networking.tls {
        let verification = json!({
            "mode": if tls.skip_hostname_verification { "SkipSAN" } else { "Secured" },
            "serverName": tls.server_name,
            "caCert": data_source("networking.tls.caCert", &tls.ca_cert)?,
            "clientCert": data_source("networking.tls.clientCert", &tls.client_cert)?,
            "clientKey": data_source("networking.tls.clientKey", &tls.client_key)?,
        });
        spec["tls"] = json!({"enabled": tls.enabled, "allowRenegotiation": tls.allow_renegotiation, "verification": verification});
    }
    job.add(registry::MESH_EXTERNAL_SERVICE, &name, spec).labels.extend(tags);
    job.warn("", format!("is now at {name}.extsvc.mesh.local:{port}; {NEEDS}"));
    if !networking.disable_host_dns_entry {
        job.warn(
            "networking.address",
            "calls to the real host name no longer use this resource or its TLS: allow them with a MeshPassthrough",
        );
    }
    Ok(())
}

/// Only permissions for the whole mesh apply to a zone egress. Finds one that applied to an external service beside them.
fn restricting_permission<'a>(inventory: &Inventory<'a>, tags: &Labels) -> Option<&'a OldResource> {
    let is_selected = |wanted: Labels| {
        let wanted = without_any_service(&wanted);
        !wanted.is_empty() && has_all(tags, &wanted)
    };
    let newer = inventory.list_kind("MeshTrafficPermission");
    // For external services, a MeshTrafficPermission did not replace the TrafficPermissions.
    let by_tags = inventory.list_kind("TrafficPermission").iter().find(|old| {
        !newer.is_empty()
            || items(&old.spec["destinations"]).iter().any(|one| decode("", &one["match"]).is_ok_and(is_selected))
    });
    let selected_tags = |old: &OldResource| OldRef::read(old, "", &old.spec["targetRef"])?.selected_tags("");
    by_tags.or_else(|| newer.iter().find(|old| selected_tags(old).is_ok_and(is_selected))).copied()
}

pub(crate) fn mesh_external_service(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut spec = job.old.spec.clone();
    for path in ["tls.verification.caCert", "tls.verification.clientCert", "tls.verification.clientKey"] {
        if let Some(source) = get_mut(&mut spec, path) {
            *source = data_source(&format!("spec.{path}"), source)?;
        }
    }
    job.warn("", NEEDS);
    job.add_successor(registry::MESH_EXTERNAL_SERVICE, spec);
    Ok(())
}

pub(crate) fn mesh_service(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut spec = job.old.spec.clone();
    if let Some(tags) = take_as::<Option<Labels>>("spec", &mut spec, "selector.dataplaneTags")? {
        let field = "spec.selector.dataplaneTags";
        if tags.is_empty() || spec.get("selector").is_some() {
            return refuse(field, "must have a tag, and be the only selector");
        }
        let target = ProxyTarget::from_tags(job.inventory, field, &tags, Configured::WholeProxy)?;
        put(&mut spec, "selector.dataplaneLabels.matchLabels", json!(target.labels));
    }
    if items(&spec["identities"]).iter().any(|identity| identity["type"] == "ServiceTag") {
        take(&mut spec, "identities");
        job.warn("spec.identities", "removed: the control plane computes them");
    }
    job.add_successor(registry::MESH_SERVICE, spec);
    Ok(())
}
