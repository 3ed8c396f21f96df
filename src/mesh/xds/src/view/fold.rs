//! Applies a batch of changes to a view: returns the next view and the affected proxies.

mod gateways;
mod identities;
mod protocols;
mod servers;
pub(super) mod transition;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use model::kinds::config::{VIRTUAL_RANGES, record_text};
use model::kinds::dataplane::ListenerType;
use model::kinds::mesh_identity::SelectedProxies;
use model::kinds::mesh_service::{ServiceCapacity, ServiceEndpoints};
use model::kinds::mesh_suspension::MeshSuspension;
use model::transition::Transition;
use model::{Change, Key, Kind, Kri, Resource, registry};
use policy::{Policy, PolicyTargets};

use super::dataplanes::DataplaneEntry;
use super::destinations::{Destination, Details};
use super::endpoints::{DestinationEndpoints, EndpointResolver, ServiceInstances, secrets_of};
use super::identities::zone_egresses;
use super::policies::PolicyChanges;
use super::reduced::ReducedViews;
use super::scope::{Receivers, ScopeChanges};
use super::vips::{addressing, is_headless, with_confirmed_addresses};
use super::{MeshView, Touched, ViewSettings, affected};

pub(super) fn fold(before: &MeshView, changes: &[Change]) -> (MeshView, Touched) {
    if let Some(rebuilt) = with_reserved_ranges(before, changes) {
        return (rebuilt.fold(changes).0, Touched::All);
    }
    let mut fold = Fold::new(before);
    for change in changes.iter().filter(|change| MeshView::holds(&before.mesh, &change.key)) {
        fold.apply(&change.key, change.after.as_ref());
    }
    fold.finish()
}

/// The same view with the virtual ranges that the changes record; `None` if it has these already.
fn with_reserved_ranges(view: &MeshView, changes: &[Change]) -> Option<MeshView> {
    let is_record = |key: &Key| key.kind == registry::CONFIG && *key.name == *VIRTUAL_RANGES;
    let record = changes.iter().rfind(|change| is_record(&change.key))?.after.as_ref();
    let text = record.and_then(|record| record_text(record)).unwrap_or_default();
    let ranges = text.split_whitespace().filter_map(|range| range.parse().ok());
    let reserved_ranges: Vec<_> = ranges.filter(|range| !view.settings.virtual_ranges.contains(range)).collect();
    (reserved_ranges != view.settings.reserved_ranges).then(|| {
        let settings = Arc::new(ViewSettings { reserved_ranges, ..ViewSettings::clone(&view.settings) });
        MeshView::build(&view.mesh, view.resources.values().filter(|resource| !is_record(&resource.key)), &settings)
    })
}

/// The next view while it is built.
struct Fold<'a> {
    before: &'a MeshView,
    view: MeshView,
    touched: Touched,
    /// Destinations whose endpoints or identities may have changed.
    stale: BTreeSet<Key>,
    /// MeshGateways that changed, or whose Secrets did.
    stale_gateways: BTreeSet<Key>,
    /// The names of the Secrets that changed.
    secrets: BTreeSet<Arc<str>>,
    /// Destinations that changed for their callers.
    changed: BTreeSet<Kri>,
    /// Services, routes and the Mesh, if they changed for the policies that refer to them.
    targets: BTreeSet<Key>,
    /// They are applied together at the end, because each change copies the list of all policies of its kind.
    policies: BTreeMap<Kind, PolicyChanges>,
    /// Whether a destination changed, apart from endpoints.
    has_new_destinations: bool,
    /// Whether a MeshOpenTelemetryBackend has changed.
    has_new_collectors: bool,
    /// Whether the zone egresses may have changed.
    are_egresses_stale: bool,
    /// Whether the record of the transition has changed, or a resource that it is compared with.
    is_transition_stale: bool,
    for_scopes: ScopeChanges,
}

impl<'a> Fold<'a> {
    fn new(before: &'a MeshView) -> Self {
        Self {
            before,
            view: before.clone(),
            touched: Touched::None,
            stale: BTreeSet::new(),
            stale_gateways: BTreeSet::new(),
            secrets: BTreeSet::new(),
            changed: BTreeSet::new(),
            targets: BTreeSet::new(),
            policies: BTreeMap::new(),
            has_new_destinations: false,
            has_new_collectors: false,
            are_egresses_stale: false,
            is_transition_stale: false,
            for_scopes: ScopeChanges::default(),
        }
    }

