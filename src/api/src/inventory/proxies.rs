//! The proxies of a mesh with their health, and the details of one.

use std::time::Duration;

use answers::explain::{find_dataplane, host_port};
use answers::namespaced_name;
use model::kinds::dataplane::{Dataplane, ListenerType, Networking};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::labels::{NAMESPACE, WORKLOAD, ZONE};
use model::registry::{DATAPLANE, MESH_SERVICE};
use model::{Key, Kri, Labels, Resource};
use schemars::JsonSchema;
use serde::Serialize;
use store::State;

use super::page::StatusPage;
use super::proxy_health::{ProxyHealth, ProxyReports, StoredProxy};
use super::selection::{self, selector_of};
use crate::control_plane::UnappliedStatus;
use crate::explain::routes::problem_titled;
use crate::replicas::propagation::of_everybody;
use crate::replicas::propagation_query::Awaited;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::list::insight_of;
use crate::response::json;
use crate::status::routes::is_on_proxy;

/// A proxy and its health. Texts are empty if they are unknown.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ProxySummary {
    /// The name under which this control plane stores its Dataplane.
    name: String,
    /// `name[.namespace]` in its zone.
    display_name: String,
    namespace: String,
    zone: String,
    workload: String,
    address: String,
    /// False for a proxy that is known only by its fault, such as one that is locked out.
    has_dataplane: bool,
    status: ProxyHealth,
    /// The reason for the status, in words.
    message: String,
    kuma_dp_version: String,
    envoy_version: String,
    /// The replica of its last connection.
    replica: String,
    /// When that connection was opened, in RFC 3339.
    connect_time: Option<String>,
    /// When it was closed.
    disconnect_time: Option<String>,
    /// When its certificate expires.
    certificate_expiration_time: Option<String>,
    /// The identifier of the MeshIdentity that issued it.
    certificate_issuer: String,
}

/// One proxy.
#[derive(Serialize, JsonSchema)]
pub(super) struct ProxyDetails {
    #[serde(flatten)]
    summary: ProxySummary,
    labels: Labels,
    ports: Vec<ProxyPort>,
    /// The MeshServices that select it: their stored names, each with `name[.namespace]`.
    services: std::collections::BTreeMap<String, String>,
    /// What is not in effect on it.
    faults: Vec<UnappliedStatus>,
    warnings: Vec<UnappliedStatus>,
}

/// A port in a Dataplane.
#[derive(Serialize, JsonSchema)]
struct ProxyPort {
    /// Its purpose, in words.
    role: &'static str,
    /// `address:port`.
    address: String,
    /// Where it leads, in words.
    target: String,
}

#[derive(Clone, Copy)]
struct Proxy<'a> {
    stored: StoredProxy<'a>,
    dataplane: Option<&'a Resource>,
    insight: Option<&'a DataplaneInsight>,
}

