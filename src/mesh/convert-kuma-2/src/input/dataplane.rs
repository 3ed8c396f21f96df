//! Turns the tags of a universal Dataplane into labels.

use model::Labels;
use model::labels::{DISPLAY_NAME, WORKLOAD};
use serde::Deserialize;
use serde_json::{Value, json};

use super::fields::{items, items_mut, put, take_as};
use super::source::OldResource;
use super::tags::{KnownProxy, PROTOCOL, SERVICE, one_label};
use crate::report::{Result, refuse};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Gateway {
    #[serde(rename = "type")]
    kind: Option<GatewayType>,
    tags: Labels,
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum GatewayType {
    Delegated,
    Builtin,
}

/// The proxy of a Dataplane, and its spec without the tags of inbounds and without `gateway`.
pub(crate) fn untag(old: &OldResource) -> Result<(KnownProxy, Value)> {
    let mut spec = old.spec.clone();
    let gateway: Option<Gateway> = take_as("", &mut spec, "networking.gateway")?;
    let is_gateway = gateway.as_ref().is_some_and(|it| !matches!(it.kind, Some(GatewayType::Builtin)));
    let mut shared = gateway.map(|gateway| gateway.tags);
    for (i, inbound) in items_mut(&mut spec, "networking.inbound") {
        let field = format!("networking.inbound[{i}]");
        let Some(mut tags) = take_as::<Option<Labels>>(&field, inbound, "tags")? else { continue };
        let protocol = tags.remove(PROTOCOL).unwrap_or("tcp".into()).to_lowercase();
        if inbound["protocol"].is_null() {
            put(inbound, "protocol", protocol);
        }
        if *shared.get_or_insert_with(|| tags.clone()) != tags {
            let why = "differ from those of another inbound, but a proxy now has one identity and one set of labels: \
                       run a proxy for each service, or give all inbounds the same tags";
            return refuse(&format!("{field}.tags"), why);
        }
    }
    if shared.as_ref().is_some_and(|tags| !tags.contains_key(SERVICE)) {
        return refuse("networking", format!("the tag {SERVICE} is missing"));
    }
    let mut old_labels = old.labels.clone();
    old_labels.extend(one_label(DISPLAY_NAME, old.display_name()));
    let mut labels = old_labels.clone();
    for (key, value) in shared.iter().flatten().filter(|(key, _)| *key != PROTOCOL) {
        let label = if key == SERVICE { WORKLOAD } else { key };
        if labels.insert(label.to_owned(), value.clone()).is_some_and(|other| other != *value) {
            return refuse("labels", format!("{label} differs from the tag {key}, which replaces it: make them equal"));
        }
    }
    let workload = labels.get(WORKLOAD).cloned().unwrap_or_default();
    if shared.is_some() {
        check_service_name("networking", &workload)?;
    }
    let tags = shared.unwrap_or_else(|| labels.clone().into_iter().chain(one_label(SERVICE, &workload)).collect());
    let section = |inbound: &Value| inbound["name"].as_str().map_or(inbound["port"].to_string(), str::to_owned);
    let mut inbounds: Vec<_> =
        items(&spec["networking"]["inbound"]).iter().map(|one| (section(one), tags.clone())).collect();
    if inbounds.is_empty() {
        inbounds.push((String::new(), tags));
    }
    let selector = one_label(WORKLOAD, &workload);
    Ok((KnownProxy { workload, selector, old_labels, labels, inbounds, is_gateway }, spec))
}

/// The ports of the MeshService that is generated for a spec from [`untag`].
pub(crate) fn service_ports(spec: &Value) -> Vec<Value> {
    let port = |inbound: &Value| {
        let protocol = inbound["protocol"].as_str().unwrap_or("tcp");
        json!({"port": inbound["port"], "targetPort": inbound["port"], "appProtocol": protocol})
    };
    items(&spec["networking"]["inbound"]).iter().map(port).collect()
}

/// Names are not corrected, because two services could then get one identity.
pub(crate) fn check_service_name(field: &str, name: &str) -> Result<()> {
    if model::names::dns_1035_label(name).is_empty() {
        return Ok(());
    }
    refuse(
        field,
        format!("the service name {name:?} must be a DNS label (a-z, 0-9, '-'): rename it in the whole input"),
    )
}