    fn apply(&mut self, key: &Key, after: Option<&Arc<Resource>>) {
        let stored = match after {
            Some(after) => self.view.resources.insert(key.clone(), Arc::clone(after)),
            None => self.view.resources.remove(key),
        };
        self.view.invalid.remove(key);
        let is_transition = Transition::find_mesh(key, false).is_some();
        self.is_transition_stale |= is_transition
            || [registry::MESH_IDENTITY, registry::MESH_TLS, registry::MESH_SUSPENSION].contains(&key.kind);
        match key.kind {
            _ if is_transition => {}
            kind if kind == registry::DATAPLANE => self.dataplane(key, after),
            kind if kind.is_destination => {
                self.listed_endpoints(key, [stored.as_ref(), after]);
                self.destination(key, after);
                self.note_capacity(key, [stored.as_ref(), after]);
                self.refresh_protocols([stored.as_ref(), after]);
            }
            kind if kind.is_policy => self.policy(key, after, stored.as_ref()),
            kind if kind == registry::MESH_SUSPENSION => self.apply_suspension([stored.as_ref(), after]),
            kind if kind == registry::MESH_GATEWAY => self.stale_gateways.extend([key.clone()]),
            kind if kind == registry::MESH_IDENTITY => self.identity(key, after),
            kind if kind == registry::MESH_TRUST => self.trust(key, after),
            kind if kind == registry::MESH_ZONE_ADDRESS => self.zone_address(key, after, stored.as_ref()),
            kind if kind == registry::SECRET => self.secret(key),
            kind if kind == registry::MESH => self.mesh(after, stored.as_ref()),
            kind if kind == registry::CONFIG && *key.name == *VIRTUAL_RANGES => {}
            _ if SelectedProxies::find_mesh(key).is_some() => self.refresh_default_permission(),
            kind if kind == registry::CONFIG => {
                self.view.announcement = after.and_then(|stored| record_text(stored)).map(Into::into);
                self.touched = Touched::All;
            }
            kind if kind == registry::MESH_ROLLOUT => {}
            // An OpenTelemetry backend. Any policy may refer to it.
            _ => {
                self.has_new_collectors = true;
                self.touched = Touched::All;
            }
        }
    }

    fn dataplane(&mut self, key: &Key, after: Option<&Arc<Resource>>) {
        let known = after.and_then(|resource| self.view.dataplanes.get(&key.name)?.with_presence_of(resource));
        let keeps_scope = known.is_some();
        let entry = known.or_else(|| match DataplaneEntry::read(after?, &self.view.settings) {
            Ok(entry) => Some(self.keep_protocols(entry.with_gateway(&self.view))),
            Err(why) => {
                self.view.invalid.insert(key.clone(), why.to_string());
                None
            }
        });
        let entry = entry.map(Arc::new);
        let gone = self.view.dataplanes.set(&key.name, entry.as_ref());
        let is_same = match (&gone, &entry) {
            (Some(gone), Some(entry)) => gone.same(entry),
            (None, None) => true,
            _ => false,
        };
        // The status says who has registered it, and so which proxy may be served it.
        if !is_same || gone.as_ref().zip(entry.as_ref()).is_some_and(|(a, b)| a.resource.status != b.resource.status) {
            self.touched.add(&key.name);
        }
        if is_same {
            return;
        }
        if !keeps_scope {
            self.for_scopes.dataplanes.insert(Arc::clone(&key.name));
        }
        for entry in [&gone, &entry].into_iter().flatten() {
            self.stale.extend(self.view.destinations.candidates(&key.name, &entry.labels).cloned());
            self.stale.extend(self.view.destinations.with_plaintext_at(entry.spec.address()).cloned());
            self.are_egresses_stale |= entry.spec.is_zone_proxy();
            if entry.spec.has_listener(ListenerType::ZoneIngress) {
                self.view.dataplanes.touch_zone_proxies(ListenerType::ZoneIngress, &mut self.touched);
            }
        }
        self.view.dataplanes.touch_direct_access(&mut self.touched);
        let headless = self.view.destinations.list_for_dataplane(&key.name).filter(|service| is_headless(service));
        let headless: Vec<_> = headless.filter_map(|service| self.view.resources.get(&service.key)).cloned().collect();
        for service in &headless {
            self.destination(&service.key, Some(service));
        }
    }

