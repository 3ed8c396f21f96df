//! The proxies of a mesh with their health, and the details of one.

use std::sync::Arc;

use analysis::explain::{find_dataplane, host_port};
use analysis::namespaced_name;
use api_types::{ProxyDetails, ProxyHealth, ProxyPort, ProxySummary, StatusPage, UnappliedStatus};
use diagnostics::{ProxyReports, StoredProxy};
use model::kinds::dataplane::{Dataplane, ListenerType, Networking, ProxyRole};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_gateway::MeshGateway;
use model::kri::display_name;
use model::labels::{NAMESPACE, WORKLOAD, ZONE};
use model::registry::{DATAPLANE, MESH_GATEWAY, MESH_SERVICE};
use model::{Key, Kri, Resource};
use status::{LiveInsights, StatusFilter, is_on_proxy};
use store::State;
use xds::view::find_gateway;

use super::call_problems;
use super::page::status_page;
use super::selection::{self, selector_of};
use crate::explain::problem_titled;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::list::insight_of;
use crate::response::json;

#[derive(Clone, Copy)]
struct Proxy<'a> {
    stored: StoredProxy<'a>,
    dataplane: Option<&'a Resource>,
    insight: Option<&'a Arc<Resource>>,
}

pub(super) async fn list(call: Call) -> Answer {
    let state = call.state().await?;
    let mesh = call.param("mesh");
    call.mesh(&state)?;
    let service = call.query.non_empty("service").map(|name| selection::find(&call, &state, name)).transpose()?;
    let mut dataplanes: Vec<&Resource> = state.in_mesh(DATAPLANE, mesh).map(AsRef::as_ref).collect();
    if let Some(service) = service {
        let selectors: Vec<_> = selection::members(&state, service).into_iter().map(|it| selector_of(it)).collect();
        dataplanes.retain(|dataplane| selectors.iter().any(|selects| selects(dataplane)));
    }
    let filter = service.map(|_| StatusFilter::new(mesh, dataplanes.iter().copied()));
    let (total, problems) =
        futures::join!(call.api.status.propagation.collect_propagation_for(filter), call_problems::list(&call, &state));
    let total = total?;
    let reports = ProxyReports::new(&total, mesh).with_call_problems(&problems);
    let mut all: Vec<_> = dataplanes.into_iter().map(|it| Proxy::new(&state, it)).collect();
    let faults = reports.faults.values().filter(|it| state.get(&Key::new(DATAPLANE, mesh, &it.dataplane)).is_none());
    all.extend(faults.filter(|_| service.is_none()).map(|fault| Proxy::without_dataplane(fault)));
    if let Some(name) = call.query.non_empty("name") {
        all.retain(|it| it.stored.name.contains(name));
    }
    let rows = all.into_iter().map(|it| (reports.health(it.stored).0, it.stored.zone, it)).collect();
    let StatusPage { total: count, next, items, counts, zones, unknown } =
        status_page(&call, rows, &total.unknown, |it| it)?;
    let items = summarize(&call, &items, &reports).await;
    Ok(json::response(&StatusPage { total: count, next, items, counts, zones, unknown }))
}

