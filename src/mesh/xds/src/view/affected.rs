//! Finds the proxies that changed destinations and policies affect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::dataplane::ListenerType;
use model::kinds::target_ref::TargetRef;
use model::labels::GATEWAY;
use model::registry::{MESH_DRAIN, MESH_EXTERNAL_SERVICE, MESH_PASSTHROUGH, MESH_PROXY_PATCH, MESH_SCOPE};
use model::{Key, Kind, Kri};
use policy::outbound::targets::targets_of;
use policy::selection::{Selection, select};
use policy::target_ref::service_kind;
use policy::{Policy, PolicyTargets, Shadow};

use super::{MeshView, Touched};
use crate::policies::{POLICIES, Part, Reads};

/// The callers of so many items of policies are searched. Beyond that, all proxies that a policy selects are affected.
const SEARCHES_MAX: usize = 256;

/// Marks the proxies that use one of these destinations or policies in a view. Call it for the views before and after a change.
pub(super) fn touch(view: &MeshView, destinations: &BTreeSet<Kri>, policies: &[Arc<Policy>], touched: &mut Touched) {
    let mut search = Search { view, searches: 0 };
    search.touch_users(destinations, touched);
    for policy in policies {
        search.touch_applying(policy, Search::touch_users, touched);
    }
}

/// Marks the proxies that read rules for these changed targets without calling them.
pub(super) fn touch_non_callers(view: &MeshView, changed: &PolicyTargets, touched: &mut Touched) {
    for policy in kinds_beyond_callers().filter_map(|kind| view.policies.for_kind(kind)).flat_map(|set| set.policies())
    {
        let mut targets = policy.spec.to.iter().filter_map(|item| targets_of(policy, &item.target_ref, changed));
        if targets.any(|found| !found.is_empty()) {
            view.dataplanes.touch_selected(policy, touched);
        }
    }
}

/// The kinds whose rules for a destination also edit parts that a proxy has without calling it, such as clusters of collectors.
fn kinds_beyond_callers() -> impl Iterator<Item = Kind> {
    let is_beyond =
        |(part, reads): &(Part, &[Reads])| *part != Part::Outbound && reads.contains(&Reads::DestinationRules);
    POLICIES.iter().filter(move |plugin| plugin.edits.iter().any(is_beyond)).map(|plugin| plugin.kind)
}

/// The services that an item of `to` refers to; `None` if it refers to the mesh or to routes.
fn list_services(view: &MeshView, policy: &Policy, target: &TargetRef) -> Option<impl Iterator<Item = Kri> + use<>> {
    service_kind(&target.kind)?;
    Some(targets_of(policy, target, view.policies.destinations())?.into_iter().map(|it| it.kri.clone()))
}

/// The calls that a change of a policy applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyReach {
    pub proxies: Touched,
    /// Whether it applies to the calls that they receive.
    pub inbound: bool,
    /// Whether it applies to all calls that they make.
    pub outbound: bool,
    /// Otherwise to those to these services, as traffic reports name them.
    pub services: BTreeSet<String>,
    /// Whether it can stop calls before a proxy sees them, by removing a name or a listener.
    pub may_stop_calls: bool,
}

impl PolicyReach {
    /// Compares a policy in two views. The parts that are the same in both do not count.
    pub fn compare(views: [&MeshView; 2], key: &Key) -> Self {
        let mut reach = Self::default();
        let versions = views.map(|view| view.policies.get(key).filter(|it| !it.shadow));
        reach.may_stop_calls = [MESH_PASSTHROUGH, MESH_PROXY_PATCH, MESH_SCOPE].contains(&key.kind);
        for (side, view) in views.into_iter().enumerate() {
            let Some(policy) = versions[side] else { continue };
            let spec = &policy.spec;
            let other = versions[1 - side].map(|it| &it.spec).filter(|other| other.target_ref == spec.target_ref);
            if other == Some(spec) {
                continue;
            }
            touch(view, &BTreeSet::new(), std::slice::from_ref(policy), &mut reach.proxies);
            reach.inbound |= !spec.rules.is_empty() && other.is_none_or(|other| other.rules != spec.rules);
            if key.kind == MESH_PASSTHROUGH {
                reach.services.insert(call_stats::PASSTHROUGH.to_owned());
            } else if spec.default.is_some() {
                (reach.inbound, reach.outbound) = (![MESH_SCOPE, MESH_DRAIN].contains(&key.kind), true);
            }
            // Items that have only moved change which of them wins.
            let is_reordered = other.is_some_and(|other| {
                other.to != spec.to && other.to.len() == spec.to.len() && spec.to.iter().all(|it| other.to.contains(it))
            });
            for item in spec.to.iter().filter(|item| is_reordered || other.is_none_or(|other| !other.to.contains(item)))
            {
                match list_services(view, policy, &item.target_ref) {
                    Some(found) => reach.services.extend(found.map(|kri| kri.with_section("").to_string())),
                    None => reach.outbound = true,
                }
            }
        }
        reach
    }
}