pub(super) async fn list(call: Call) -> Answer {
    call.may_access(DATAPLANE)?;
    let (state, mesh) = (call.state().await?, call.param("mesh"));
    call.mesh(&state)?;
    let service = call.query.non_empty("service").map(|name| selection::find(&call, &state, name)).transpose()?;
    let total = of_everybody(&call.api, &Awaited::Newest, Duration::ZERO).await?;
    let reports = ProxyReports::new(&total, mesh);
    let mut all: Vec<_> = state.in_mesh(DATAPLANE, mesh).map(|it| Proxy::of(&state, it)).collect();
    let faults = reports.faults.values().filter(|it| state.get(&Key::new(DATAPLANE, mesh, &it.dataplane)).is_none());
    all.extend(faults.map(|fault| Proxy::without_dataplane(fault)));
    if let Some(name) = call.query.non_empty("name") {
        all.retain(|it| it.stored.name.contains(name));
    }
    if let Some(service) = service {
        let selectors: Vec<_> = selection::members(&state, service).into_iter().map(|it| selector_of(it)).collect();
        all.retain(|it| it.dataplane.is_some_and(|dataplane| selectors.iter().any(|selects| selects(dataplane))));
    }
    let rows = all.into_iter().map(|it| (reports.health(it.stored).0, it.stored.zone, it)).collect();
    Ok(json::response(&StatusPage::new(&call, rows, &total.unknown, |it: Proxy<'_>| it.summary(&reports))?))
}

pub(super) async fn one(call: Call) -> Answer {
    call.may_access(DATAPLANE)?;
    let (state, mesh, name) = (call.state().await?, call.param("mesh"), call.param("name"));
    call.mesh(&state)?;
    let total = of_everybody(&call.api, &Awaited::Newest, Duration::ZERO).await?;
    let reports = ProxyReports::new(&total, mesh);
    let all: Vec<_> = state.in_mesh(DATAPLANE, mesh).collect();
    let proxy = match reports.faults.get(name).filter(|_| state.get(&Key::new(DATAPLANE, mesh, name)).is_none()) {
        Some(fault) => Proxy::without_dataplane(fault),
        None => {
            let found = find_dataplane(&all, name, |_| true);
            Proxy::of(&state, found.map_err(|error| problem_titled("Could not find the proxy", error))?)
        }
    };
    let key = Key::new(DATAPLANE, mesh, proxy.stored.name);
    let [faults, warnings] = [&total.impact.unapplied, &total.impact.warnings].map(|items| {
        let in_zone = items.iter().filter(|item| item.zone.is_empty() || item.zone == proxy.stored.zone);
        in_zone.filter(|item| is_on_proxy(&state, &key, item)).cloned().collect()
    });
    let services = state.in_mesh(MESH_SERVICE, mesh).filter(|it| proxy.dataplane.is_some_and(selector_of(it)));
    Ok(json::response(&ProxyDetails {
        summary: proxy.summary(&reports),
        labels: proxy.dataplane.map(|it| it.meta.labels.clone()).unwrap_or_default(),
        ports: proxy.stored.spec.and_then(|spec| spec.networking.as_ref()).map(ports).unwrap_or_default(),
        services: services.map(|it| (it.key.name.to_string(), namespaced_name(&Kri::of(it)))).collect(),
        faults,
        warnings,
    }))
}

fn ports(networking: &Networking) -> Vec<ProxyPort> {
    let inbounds = networking.inbound.iter().map(|it| ProxyPort {
        role: "Inbound",
        address: host_port(networking.inbound_address(it), it.port),
        target: format!("The workload at {}", host_port(networking.workload_address(it), it.workload_port())),
    });
    let listeners = networking.listeners.iter().map(|it| {
        let (role, target) = match it.kind == ListenerType::ZoneIngress {
            true => ("Zone ingress", "The services of this zone"),
            false => ("Zone egress", "External services"),
        };
        ProxyPort { role, address: host_port(networking.listener_address(it), it.port), target: target.to_owned() }
    });
    let outbounds = networking.outbound.iter().map(|it| {
        let words = it.backend_ref.iter().flat_map(|to| [&to.kind, &to.name].into_iter().chain(to.labels.values()));
        let words: Vec<_> = words.map(String::as_str).filter(|word| !word.is_empty()).collect();
        ProxyPort { role: "Outbound", address: host_port(it.listen_address(), it.port), target: words.join(" ") }
    });
    inbounds.chain(listeners).chain(outbounds).collect()
}

impl<'a> Proxy<'a> {
    fn of(state: &'a State, dataplane: &'a Resource) -> Self {
        let insight = insight_of(state, dataplane).and_then(|it| it.spec::<DataplaneInsight>());
        let stored = StoredProxy {
            name: &dataplane.key.name,
            zone: dataplane.label(ZONE).unwrap_or_default(),
            spec: dataplane.spec::<Dataplane>(),
            is_connected: insight.is_some_and(DataplaneInsight::is_online),
        };
        Self { stored, dataplane: Some(dataplane), insight }
    }

    fn without_dataplane(fault: &'a UnappliedStatus) -> Self {
        let stored = StoredProxy { name: &fault.dataplane, zone: &fault.zone, ..StoredProxy::default() };
        Self { stored, dataplane: None, insight: None }
    }

    fn summary(self, reports: &ProxyReports<'_>) -> ProxySummary {
        let Self { stored, dataplane, insight } = self;
        let (status, message) = reports.health(stored);
        let label = |name: &str| dataplane.and_then(|it| it.label(name)).unwrap_or_default().to_owned();
        let stream = insight.and_then(DataplaneInsight::last_subscription);
        let (version, mtls) = (stream.and_then(|it| it.version.as_ref()), insight.and_then(|it| it.mtls.as_ref()));
        ProxySummary {
            name: stored.name.to_owned(),
            display_name: dataplane.map_or_else(|| stored.name.to_owned(), |it| namespaced_name(&Kri::of(it))),
            namespace: label(NAMESPACE),
            zone: stored.zone.to_owned(),
            workload: label(WORKLOAD),
            address: stored.spec.map(Dataplane::address).unwrap_or_default().to_owned(),
            has_dataplane: dataplane.is_some(),
            status,
            message,
            kuma_dp_version: version.and_then(|it| Some(it.kuma_dp.as_ref()?.version.clone())).unwrap_or_default(),
            envoy_version: version.and_then(|it| Some(it.envoy.as_ref()?.version.clone())).unwrap_or_default(),
            replica: stream.map(|it| it.control_plane_instance_id.clone()).unwrap_or_default(),
            connect_time: stream.and_then(|it| it.connect_time.as_ref()).map(ToString::to_string),
            disconnect_time: stream.and_then(|it| it.disconnect_time.as_ref()).map(ToString::to_string),
            certificate_expiration_time: mtls
                .and_then(|it| it.certificate_expiration_time.as_ref())
                .map(ToString::to_string),
            certificate_issuer: mtls.map(|it| it.issued_backend.clone()).unwrap_or_default(),
        }
    }
}
