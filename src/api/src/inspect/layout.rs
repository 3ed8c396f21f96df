//! `_layout`: the inbounds and outbounds of a proxy, and the names of their Envoy resources.

use std::collections::BTreeMap;

use model::Labels;
use model::kinds::conditions::ConditionStatus;
use model::kinds::dataplane::ListenerType;
use model::kinds::mesh_identity::MeshIdentityStatus;
use schemars::JsonSchema;
use serde::Serialize;

use super::dataplane_view::DataplaneView;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct DataplaneLayout<'a> {
    inbounds: Vec<LayoutPort>,
    kri: String,
    labels: Option<&'a Labels>,
    listeners: Vec<LayoutListener>,
    /// The ports of all services that the proxy can call.
    outbounds: Vec<LayoutPort>,
    /// Absent without a MeshIdentity that is ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    spiffe_id: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct LayoutPort {
    kri: String,
    port: u32,
    protocol: String,
    /// The name in Envoy's configuration and statistics.
    proxy_resource_name: String,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct LayoutListener {
    kri: String,
    port: u32,
    /// The name in Envoy's configuration and statistics.
    proxy_resource_name: String,
    /// `ZoneIngress` or `ZoneEgress`.
    r#type: &'static str,
}

/// `GET …/dataplanes/{name}/_layout`.
pub(crate) async fn layout(call: Call) -> Answer {
    let state = call.state().await?;
    let title = "Failed to build MeshContext".to_owned();
    call.mesh(&state).map_err(|problem| Problem { title, ..problem })?;
    let view = DataplaneView::find(&call, &state, "Failed to retrieve Dataplane")?;
    Ok(json::response(&DataplaneLayout {
        inbounds: inbounds(&view),
        kri: view.kri().to_string(),
        labels: Some(&view.resource().meta.labels).filter(|labels| !labels.is_empty()),
        listeners: listeners(&view),
        outbounds: outbounds(&view),
        spiffe_id: view.mesh.spiffe_id_of(&view.entry).filter(|_| has_identity(&view)),
    }))
}

/// Whether the MeshIdentity that selects the proxy is ready.
fn has_identity(view: &DataplaneView) -> bool {
    let status = view.mesh.identity_of(&view.entry).and_then(|identity| identity.status::<MeshIdentityStatus>());
    let ready = status.and_then(|status| status.condition("Ready"));
    ready.is_some_and(|ready| ready.status == ConditionStatus::True)
}

fn inbounds(view: &DataplaneView) -> Vec<LayoutPort> {
    let shown = view.dataplane().inbounds().iter().map(|inbound| {
        let section = inbound.section_name();
        LayoutPort {
            kri: view.kri().with_section(&section).to_string(),
            port: inbound.port,
            protocol: inbound.protocol.clone(),
            proxy_resource_name: xds::names::inbound(&section),
        }
    });
    shown.collect()
}

fn listeners(view: &DataplaneView) -> Vec<LayoutListener> {
    let shown = view.dataplane().listeners().iter().filter_map(|listener| {
        let section = listener.section_name();
        let (kind, name) = match listener.kind {
            ListenerType::ZoneIngress => ("ZoneIngress", xds::names::zone_ingress(&section)),
            ListenerType::ZoneEgress => ("ZoneEgress", xds::names::zone_egress(&section)),
            ListenerType::Unspecified => return None,
        };
        Some(LayoutListener {
            kri: view.kri().with_section(&section).to_string(),
            port: listener.port,
            proxy_resource_name: name,
            r#type: kind,
        })
    });
    shown.collect()
}

/// The ports of all destinations that the proxy can call, by identifier.
fn outbounds(view: &DataplaneView) -> Vec<LayoutPort> {
    let ports = view.mesh.reachable_ports(&view.entry).into_iter();
    let shown: BTreeMap<_, _> =
        ports.map(|(destination, port)| (destination.port_kri(port).to_string(), port)).collect();
    let shown = shown.into_iter().map(|(kri, port)| LayoutPort {
        kri: kri.clone(),
        port: port.number.into(),
        protocol: port.protocol.as_str().to_owned(),
        proxy_resource_name: kri,
    });
    shown.collect()
}