struct Search<'a> {
    view: &'a MeshView,
    searches: usize,
}

impl MeshView {
    /// The proxies that can have a cluster for one of these destinations.
    pub fn users_of(&self, destinations: &BTreeSet<Kri>) -> Touched {
        let mut users = Touched::default();
        Search { view: self, searches: 0 }.touch_users(destinations, &mut users);
        users
    }

    /// The destinations that these policies apply to; `None` if they may apply to more.
    pub fn find_policy_destinations(&self, keys: &[&Key]) -> Option<BTreeSet<Kri>> {
        let mut search = Search { view: self, searches: 0 };
        let mut found = BTreeSet::new();
        for policy in keys.iter().filter_map(|key| self.policies.get(key)) {
            found.extend(search.destinations_of(policy)?);
        }
        Some(found)
    }

    /// The ports whose outbounds these resources can change; `None` if they can change anything else of a sidecar.
    pub fn find_policy_ports(&self, keys: &[&Key]) -> Option<BTreeSet<Kri>> {
        let destinations = self.find_policy_destinations(keys).filter(|_| keys.iter().all(|it| it.kind.is_policy))?;
        self.find_ports_leading_to(&destinations).filter(|_| self.receivers.list_senders(&destinations).is_empty())
    }

    /// The proxies whose calls would suffer if they kept the `previous` view for some seconds. Only Dataplanes may differ.
    pub fn find_urgent_callers(&self, previous: &Self) -> Touched {
        let has_same_ports =
            self.ports_version() == previous.ports_version() && Arc::ptr_eq(&self.vips, &previous.vips);
        let Some(changed) = self.endpoints_changed_since(previous.endpoints_version()).filter(|_| has_same_ports)
        else {
            return Touched::All;
        };
        let urgent = changed.flat_map(|kri| self.destinations.all_by_kri(kri)).filter(|destination| {
            let [old, new] =
                [previous, self].map(|view| view.endpoints_of(&destination.key).into_iter().flat_map(|it| &it.ports));
            !old.zip(new).all(|(old, new)| old.local.is_close_to(&new.local))
        });
        self.users_of(&urgent.map(|destination| destination.kri.clone()).collect())
    }

    /// The largest number of local endpoints of a port among the services whose endpoints differ from the `previous` view.
    pub fn count_changed_endpoints(&self, previous: &Self) -> usize {
        let changed = self.endpoints_changed_since(previous.endpoints_version()).into_iter().flatten();
        let services = changed.flat_map(|kri| self.destinations.all_by_kri(kri));
        let ports = services.filter_map(|it| self.endpoints_of(&it.key)).flat_map(|it| &it.ports);
        ports.map(|port| port.local.endpoints.len()).max().unwrap_or(0)
    }

    /// The destinations whose calls may end at one of these dataplanes.
    pub fn find_served(&self, dataplanes: &Touched) -> BTreeSet<Kri> {
        if *dataplanes == Touched::All || self.zone_proxies().any(|entry| dataplanes.contains(entry.name())) {
            return self.destinations().map(|it| it.kri.clone()).collect();
        }
        let all = &self.destinations;
        let entries = self.list_touched(dataplanes);
        let services =
            entries.iter().flat_map(|it| all.candidates(it.name(), &it.labels)).filter_map(|key| all.get(key));
        let with_parents = services.flat_map(|it| all.with_member(&it.kri).filter_map(|key| all.get(key)).chain([it]));
        with_parents.map(|it| it.kri.clone()).collect()
    }

