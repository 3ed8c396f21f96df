//! Selection of dataplanes and services by their labels and their state.

use model::Resource;
use model::kinds::dataplane::Dataplane;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_service::MeshService;
use model::labels::WORKLOAD;
use model::names::dns_1035_label;

/// The workload of a dataplane; `None` when it is not a valid service name (RFC 1035).
pub fn workload(dataplane: &Resource) -> Option<&str> {
    dataplane.label(WORKLOAD).filter(|name| dns_1035_label(name).is_empty())
}

/// Whether a service selects a dataplane. Dataplanes without inbounds are never selected.
pub fn selects(service: &MeshService, dataplane: &Resource) -> bool {
    let has_inbounds = dataplane.spec::<Dataplane>().is_some_and(|d| !d.inbounds().is_empty());
    let by_name = service.selector.dataplane_ref.as_ref().map(|r| r.name == *dataplane.key.name);
    let by_labels = || service.selector.dataplane_labels.as_ref().map(|s| s.matches(&dataplane.meta.labels));
    has_inbounds && by_name.or_else(by_labels).unwrap_or(false)
}

/// Whether a stored Dataplane is out of service for maintenance. Such a Dataplane is kept while its proxy is offline.
pub fn is_drained(dataplane: &Resource) -> bool {
    dataplane.spec::<Dataplane>().is_some_and(|spec| spec.drain().is_some())
}

/// Whether the proxy of an insight was connected, and no longer is.
pub(crate) fn has_left(insight: &Resource) -> bool {
    let insight = insight.spec::<DataplaneInsight>().filter(|insight| !insight.is_online());
    insight.and_then(|insight| insight.last_subscription()?.disconnect_time).is_some()
}

/// Whether a dataplane has a ready inbound for every port of the service.
pub fn serves_all_ports(service: &MeshService, dataplane: &Dataplane) -> bool {
    use model::kinds::dataplane::InboundState;
    service.ports.iter().all(|port| {
        let target = port.target_port.as_ref();
        target.is_some_and(|target| {
            let mut inbounds = dataplane.inbounds().iter();
            inbounds.any(|it| it.is_target_port(target) && it.state == InboundState::Ready && !it.lacks_role(target))
        })
    })
}
