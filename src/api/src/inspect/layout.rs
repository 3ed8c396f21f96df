//! `_layout`: the inbounds and outbounds of a proxy, and the names of their Envoy resources.

use std::collections::BTreeMap;

use model::kinds::conditions::ConditionStatus;
use model::kinds::dataplane::ListenerType;
use model::kinds::mesh_identity::MeshIdentityStatus;
use model::registry;
use serde_json::{Map, Value, json};

use super::dataplane_view::DataplaneView;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

/// `GET …/dataplanes/{name}/_layout`.
pub(crate) async fn layout(call: Call) -> Answer {
    let state = call.state().await?;
    call.may_access(registry::DATAPLANE)?;
    let title = "Failed to build MeshContext".to_owned();
    call.mesh(&state).map_err(|problem| Problem { title, ..problem })?;
    let view = DataplaneView::of(&call, &state, "Failed to retrieve Dataplane")?;
    let own_labels = Some(&view.resource().meta.labels).filter(|labels| !labels.is_empty());
    let mut body = Map::new();
    body.insert("kri".to_owned(), json!(view.kri().to_string()));
    body.insert("labels".to_owned(), json!(own_labels));
    body.insert("inbounds".to_owned(), inbounds(&view));
    body.insert("listeners".to_owned(), listeners(&view));
    body.insert("outbounds".to_owned(), outbounds(&view));
    if has_identity(&view)
        && let Some(id) = view.mesh.spiffe_id_of(&view.entry)
    {
        body.insert("spiffeId".to_owned(), json!(id));
    }
    Ok(json::response(&body))
}

/// Whether the MeshIdentity that selects the proxy is ready.
fn has_identity(view: &DataplaneView) -> bool {
    let status = view.mesh.identity_of(&view.entry).and_then(|identity| identity.status::<MeshIdentityStatus>());
    let ready = status.and_then(|status| status.condition("Ready"));
    ready.is_some_and(|ready| ready.status == ConditionStatus::True)
}

fn inbounds(view: &DataplaneView) -> Value {
    let shown = view.dataplane().inbounds().iter().map(|inbound| {
        let section = inbound.section_name();
        json!({
            "kri": view.kri().with_section(&section).to_string(),
            "port": inbound.port,
            "protocol": inbound.protocol,
            "proxyResourceName": xds::names::inbound(&section),
        })
    });
    shown.collect()
}

fn listeners(view: &DataplaneView) -> Value {
    let shown = view.dataplane().listeners().iter().filter_map(|listener| {
        let section = listener.section_name();
        let (kind, name) = match listener.kind {
            ListenerType::ZoneIngress => ("ZoneIngress", xds::names::zone_ingress(&section)),
            ListenerType::ZoneEgress => ("ZoneEgress", xds::names::zone_egress(&section)),
            ListenerType::Unspecified => return None,
        };
        Some(json!({
            "kri": view.kri().with_section(&section).to_string(),
            "port": listener.port,
            "proxyResourceName": name,
            "type": kind,
        }))
    });
    shown.collect()
}

/// The ports of all destinations that the proxy can call, by identifier.
fn outbounds(view: &DataplaneView) -> Value {
    let ports = view.mesh.reachable_ports(&view.entry).into_iter();
    let shown: BTreeMap<_, _> =
        ports.map(|(destination, port)| (destination.port_kri(port).to_string(), port)).collect();
    let shown = shown.into_iter().map(|(kri, port)| {
        json!({ "kri": kri, "port": port.number, "protocol": port.protocol.as_str(), "proxyResourceName": kri })
    });
    shown.collect()
}
