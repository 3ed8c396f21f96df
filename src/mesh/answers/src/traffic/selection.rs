//! Finds the services that a question about traffic means.

use std::collections::BTreeSet;

use model::Kri;
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::view::{Destination, Details};

use crate::explain::{ExplainError, full_name, not_found, service_names};

/// Conditions that services must all meet. An empty one matches all.
#[derive(Debug, Default)]
pub struct TrafficFilter<'a> {
    /// A part of `name[.namespace]@zone`.
    pub name: &'a str,
    /// The Kubernetes namespace.
    pub namespace: &'a str,
    /// The zone.
    pub zone: &'a str,
    /// Identifiers.
    pub services: BTreeSet<&'a str>,
}

/// The services to measure, by identifiers, which are the same in all zones.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficSelection {
    pub(super) services: BTreeSet<String>,
    /// Whether to list their callers and their own calls.
    pub(super) has_edges: bool,
}

impl TrafficSelection {
    /// The totals of many services.
    pub fn matching(view: &MeshView, filter: &TrafficFilter<'_>) -> Self {
        let matches = |kri: &&Kri| {
            full_name(kri).contains(filter.name)
                && ["", &*kri.namespace].contains(&filter.namespace)
                && ["", &*kri.zone].contains(&filter.zone)
                && (filter.services.is_empty() || filter.services.contains(kri.to_string().as_str()))
        };
        Self {
            services: view.destinations().map(|it| &it.kri).filter(matches).map(Kri::to_string).collect(),
            has_edges: false,
        }
    }

    /// The details of all services with this name or identifier, and of the members of multizone services among them.
    ///
    /// # Errors
    /// If there is none. The message has the nearest name.
    pub fn named(view: &MeshView, name: &str) -> Result<Self, ExplainError> {
        let found = view
            .destinations()
            .filter(|it| it.kri.to_string() == name || service_names(it).iter().any(|own| own == name));
        let services: BTreeSet<_> =
            found.flat_map(|it| members(it).iter().chain([&it.kri])).map(Kri::to_string).collect();
        if services.is_empty() {
            return Err(not_found("service", name, view.destinations().flat_map(service_names)));
        }
        Ok(Self { services, has_edges: true })
    }

    /// Those that the view has.
    pub(super) fn services<'a>(&self, view: &'a MeshView) -> Vec<&'a Destination> {
        self.services.iter().filter_map(|kri| Some(&**view.destination(&Kri::parse(kri)?)?)).collect()
    }

    /// The destinations whose callers matter. A service is also called through the multizone services that select it.
    pub(super) fn called(&self, view: &MeshView) -> BTreeSet<Kri> {
        let has = |kri: &Kri| self.services.contains(&kri.to_string());
        let called = view.destinations().filter(|it| has(&it.kri) || (self.has_edges && members(it).iter().any(has)));
        called.map(|it| it.kri.clone()).collect()
    }
}

fn members(service: &Destination) -> &[Kri] {
    match &service.details {
        Details::MultiZone(members) => members,
        Details::Service { .. } | Details::External(_) => &[],
    }
}