/// Describes proxies with the current state of their connections.
async fn summarize(call: &Call, proxies: &[Proxy<'_>], reports: &ProxyReports<'_>) -> Vec<ProxySummary> {
    let insights = Vec::from_iter(proxies.iter().filter_map(|it| it.insight));
    let live = call.api.status.streams.collect_live_insights(&insights).await;
    proxies.iter().map(|proxy| proxy.summary(reports, &live)).collect()
}

pub(super) async fn one(call: Call) -> Answer {
    let state = call.state().await?;
    let mesh = call.param("mesh");
    let name = call.param("name");
    call.mesh(&state)?;
    let stored = state.get(&Key::new(DATAPLANE, mesh, name));
    let found =
        stored.map_or_else(|| find_dataplane(&Vec::from_iter(state.in_mesh(DATAPLANE, mesh)), name, |_| true), Ok);
    let filter = StatusFilter::new(mesh, found.iter().map(|it| it.as_ref())).with_proxy(name);
    let (total, problems) = futures::join!(
        call.api.status.propagation.collect_propagation_for(Some(filter)),
        call_problems::list(&call, &state)
    );
    let total = total?;
    let reports = ProxyReports::new(&total, mesh).with_call_problems(&problems);
    let proxy = match reports.faults.get(name).filter(|_| stored.is_none()) {
        Some(fault) => Proxy::without_dataplane(fault),
        None => Proxy::new(&state, found.map_err(|error| problem_titled("Could not find the proxy", error))?),
    };
    let key = Key::new(DATAPLANE, mesh, proxy.stored.name);
    let [faults, warnings] = [&total.impact.unapplied, &total.impact.warnings].map(|items| {
        let in_zone = items.iter().filter(|item| item.zone.is_empty() || item.zone == proxy.stored.zone);
        in_zone.filter(|item| is_on_proxy(&state, &key, item)).cloned().collect()
    });
    let services = state.in_mesh(MESH_SERVICE, mesh).filter(|it| proxy.dataplane.is_some_and(selector_of(it)));
    let mut ports = proxy.stored.spec.and_then(|spec| spec.networking.as_ref()).map(ports).unwrap_or_default();
    ports.extend(proxy.dataplane.and_then(|it| list_gateway_ports(&state, it)).unwrap_or_default());
    let live = call.api.status.streams.collect_live_insights(proxy.insight.as_slice()).await;
    Ok(json::response(&ProxyDetails {
        summary: proxy.summary(&reports, &live),
        labels: proxy.dataplane.map(|it| it.meta.labels.clone()).unwrap_or_default(),
        ports,
        drain: proxy.stored.spec.and_then(Dataplane::drain).cloned(),
        services: services.map(|it| (it.key.name.to_string(), namespaced_name(&Kri::from_resource(it)))).collect(),
        faults,
        warnings,
    }))
}

fn list_gateway_ports(state: &State, dataplane: &Resource) -> Option<Vec<ProxyPort>> {
    let gateway =
        find_gateway(dataplane.spec()?, &dataplane.meta.labels, state.in_mesh(MESH_GATEWAY, &dataplane.key.mesh))?;
    let ports = gateway.spec::<MeshGateway>()?.conf.listeners.iter().map(|it| ProxyPort {
        role: format!("{} listener", it.protocol),
        address: host_port(it.hostname(), it.port),
        target: format!("The routes of the MeshGateway {}", display_name(gateway)),
    });
    Some(ports.collect())
}

fn ports(networking: &Networking) -> Vec<ProxyPort> {
    let inbounds = networking.inbound.iter().map(|it| ProxyPort {
        role: "Inbound".to_owned(),
        address: host_port(networking.inbound_address(it), it.port),
        target: format!("The workload at {}", host_port(networking.workload_address(it), it.workload_port())),
    });
    let listeners = networking.listeners.iter().map(|it| {
        let (role, target) = match it.kind == ListenerType::ZoneIngress {
            true => ("Zone ingress", "The services of this zone"),
            false => ("Zone egress", "External services"),
        };
        ProxyPort {
            role: role.to_owned(),
            address: host_port(networking.listener_address(it), it.port),
            target: target.to_owned(),
        }
    });
    let outbounds = networking.outbound.iter().map(|it| {
        let words = it.backend_ref.iter().flat_map(|to| [&to.kind, &to.name].into_iter().chain(to.labels.values()));
        let words: Vec<_> = words.map(String::as_str).filter(|word| !word.is_empty()).collect();
        ProxyPort {
            role: "Outbound".to_owned(),
            address: host_port(it.listen_address(), it.port),
            target: words.join(" "),
        }
    });
    inbounds.chain(listeners).chain(outbounds).collect()
}

impl<'a> Proxy<'a> {
    fn new(state: &'a State, dataplane: &'a Resource) -> Self {
        let insight = insight_of(state, dataplane);
        let stored = StoredProxy {
            name: &dataplane.key.name,
            zone: dataplane.label(ZONE).unwrap_or_default(),
            spec: dataplane.spec::<Dataplane>(),
            is_connected: state.is_proxy_online(&dataplane.key),
        };
        Self { stored, dataplane: Some(dataplane), insight }
    }

    fn without_dataplane(fault: &'a UnappliedStatus) -> Self {
        let stored = StoredProxy { name: &fault.dataplane, zone: &fault.zone, ..StoredProxy::default() };
        Self { stored, dataplane: None, insight: None }
    }

    fn summary(self, reports: &ProxyReports<'_>, live: &LiveInsights) -> ProxySummary {
        let Self { stored, dataplane, insight } = self;
        let insight = insight.and_then(|it| live.complete(it).spec::<DataplaneInsight>());
        let (status, message) = reports.health(stored);
        let outdated = insight.filter(|_| status == ProxyHealth::Online).and_then(diagnostics::describe_outdated);
        let message = outdated.unwrap_or(message);
        let label = |name: &str| dataplane.and_then(|it| it.label(name)).unwrap_or_default().to_owned();
        let stream = insight.and_then(DataplaneInsight::last_subscription);
        let version = stream.and_then(|it| it.version.as_ref());
        let mtls = insight.and_then(|it| it.mtls.as_ref());
        let role = match stored.spec.zip(dataplane).map(|(spec, it)| spec.role(&it.meta.labels)) {
            Some(ProxyRole::Sidecar) => "Sidecar",
            Some(ProxyRole::ZoneProxy) => "Zone proxy",
            Some(ProxyRole::Gateway(_)) => "Gateway",
            None => "",
        };
        ProxySummary {
            name: stored.name.to_owned(),
            display_name: dataplane
                .map_or_else(|| stored.name.to_owned(), |it| namespaced_name(&Kri::from_resource(it))),
            namespace: label(NAMESPACE),
            zone: stored.zone.to_owned(),
            workload: label(WORKLOAD),
            role: role.to_owned(),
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