    /// Notes a change of the endpoints that Kubernetes or the operator lists, given the old and the new version of a service.
    fn listed_endpoints(&mut self, key: &Key, versions: [Option<&Arc<Resource>>; 2]) {
        let machines = versions[1].and_then(|service| ServiceEndpoints::from_spec(service)).map(Arc::new);
        let former_machines = match &machines {
            Some(machines) => self.view.destinations.listed_machines.insert(key.clone(), Arc::clone(machines)),
            None => self.view.destinations.listed_machines.remove(key),
        };
        let [old, new] = versions.map(|service| ServiceEndpoints::from_service(service?));
        let old = old.or(former_machines.as_deref());
        let new = new.or(machines.as_deref());
        if old != new {
            self.view.destinations.relist_plaintext(key, [old, new]);
            let [old, new] = versions.map(|it| it.map(|it| ServiceEndpoints::dataplanes_of(it)).unwrap_or_default());
            self.view.destinations.relist(key, &old, &new);
            self.for_scopes.relisted.insert(key.clone());
            self.stale.insert(key.clone());
        }
    }

    /// The capacity of a service changes only the endpoints of its MeshMultiZoneServices.
    fn note_capacity(&mut self, key: &Key, versions: [Option<&Arc<Resource>>; 2]) {
        let [old, new] = versions.map(|service| ServiceCapacity::from_service(service?));
        if let Some(service) = self.view.destinations.get(key).filter(|_| old != new) {
            self.stale.extend(self.view.destinations.with_member(&service.kri).cloned());
        }
    }

    fn destination(&mut self, key: &Key, after: Option<&Arc<Resource>>) {
        let read = after.and_then(|resource| match Destination::read(resource) {
            Ok(destination) => Some(Arc::new(with_confirmed_addresses(&self.view, destination))),
            Err(why) => {
                self.view.invalid.insert(key.clone(), why.to_string());
                None
            }
        });
        self.referable(key, after);
        // Most changes are those of the number of dataplanes in a status.
        if self.view.destinations.get(key) == read.as_ref() {
            return;
        }
        let gone = self.view.destinations.remove(key);
        if let Some(destination) = &read {
            self.view.destinations.put(Arc::clone(destination));
        }
        if gone.as_deref().map(addressing) != read.as_deref().map(addressing) {
            self.view.vips = Arc::default();
        }
        self.for_scopes.destinations.insert(key.clone());
        self.has_new_destinations = true;
        self.stale.insert(key.clone());
        for destination in [gone, read].into_iter().flatten() {
            self.stale.extend(self.view.destinations.with_member(&destination.kri).cloned());
            self.changed.insert(destination.kri.clone());
        }
    }

    /// Notes a change of something that policies can refer to. Its state, identities and status do not matter.
    fn referable(&mut self, key: &Key, after: Option<&Arc<Resource>>) {
        if !after.is_some_and(|after| self.before.policies.destinations().has_equivalent(after)) {
            self.targets.insert(key.clone());
            self.has_new_destinations |= key.kind.is_destination;
        }
    }

    fn apply_targets(&mut self) {
        if self.targets.is_empty() {
            return;
        }
        let mut all = PolicyTargets::clone(self.view.policies.destinations());
        for key in &self.targets {
            match self.view.resource(key) {
                Some(resource) => all.put(resource),
                None => all.remove(key),
            }
        }
        let changed = [self.before, &self.view]
            .map(|view| PolicyTargets::new(self.targets.iter().filter_map(|key| view.resource(key))));
        self.view.policies = Arc::new(self.view.policies.with_destinations(all, &changed));
        changed.iter().for_each(|targets| affected::touch_non_callers(&self.view, targets, &mut self.touched));
    }

    fn policy(&mut self, key: &Key, after: Option<&Arc<Resource>>, stored: Option<&Arc<Resource>>) {
        if let (Some(after), Some(stored)) = (after, stored)
            && after.spec == stored.spec
            && after.meta.labels == stored.meta.labels
            && (key.kind != registry::MESH_REQUEST_AUTHENTICATION || after.status == stored.status)
        {
            return;
        }
        self.set_policy(key, after);
        if key.kind == registry::MESH_HTTP_ROUTE {
            self.referable(key, after);
        }
    }

