//! The ports of the workloads in a view, as the history of callers identifies them.

use std::collections::{BTreeMap, BTreeSet};

use api_types::SeenCall;
use call_stats::{CallerHistory, OTHER_PORTS, PortSection, UnixSeconds, WorkloadPort, has_identity};
use model::kinds::dataplane::ProxyRole;
use model::kinds::mesh_service::MeshServiceSelector;
use model::labels::DISPLAY_NAME;
use model::registry::MESH_EXTERNAL_SERVICE;
use model::{Kri, Timestamp, sni};
use policy::permissions::PortRole;
use xds::generators::transparent_proxy::NO_SERVICE_PORT;
use xds::view::name_workload;
use xds::{MeshView, Touched};

use crate::namespaced_name;
use crate::permissions::{CallerIdentity, Grant, InboundAccess};

/// The instances of a [`WorkloadPort`].
#[derive(Default)]
pub(super) struct PortInstances<'a> {
    pub(super) dataplanes: Vec<&'a str>,
    /// The ports of the services that lead here, each with its SNI.
    pub(super) services: BTreeMap<Kri, Option<String>>,
    /// One of each class.
    pub(super) access: Vec<(InboundAccess, Vec<Grant>)>,
}

/// How much of a port the permissions open to a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    Nothing,
    SomeRequests,
    Whole,
}

impl PortInstances<'_> {
    /// The caller with each SNI that it may have sent.
    pub(super) fn list_identities<'a>(&'a self, caller: &'a str) -> impl Iterator<Item = CallerIdentity<'a>> {
        let names = self.services.values().map(Option::as_deref).chain(self.services.is_empty().then_some(None));
        names.map(move |server_name| CallerIdentity { spiffe_id: has_identity(caller).then_some(caller), server_name })
    }

    /// The reach at each class of instances with mTLS, if only these grants existed.
    pub(super) fn list_reach(&self, caller: &str, exists: impl Fn(&Grant) -> bool) -> Vec<Reach> {
        let find = |(access, grants): &(InboundAccess, Vec<Grant>), caller: CallerIdentity<'_>| {
            let matching = grants.iter().filter(|it| exists(it) && caller.matches(&it.callers) == Some(true));
            let granted = matching.map(|it| if it.is_conditional { Reach::SomeRequests } else { Reach::Whole }).max();
            let granted = if caller.spiffe_id.is_some() { granted } else { Some(Reach::Whole) };
            granted.filter(|_| access.allows(caller)).unwrap_or(Reach::Nothing)
        };
        let with_mtls = self.access.iter().filter(|(access, _)| access.class().0);
        with_mtls.filter_map(|class| self.list_identities(caller).map(|caller| find(class, caller)).max()).collect()
    }
}

/// These proxies, and all that share a port with one of them in either view.
pub(super) fn add_other_instances(views: [&MeshView; 2], proxies: &Touched) -> Touched {
    if *proxies == Touched::All
        || views.into_iter().flat_map(MeshView::zone_proxies).any(|it| proxies.contains(it.name()))
    {
        return Touched::All;
    }
    let entries = views.into_iter().flat_map(|view| view.list_touched(proxies));
    let mut names = BTreeSet::new();
    for labels in BTreeSet::from_iter(entries.map(|entry| entry.identify_port(PortSection::OtherPorts).labels)) {
        let mut selector = MeshServiceSelector::default();
        selector.dataplane_labels.get_or_insert_default().match_labels = Some(labels.into_iter().collect());
        names.extend(
            views.into_iter().flat_map(|view| view.selected_dataplanes(&selector)).map(|it| it.name()).cloned(),
        );
    }
    Touched::Some(names)
}

pub(super) fn index_ports<'a>(view: &'a MeshView, proxies: &Touched) -> BTreeMap<WorkloadPort, PortInstances<'a>> {
    let external = view.destinations().filter(|it| it.key.kind == MESH_EXTERNAL_SERVICE);
    let external: Vec<_> = external.flat_map(|it| it.ports.iter().map(|port| it.port_kri(port))).collect();
    let mut ports = BTreeMap::<_, PortInstances<'_>>::new();
    for entry in view.list_touched(proxies).into_iter().filter(|it| !matches!(it.role(), ProxyRole::Gateway(_))) {
        let mut add = |section, access: &InboundAccess, services: Vec<Kri>| {
            let port = ports.entry(entry.identify_port(section)).or_default();
            port.dataplanes.push(entry.name());
            for kri in services {
                port.services.entry(kri).or_insert_with_key(|kri| sni::server_name(kri).ok());
            }
            if port.access.iter().all(|(known, _)| known.class() != access.class()) {
                port.access.push((access.clone(), access.list_grants()));
            }
        };
        let all = InboundAccess::all(view, entry);
        let served = view.list_served_ports(entry);
        for (key, section) in entry.subject.inbounds().filter(|(key, _)| key.port != u32::from(NO_SERVICE_PORT)) {
            let Some(access) = all.get(key) else { continue };
            if entry.find_port_role(key) == PortRole::ZoneEgress {
                for kri in &external {
                    let access = access.clone().for_service(view.destination(kri).map(|it| &it.details));
                    add(PortSection::External(kri.to_string()), &access, vec![kri.clone()]);
                }
            } else {
                let services = served.iter().filter(|it| it.2 == key.port).map(|(it, port, _)| it.port_kri(port));
                add(PortSection::Inbound(section.to_owned()), access, services.collect());
            }
        }
        if let Some(access) = all.into_values().next().filter(|_| view.is_pod(entry)) {
            add(PortSection::OtherPorts, &access.for_other_ports(), Vec::new());
        }
    }
    ports
}

/// Moves the callers that a proxy has only claimed to the port of its workload, if `accepts` that port and the ID of the proxy.
pub(super) fn accept_claims(history: &mut CallerHistory, accepts: impl Fn(&WorkloadPort, &str) -> bool) {
    let claims = history.ports.extract_if(.., |port, _| port.claimed_by.as_ref().is_some_and(|id| accepts(port, id)));
    for (port, callers) in Vec::from_iter(claims) {
        let ports = [(WorkloadPort { claimed_by: None, ..port }, callers)].into();
        history.merge(CallerHistory { ports, lost_until: None });
    }
}

/// See [`SeenCall::server`].
pub(super) fn name_port(WorkloadPort { labels, section, .. }: &WorkloadPort, zone: Option<&str>) -> String {
    let section = match section {
        PortSection::Inbound(section) => section,
        PortSection::OtherPorts => OTHER_PORTS,
        PortSection::External(id) => {
            let name =
                Kri::parse(id).map_or(id.clone(), |kri| format!("{}@external:{}", namespaced_name(&kri), kri.section));
            return name + &zone.map(|zone| format!(" via {zone}")).unwrap_or_default();
        }
    };
    let workload =
        name_workload(&labels.clone().into_iter().collect(), labels.get(DISPLAY_NAME).map_or("", String::as_str));
    format!("{workload}{}:{section}", zone.map(|zone| format!("@{zone}")).unwrap_or_default())
}

pub(super) fn describe_call(port: &WorkloadPort, zone: Option<&str>, caller: &str, time: UnixSeconds) -> SeenCall {
    SeenCall {
        caller: caller.to_owned(),
        server: name_port(port, zone),
        last_call: to_timestamp(time),
        edges: Vec::new(),
    }
}

pub(super) fn to_timestamp(time: UnixSeconds) -> Timestamp {
    Timestamp::from_second(time.into()).unwrap_or_default()
}
