//! Finds the destination of a backend reference.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::mesh_external_authorization::MeshExternalAuthorization;
use model::kinds::target_ref::BackendRef;
use model::labels::{DISPLAY_NAME, NAMESPACE, ZONE};
use model::{Kind, Kri, Labels, registry};
use serde::Deserialize;
use serde_json::Value;

use crate::destinations::candidates::{Candidates, Scope};
use crate::destinations::{PolicyTarget, PolicyTargets};
use crate::policy::Policy;
use crate::target_ref::{section_of, service_kind};

/// The destination of a backend reference.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolvedBackend {
    /// The identifier of the destination, with the section as written.
    pub kri: Kri,
    pub destination: Arc<PolicyTarget>,
    /// The weight in the traffic split.
    pub weight: u32,
}

/// Where a reference stands.
///
/// Every namespace and zone chooses the names and labels of its MeshServices. So a reference must name the namespace and
/// the zone of a service, unless these are its own, or those of the called service, whose owner gets the calls anyway.
#[derive(Clone, Copy, Debug, Default)]
pub struct Referrer<'a> {
    /// The namespace of the route or the Dataplane; empty for none.
    pub namespace: &'a str,
    /// The destination whose calls a route leads elsewhere.
    pub called: Option<&'a Kri>,
    /// `policies.resolveBackendsAnywhere`: services of all namespaces and zones match, as in Kuma.
    pub anywhere: bool,
}

/// Why a reference has no destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Unresolved {
    /// Nothing has its labels. That is usual while a service is not deployed.
    #[error("it matches no service")]
    NoMatch,
    /// See [`Referrer`].
    #[error(
        "it matches only services of other namespaces or zones; if you mean one of them, refer to it with the labels \
         {NAMESPACE} (on Kubernetes) and {ZONE}"
    )]
    OnlyElsewhere,
}

impl Referrer<'_> {
    /// The destination that labels refer to. Of several, one of the own zone is used, then one of the own namespace, then
    /// the oldest.
    ///
    /// # Errors
    /// When there is none.
    pub fn choose(&self, kind: Kind, labels: &Labels, all: &PolicyTargets) -> Result<Arc<PolicyTarget>, Unresolved> {
        let is_scoped = !self.anywhere && kind == registry::MESH_SERVICE;
        let find = || candidates(all.select(kind, labels), labels, is_scoped);
        let is_indexed = labels.contains_key(DISPLAY_NAME) && labels.contains_key(NAMESPACE);
        let candidates = if is_indexed { find() } else { all.candidates.get_or_find(kind, is_scoped, labels, find) };
        let none = if candidates.is_empty() { Unresolved::NoMatch } else { Unresolved::OnlyElsewhere };
        let allowed = self.scopes().filter_map(|scope| {
            let index = candidates.binary_search_by_key(&scope, |((zone, namespace), _)| (zone, namespace));
            Some(&candidates[index.ok()?].1)
        });
        let is_in_other_namespace = |found: &PolicyTarget| is_scoped && *found.kri.namespace != *self.namespace;
        allowed.min_by_key(|found| (!found.is_local(), is_in_other_namespace(found), age(found))).cloned().ok_or(none)
    }

    /// The zones and namespaces of the services that it may mean, see [`Scope`].
    fn scopes(&self) -> impl Iterator<Item = (&str, &str)> {
        let called = self.called.filter(|called| called.kind == registry::MESH_SERVICE);
        let (zone, namespace) = called.map_or(("", ""), |called| (&called.zone, &called.namespace));
        ["", zone].into_iter().flat_map(move |zone| ["", self.namespace, namespace].map(|namespace| (zone, namespace)))
    }

    /// The destination of a backend. Statuses and the configuration of proxies both use this.
    ///
    /// In a namespace, a name without a namespace refers to the same one, or else to a destination that belongs to no namespace:
    /// the service of a machine, a MeshMultiZoneService or a MeshExternalService.
    ///
    /// # Errors
    /// When there is none.
    pub fn resolve(&self, backend: &BackendRef, all: &PolicyTargets) -> Result<ResolvedBackend, Unresolved> {
        let target = &backend.target;
        let kind = service_kind(&target.kind).ok_or(Unresolved::NoMatch)?;
        let labels = target.labels.as_ref().filter(|labels| !labels.is_empty()).ok_or(Unresolved::NoMatch)?;
        let omits_namespace = target.label(DISPLAY_NAME).is_some() && target.label(NAMESPACE).is_none();
        let destination = if omits_namespace && !self.namespace.is_empty() {
            let mut in_own_namespace = labels.clone();
            in_own_namespace.insert(NAMESPACE.to_owned(), self.namespace.to_owned());
            self.choose(kind, &in_own_namespace, all)
                .or_else(|why| self.choose_outside_namespaces(kind, labels, all).ok_or(why))?
        } else {
            self.choose(kind, labels, all)?
        };
        let section = section_of(backend);
        // While a port is renamed, a reference with both finds it by its number.
        let number = backend.port.filter(|port| *port > 0 && destination.port_of_backend(&section).is_none());
        let kri = destination.kri.with_section(&number.map_or(section, |number| number.to_string()));
        Ok(ResolvedBackend { kri, destination, weight: backend.weight })
    }

    /// Only the operator writes the other kinds, so their namespace does not matter.
    fn choose_outside_namespaces(&self, kind: Kind, labels: &Labels, all: &PolicyTargets) -> Option<Arc<PolicyTarget>> {
        let called = self.called.filter(|called| called.namespace.is_empty());
        let found = Referrer { namespace: "", called, ..*self }.choose(kind, labels, all).ok()?;
        (kind != registry::MESH_SERVICE || found.kri.namespace.is_empty()).then_some(found)
    }
}