    /// A suspended policy counts as deleted.
    fn set_policy(&mut self, key: &Key, policy: Option<&Arc<Resource>>) {
        let in_effect = policy.filter(|policy| self.view.find_suspension(policy).is_none());
        let in_effect = in_effect.map(|policy| self.view.selected_proxies.exclude_from(policy));
        self.policies.entry(key.kind).or_default().insert(key.clone(), in_effect);
    }

    /// Reads the policies again that the old or the new version of a MeshSuspension names.
    fn apply_suspension(&mut self, versions: [Option<&Arc<Resource>>; 2]) {
        for suspension in versions.into_iter().flatten().filter_map(|it| it.spec::<MeshSuspension>()) {
            let policies = Vec::from_iter(self.view.list_suspended(suspension).cloned());
            policies.iter().for_each(|policy| self.set_policy(&policy.key, Some(policy)));
        }
    }

    /// Returns the changed policies: the old and the new ones.
    fn apply_policies(&mut self) -> Vec<Arc<Policy>> {
        let mut changed = Vec::new();
        for (kind, changes) in std::mem::take(&mut self.policies) {
            let (policies, of_kind) = self.view.policies.with(kind, &changes);
            self.view.policies = Arc::new(policies);
            changed.extend(of_kind);
        }
        if !changed.is_empty() && self.before.are_kuma_tags_used() != self.view.are_kuma_tags_used() {
            self.touched = Touched::All;
        }
        let policies = &self.view.policies;
        if policies.should_evict() {
            self.view.policies = Arc::new(policies.without_rules());
        }
        changed
    }

    fn zone_address(&mut self, key: &Key, after: Option<&Arc<Resource>>, stored: Option<&Arc<Resource>>) {
        // They leave out endpoints with the address of an ingress.
        self.view.dataplanes.touch_zone_proxies(ListenerType::ZoneIngress, &mut self.touched);
        let zone_of = |resource: &Arc<Resource>| Arc::from(resource.label("kuma.io/zone").unwrap_or_default());
        if let Some(stored) = stored {
            let zone: Arc<str> = zone_of(stored);
            let mut addresses = self.view.zone_addresses.remove(&zone).unwrap_or_default();
            addresses.remove(&key.name);
            if !addresses.is_empty() {
                self.view.zone_addresses.insert(Arc::clone(&zone), addresses);
            }
            self.stale.extend(self.view.destinations.list_for_zone(&zone).cloned());
        }
        if let Some(after) = after {
            let zone: Arc<str> = zone_of(after);
            let addresses: &mut OrdMap<_, _> = self.view.zone_addresses.entry(Arc::clone(&zone)).or_default();
            addresses.insert(Arc::clone(&key.name), Arc::clone(after));
            self.stale.extend(self.view.destinations.list_for_zone(&zone).cloned());
        }
    }

    /// Secrets affect the gateways and zone egresses that use them, and the callers of these external services.
    fn secret(&mut self, key: &Key) {
        self.secrets.insert(Arc::clone(&key.name));
        let readers = self.view.gateways().filter(|gateway| gateway.reads_secret(&key.name));
        self.stale_gateways.extend(readers.map(|gateway| gateway.resource.key.clone()));
        for destination in self.view.destinations.list_kind(&self.view.mesh, registry::MESH_EXTERNAL_SERVICE) {
            let Details::External(spec) = &destination.details else { continue };
            if secrets_of(spec).any(|(name, _)| *name == *key.name) {
                self.stale.insert(destination.key.clone());
                self.view.dataplanes.touch_zone_proxies(ListenerType::ZoneEgress, &mut self.touched);
            }
        }
    }

    fn mesh(&mut self, after: Option<&Arc<Resource>>, stored: Option<&Arc<Resource>>) {
        let is_same = match (after, stored) {
            (Some(after), Some(stored)) => after.spec == stored.spec && after.meta.labels == stored.meta.labels,
            (None, None) => true,
            _ => false,
        };
        if is_same {
            return;
        }
        self.touched = Touched::All;
        self.targets.insert(Key::global(registry::MESH, &self.view.mesh));
    }

