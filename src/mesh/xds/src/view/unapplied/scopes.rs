//! Finds MeshScopes that refer to no service, and proxies without any scope.

use model::Unapplied;
use model::UnappliedReason::NoMatch;
use model::kinds::mesh_scope::MeshScope;
use model::registry::MESH_SCOPE;
use policy::Shadow;

use crate::view::reachable_backends::of_scope;
use crate::view::{BackendSelector, DataplaneEntry, MeshView};

pub(super) fn check(view: &MeshView, found: &mut Vec<Unapplied>) {
    for scope in view.of_kind(MESH_SCOPE) {
        let refs = scope.spec::<MeshScope>().into_iter().flat_map(|spec| spec.default.refs.iter().flatten());
        for (index, reference) in refs.enumerate() {
            if !of_scope(reference).is_some_and(|selector| selects_a_port(view, &selector)) {
                let message = format!("spec.default.refs[{index}] matches no service or port");
                found.push(Unapplied::new(&scope.key, NoMatch, message));
            }
        }
    }
    for entry in view.dataplanes().filter(|entry| view.settings().restricts_outbound && lacks_scope(view, entry)) {
        let message = "it can call no service: select it with a MeshScope, or set its reachableBackends";
        found.push(Unapplied::new(&entry.resource.key, NoMatch, message));
    }
}

fn selects_a_port(view: &MeshView, selector: &BackendSelector) -> bool {
    let selected = view.policies().destinations().select(selector.kind, &selector.labels);
    selected
        .iter()
        .filter_map(|target| view.destination(&target.kri))
        .any(|service| !selector.ports(service).is_empty())
}

fn lacks_scope(view: &MeshView, entry: &DataplaneEntry) -> bool {
    let is_transparent = view.settings().kubernetes
        || entry.spec.networking.as_ref().is_some_and(|networking| networking.transparent_proxying.is_some());
    let scopes = view.policies().of_kind(MESH_SCOPE);
    is_transparent
        && entry.own_backends.is_none()
        && scopes.is_none_or(|scopes| scopes.match_dataplane(&entry.subject, Shadow::Excluded).policies.is_empty())
}
