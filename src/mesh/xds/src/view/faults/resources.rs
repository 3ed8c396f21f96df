//! All checks of a view, and those of Dataplanes and MeshIdentities.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use model::FaultReason::{
    IdentityNotReady, InvalidResource, NoMatch, NotGenerated, UnresolvedReference, WaitingForTrust,
};
use model::kinds::conditions::ConditionStatus;
use model::kinds::mesh_identity::{MeshIdentityStatus, ROTATION_FAILED, WAITING_FOR_TRUST};
use model::labels::{NAMESPACE, WORKLOAD};
use model::{Change, Fault, Key, Resource, input, names, registry, shortened};
use policy::backend::Unresolved;
use policy::warnings::label_hint;

use super::subjects::Subjects;
use super::{gateways, passthrough, plaintext, policies, redirection, scopes, services, weak_settings, zones};
use crate::view::{BackendSelector, DataplaneEntry, MeshView, reachable_backends};

impl MeshView {
    /// The resources that are not in effect, sorted. It visits the whole mesh, so keep the result.
    pub fn unapplied(&self) -> Vec<Fault> {
        self.check(&Subjects::All)
    }

    /// A part of [`Self::unapplied`] that has the items of these resources, and of the policies that select the Dataplanes among them.
    pub fn list_unapplied_for(&self, keys: &[Key]) -> Vec<Fault> {
        self.check(&Subjects::for_resources(self, keys))
    }

    /// The items of [`Self::unapplied`] that the view before these changes lacks, and all items of the changed resources.
    pub fn list_newly_unapplied(&self, before: &Self, changes: &[Change]) -> Vec<Fault> {
        let changed = changes.iter().map(|change| &change.key).filter(|key| Self::holds(self.mesh(), key)).collect();
        let subjects = Subjects::for_changes([before, self], &changed);
        let mut found = self.check(&subjects);
        let known = LazyCell::new(|| before.check(&subjects));
        found.retain(|item| changed.contains(&item.key) || known.binary_search(item).is_err());
        found
    }

    /// The parts of [`Self::unapplied`] that can differ: that of the `previous` view, and that of this one.
    pub fn compare_unapplied(&self, previous: &Self) -> [Vec<Fault>; 2] {
        let subjects = Subjects::for_changes([previous, self], &self.list_changed_since(previous).collect());
        [previous, self].map(|view| view.check(&subjects))
    }

    /// The same as [`Self::unapplied`], whose result for the `previous` view is `known`. It checks only those resources
    /// again, and those that the changes can affect.
    pub fn update_unapplied(&self, previous: &Self, known: Vec<Fault>) -> Vec<Fault> {
        let changed: BTreeSet<_> = self.list_changed_since(previous).collect();
        if changed.is_empty() {
            return known;
        }
        let faulty = || Subjects::for_resources(self, &Vec::from_iter(known.into_iter().map(|item| item.key)));
        self.check(&Subjects::for_changes([previous, self], &changed).unite(faulty))
    }

    fn check(&self, subjects: &Subjects) -> Vec<Fault> {
        let dataplanes = subjects.list_dataplanes(self);
        let services = subjects.list_services(self);
        let policies = subjects.list_policies(self);
        self.shared_parts.count_checked(dataplanes.len() + services.len() + policies.len());
        let mut found: Vec<_> = self.invalid().map(|(key, why)| Fault::new(key, InvalidResource, why)).collect();
        found.extend(self.identities().filter_map(|identity| failed_identity(identity)));
        found.extend(self.identities().filter_map(|identity| waiting_identity(identity)));
        let of_services = services.iter().filter_map(|service| self.resource(&service.key));
        let of_policies = policies.iter().filter(|policy| !policy.shadow).map(|policy| &policy.resource);
        found.extend(self.identities().chain(of_services).chain(of_policies).flat_map(|it| weak_settings::check(it)));
        let peers =
            LazyCell::new(|| self.dataplanes().flat_map(|entry| entry.direct_access_names()).chain(["*"]).collect());
        for entry in &dataplanes {
            found.extend(unmatched_direct_access(entry, &peers));
            found.extend(unresolved_outbounds(self, entry).chain(unmatched_backends(self, entry)));
            found.extend(missing_service(self, entry));
            found.extend(redirection::check(entry));
        }
        policies::check(self, &policies, &mut found);
        zones::check(self, &policies, &mut found);
        gateways::check(self, &dataplanes, &mut found);
        if subjects.contains_kind(registry::MESH_PASSTHROUGH) {
            passthrough::check(self, &mut found);
        }
        scopes::check(self, subjects, &mut found);
        services::check(self, &services, &mut found);
        plaintext::check(self, &mut found);
        found.sort();
        found.dedup();
        found
    }
}