    fn finish(mut self) -> (MeshView, Touched) {
        self.refresh_gateways();
        self.refresh_routes_with_users();
        self.apply_targets();
        let has_new_tls = self.policies.contains_key(&registry::MESH_TLS);
        let policies = self.apply_policies();
        if has_new_tls {
            self.refresh_plaintext();
        }
        if self.is_transition_stale {
            self.refresh_transition();
        }
        if self.are_egresses_stale {
            let egresses = zone_egresses(&self.view);
            if egresses != *self.view.zone_egresses {
                self.view.zone_egresses = Arc::new(egresses);
                let external = self.view.destinations.list_kind(&self.view.mesh, registry::MESH_EXTERNAL_SERVICE);
                self.stale.extend(external.map(|destination| destination.key.clone()));
            }
        }
        self.refresh_endpoints();
        if self.has_new_destinations {
            self.view.versions.change_ports();
        }
        if !self.changed.is_empty() {
            self.view.versions.change_endpoints(self.changed.iter().cloned().collect());
        }
        self.view.reduced = ReducedViews::default();
        self.view.receivers = if self.has_new_collectors {
            Receivers::read_all(&self.view, &self.changed)
        } else {
            Receivers::update(&self.view, &policies, &self.changed)
        };
        self.touch_gateway_backends(&policies);
        self.touch_servers(&policies);
        self.for_scopes.apply(&policies, self.before, &mut self.view, &mut self.touched);
        for view in [self.before, &self.view] {
            affected::touch(view, &self.changed, &policies, &mut self.touched);
        }
        (self.view, self.touched)
    }

    /// Reads the services that have Pods without sidecars again, because MeshTLS decides whether these get calls.
    fn refresh_plaintext(&mut self) {
        let mixed = self
            .view
            .destinations()
            .filter(|it| ServiceInstances::new(&self.view, it).pods_without_sidecar().next().is_some());
        let mixed: Vec<_> = mixed.filter_map(|service| self.view.resources.get(&service.key)).cloned().collect();
        for service in &mixed {
            self.stale.insert(service.key.clone());
            self.destination(&service.key, Some(service));
        }
    }

    /// Determines the endpoints of changed destinations again. MeshMultiZoneServices come last, because
    /// they contain the endpoints of MeshServices.
    fn refresh_endpoints(&mut self) {
        let is_multi_zone = |key: &Key| key.kind == registry::MESH_MULTI_ZONE_SERVICE;
        let (mut multi_zone, services): (BTreeSet<Key>, BTreeSet<Key>) =
            std::mem::take(&mut self.stale).into_iter().partition(is_multi_zone);
        for key in &services {
            if self.resolve_endpoints(key) {
                let destination = self.view.destinations.get(key).or_else(|| self.before.destinations.get(key));
                if let Some(destination) = destination {
                    multi_zone.extend(self.view.destinations.with_member(&destination.kri).cloned());
                }
            }
        }
        multi_zone.iter().for_each(|key| {
            self.resolve_endpoints(key);
        });
    }

    /// Determines the endpoints of a destination again; returns whether anything changed.
    fn resolve_endpoints(&mut self, key: &Key) -> bool {
        let Some(destination) = self.view.destinations.get(key).cloned() else {
            return self.view.destination_endpoints.remove(key).is_some();
        };
        let resolved = EndpointResolver::new(&self.view, &destination).resolve();
        if self.view.destination_endpoints.get(key) == Some(&resolved) {
            return false;
        }
        let clients_see =
            |resolved: &DestinationEndpoints| resolved.ports.iter().map(|port| port.client_hash).collect::<Vec<_>>();
        self.has_new_destinations |=
            self.view.destination_endpoints.get(key).map(clients_see) != Some(clients_see(&resolved));
        let resolved = share(self.view.destination_endpoints.get(key), resolved);
        self.view.destination_endpoints.insert(key.clone(), resolved);
        self.changed.insert(destination.kri.clone());
        true
    }
}

/// Reuses the unchanged ports of the old endpoints.
fn share(old: Option<&DestinationEndpoints>, mut new: DestinationEndpoints) -> DestinationEndpoints {
    let Some(old) = old else { return new };
    for port in &mut new.ports {
        let section: &Kri = &port.port.kri;
        if let Some(same) = old.port(&section.section).filter(|same| **same == *port) {
            *port = Arc::clone(same);
        }
    }
    new
}