/// Of the destinations that match `labels`, those that some referrer would choose.
fn candidates(mut matching: Vec<Arc<PolicyTarget>>, labels: &Labels, is_scoped: bool) -> Candidates {
    matching.sort_by(|a, b| (!a.is_local(), age(a)).cmp(&(!b.is_local(), age(b))));
    let mut first = BTreeMap::<Scope, _>::new();
    for found in matching {
        // A service without zone or namespace was written by the operator.
        let unless =
            |is_meant: bool, own: &Arc<str>| if is_meant || !is_scoped { Arc::default() } else { Arc::clone(own) };
        let zone = unless(labels.contains_key(ZONE) || found.is_local(), &found.kri.zone);
        first.entry((zone, unless(labels.contains_key(NAMESPACE), &found.kri.namespace))).or_insert(found);
    }
    first.into_iter().collect()
}

/// The oldest is the least.
fn age(destination: &PolicyTarget) -> impl Ord {
    (destination.resource.meta.creation_time, &destination.kri)
}

/// The backends of a route or a MeshExternalAuthorization.
pub fn list_in_policy(policy: &Policy) -> impl Iterator<Item = BackendRef> {
    let of_routes = policy.spec.to.iter().flat_map(|item| list_in_route(&item.conf));
    of_routes.chain(list_authorizers(policy).map(|(_, backend)| backend))
}

/// The backends of a MeshExternalAuthorization, each with the index of its rule.
pub(crate) fn list_authorizers(policy: &Policy) -> impl Iterator<Item = (usize, BackendRef)> {
    let rules = policy.resource.spec::<MeshExternalAuthorization>().into_iter().flat_map(|spec| &spec.rules);
    rules.enumerate().filter_map(|(index, rule)| Some((index, rule.default.backend()?)))
}

/// The backends, mirrors and authorization services in the conf of one item of a MeshHTTPRoute or MeshTCPRoute.
pub fn list_in_route(conf: &Value) -> impl Iterator<Item = BackendRef> {
    fn items(list: &Value) -> impl Iterator<Item = &Value> {
        list.as_array().into_iter().flatten()
    }
    let references = items(&conf["rules"]).chain([conf]).flat_map(|rule| {
        let mirrors = items(&rule["default"]["filters"]).map(|filter| &filter["requestMirror"]["backendRef"]);
        items(&rule["default"]["backendRefs"]).chain(mirrors).chain([&rule["default"]["externalAuth"]["backendRef"]])
    });
    references.filter_map(|reference| BackendRef::deserialize(reference).ok())
}
