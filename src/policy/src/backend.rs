//! Finds the destination of a backend reference.

use std::sync::Arc;

use model::kinds::target_ref::BackendRef;
use model::labels::{DISPLAY_NAME, NAMESPACE, ZONE};
use model::{Kind, Kri, Labels, registry};
use serde::Deserialize;
use serde_json::Value;

use crate::destinations::{PolicyTarget, PolicyTargets};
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
        let matching = all.select(kind, labels);
        let none = if matching.is_empty() { Unresolved::NoMatch } else { Unresolved::OnlyElsewhere };
        let is_scoped = !self.anywhere && kind == registry::MESH_SERVICE;
        let allowed = matching.into_iter().filter(|found| !is_scoped || self.may_mean(found, labels));
        let order = |found: &Arc<PolicyTarget>| {
            let is_in_other_namespace = is_scoped && *found.kri.namespace != *self.namespace;
            (!found.is_local(), is_in_other_namespace, found.resource.meta.creation_time, found.kri.clone())
        };
        allowed.min_by_key(order).ok_or(none)
    }

    /// A service without zone or namespace was written by the operator.
    fn may_mean(&self, service: &PolicyTarget, labels: &Labels) -> bool {
        let Kri { zone, namespace, .. } = &service.kri;
        let called = self.called.filter(|called| called.kind == registry::MESH_SERVICE);
        let is_zone_meant = labels.contains_key(ZONE)
            || zone.is_empty()
            || service.is_local()
            || called.is_some_and(|called| called.zone == *zone);
        let is_namespace_meant = labels.contains_key(NAMESPACE)
            || namespace.is_empty()
            || **namespace == *self.namespace
            || called.is_some_and(|called| called.namespace == *namespace);
        is_zone_meant && is_namespace_meant
    }

    /// The destination of a route's backend. In a namespace, a name without a namespace refers to the same one.
    ///
    /// # Errors
    /// When there is none.
    pub fn resolve(&self, backend: &BackendRef, all: &PolicyTargets) -> Result<ResolvedBackend, Unresolved> {
        let target = &backend.target;
        let kind = service_kind(&target.kind).ok_or(Unresolved::NoMatch)?;
        let mut labels = target.labels.clone().filter(|labels| !labels.is_empty()).ok_or(Unresolved::NoMatch)?;
        if !self.namespace.is_empty() && target.label(DISPLAY_NAME).is_some() && target.label(NAMESPACE).is_none() {
            labels.insert(NAMESPACE.to_owned(), self.namespace.to_owned());
        }
        let destination = self.choose(kind, &labels, all)?;
        let kri = destination.kri.with_section(&section_of(backend));
        Ok(ResolvedBackend { kri, destination, weight: backend.weight })
    }
}

/// The backends and mirrors in the conf of one item of a MeshHTTPRoute or MeshTCPRoute.
pub fn of_route(conf: &Value) -> impl Iterator<Item = BackendRef> {
    fn items(list: &Value) -> impl Iterator<Item = &Value> {
        list.as_array().into_iter().flatten()
    }
    let references = items(&conf["rules"]).chain([conf]).flat_map(|rule| {
        let mirrors = items(&rule["default"]["filters"]).map(|filter| &filter["requestMirror"]["backendRef"]);
        items(&rule["default"]["backendRefs"]).chain(mirrors)
    });
    references.filter_map(|reference| BackendRef::deserialize(reference).ok())
}