fn failed_identity(identity: &Resource) -> Option<Fault> {
    // `Ready` only sums up the others. It is also false for an identity that is meant to give no certificates.
    let conditions = &identity.status::<MeshIdentityStatus>()?.conditions;
    let mut own = conditions.iter().filter(|it| MeshIdentityStatus::is_own(it));
    let failed = own.find(|it| it.status == ConditionStatus::False && it.kind != "Ready")?;
    Some(Fault::new(&identity.key, IdentityNotReady, format!("it issues no certificates: {}", failed.message)))
}

fn waiting_identity(identity: &Resource) -> Option<Fault> {
    let status = identity.status::<MeshIdentityStatus>()?;
    let condition = status.condition(ROTATION_FAILED).or(status.condition(WAITING_FOR_TRUST))?;
    Some(Fault::new(&identity.key, WaitingForTrust, &condition.message))
}

fn unresolved_outbounds<'a>(view: &'a MeshView, entry: &'a DataplaneEntry) -> impl Iterator<Item = Fault> + 'a {
    let referrer = view.settings().referrer(entry.resource.label(NAMESPACE).unwrap_or_default(), None);
    entry.spec.outbounds().iter().enumerate().filter_map(move |(index, outbound)| {
        let reference = reachable_backends::select_for_outbound(outbound.backend_ref.as_ref()?, &entry.labels)?;
        let section = reference.section.as_deref().unwrap_or_default();
        let why = match referrer.choose(reference.kind, &reference.labels, view.policies().destinations()) {
            Ok(found) if view.destination(&found.kri)?.port(section).is_some() => return None,
            Ok(found) => format!("{} has no port {section:?}", found.resource.key),
            Err(Unresolved::NoMatch) => no_match(&reference),
            // It is reported with the configuration of the proxy.
            Err(Unresolved::OnlyElsewhere) => return None,
        };
        let message = format!("networking.outbound[{index}] has no listener: {why}");
        Some(Fault::new(&entry.resource.key, UnresolvedReference, message))
    })
}

fn unmatched_backends<'a>(view: &'a MeshView, entry: &'a DataplaneEntry) -> impl Iterator<Item = Fault> + 'a {
    let targets = view.policies().destinations();
    // Outbounds are among these backends, and have their own check.
    let refs = entry.own_backends.iter().filter(|_| entry.spec.outbounds().is_empty()).flat_map(|own| &own.refs);
    refs.filter(|it| targets.select(it.kind, &it.labels).is_empty()).map(|reference| {
        let message = format!("reachableBackends: {}", no_match(reference));
        Fault::new(&entry.resource.key, NoMatch, message)
    })
}

fn no_match(BackendSelector { kind, labels, .. }: &BackendSelector) -> String {
    format!("no {kind} has the labels {labels:?}{}", label_hint(labels))
}

fn unmatched_direct_access<'a>(
    entry: &DataplaneEntry,
    peers: &LazyCell<BTreeSet<&'a str>, impl FnOnce() -> BTreeSet<&'a str>>,
) -> Option<Fault> {
    let names = &entry.spec.networking.as_ref()?.transparent_proxying.as_ref()?.direct_access_services;
    let unknown: Vec<_> = names.iter().filter(|name| !peers.contains(name.as_str())).collect();
    (!unknown.is_empty()).then(|| {
        let hint = input::did_you_mean(unknown.iter().find_map(|name| input::nearest(name, peers.iter().copied())));
        let message =
            format!("directAccessServices: no Dataplane has the label {WORKLOAD} with a value in {unknown:?}{hint}");
        Fault::new(&entry.resource.key, NoMatch, shortened(message))
    })
}

fn missing_service(view: &MeshView, entry: &DataplaneEntry) -> Option<Fault> {
    const WHY: &str = "its workload gets no MeshService, because the name ends like those of other zones; rename it";
    let workload = entry.resource.label(WORKLOAD).filter(|name| names::is_like_synced(name))?;
    let needs_one = !view.is_pod(entry) && !entry.spec.inbounds().is_empty();
    let is_missing = view.resource(&Key::new(registry::MESH_SERVICE, view.mesh(), workload)).is_none();
    (needs_one && is_missing).then(|| Fault::new(&entry.resource.key, NotGenerated, WHY))
}