    /// The ports at which sidecars may call these destinations, directly or through a route; `None` for all ports.
    pub fn find_ports_leading_to(&self, destinations: &BTreeSet<Kri>) -> Option<BTreeSet<Kri>> {
        let mut called = destinations.clone();
        let routes =
            self.list_destinations(destinations).into_iter().flat_map(|it| self.policies.routes_to(&it.labels));
        for route in routes.filter(|route| route.spec.target_ref.label(GATEWAY).is_none()) {
            for item in &route.spec.to {
                let targets = targets_of(route, &item.target_ref, self.policies.destinations())?;
                called.extend(targets.iter().map(|target| target.kri.clone()));
            }
        }
        let services = self.list_destinations(&called).into_iter();
        Some(services.flat_map(|it| it.ports.iter().map(|port| it.port_kri(port))).collect())
    }

    /// Whether a dataplane reaches the same destinations in another view with the same [`Self::ports_version`].
    pub fn has_same_scope(&self, other: &Self, dataplane: &str) -> bool {
        let [own, others] = [self, other].map(|view| {
            let entry = view.dataplane(dataplane).filter(|entry| view.is_scoped(entry, Shadow::Excluded))?;
            Some(view.scoped_outbounds(entry, Shadow::Excluded).hash)
        });
        own == others
    }
}

impl Search<'_> {
    /// Marks the proxies that have a cluster for one of these destinations, also as the backend of a route or for telemetry.
    fn touch_users(&mut self, destinations: &BTreeSet<Kri>, touched: &mut Touched) {
        self.touch_callers(destinations, touched);
        let view = self.view;
        let backends = destinations.iter().flat_map(|kri| view.destinations.all_by_kri(kri));
        let routes = backends.flat_map(|backend| view.policies.routes_to(&backend.labels));
        for route in routes.map(|route| (&route.resource.key, route)).collect::<BTreeMap<_, _>>().into_values() {
            self.touch_applying(route, Self::touch_callers, touched);
        }
        for sender in view.receivers.list_senders(destinations).into_iter().filter_map(|key| view.policies.get(key)) {
            view.dataplanes.touch_selected(sender, touched);
        }
    }

    /// Marks the proxies that have a listener or a filter chain for one of these destinations.
    fn touch_callers(&mut self, destinations: &BTreeSet<Kri>, touched: &mut Touched) {
        self.view.touch_callers(destinations, touched);
        for (listener, is_external) in [(ListenerType::ZoneEgress, true), (ListenerType::ZoneIngress, false)] {
            if destinations.iter().any(|kri| (kri.kind == MESH_EXTERNAL_SERVICE) == is_external) {
                self.view.dataplanes.touch_zone_proxies(listener, touched);
            }
        }
    }

    /// Marks the proxies that a policy selects. If it is only for some destinations, they must be among those that `find` marks.
    fn touch_applying(
        &mut self,
        policy: &Policy,
        find: fn(&mut Self, &BTreeSet<Kri>, &mut Touched),
        touched: &mut Touched,
    ) {
        if *touched == Touched::All {
            return;
        }
        let mut found = Touched::None;
        match self.destinations_of(policy) {
            Some(destinations) => find(self, &destinations, &mut found),
            None => found = Touched::All,
        }
        let dataplanes = &self.view.dataplanes;
        match found {
            Touched::None => {}
            Touched::All => dataplanes.touch_selected(policy, touched),
            Touched::Some(names) => {
                for name in &names {
                    if !touched.contains(name)
                        && dataplanes.get(name).is_some_and(|entry| select(policy, &entry.subject) != Selection::None)
                    {
                        touched.add(name);
                    }
                }
            }
        }
    }

    /// The destinations that a policy applies to; `None` if it may apply to more.
    fn destinations_of(&mut self, policy: &Policy) -> Option<BTreeSet<Kri>> {
        let spec = &policy.spec;
        self.searches += spec.to.len();
        if self.searches > SEARCHES_MAX || !spec.rules.is_empty() || spec.default.is_some() || policy.shadow {
            return None;
        }
        if kinds_beyond_callers().any(|kind| kind == policy.resource.key.kind) {
            return None;
        }
        let mut found = BTreeSet::new();
        for item in &spec.to {
            found.extend(list_services(self.view, policy, &item.target_ref)?);
        }
        Some(found)
    }
}
