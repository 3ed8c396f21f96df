//! Finds MeshScopes that refer to no service, and proxies without any scope.

use model::Fault;
use model::FaultReason::NoMatch;
use model::kinds::mesh_scope::MeshScope;
use model::registry::MESH_SCOPE;
use policy::Shadow;
use policy::warnings::label_hint;

use super::subjects::Subjects;
use crate::view::reachable_backends::select_for_scope;
use crate::view::{BackendSelector, MeshView};

pub(super) fn check(view: &MeshView, subjects: &Subjects, found: &mut Vec<Fault>) {
    for scope in view.list_kind(MESH_SCOPE).filter(|scope| subjects.contains(&scope.key)) {
        let refs = scope.spec::<MeshScope>().into_iter().flat_map(|spec| spec.default.refs.iter().flatten());
        for (index, reference) in refs.enumerate() {
            if !select_for_scope(reference).is_some_and(|selector| selects_a_port(view, &selector)) {
                let hint = label_hint(&reference.labels);
                let message = format!("spec.default.refs[{index}] matches no service or port{hint}");
                found.push(Fault::new(&scope.key, NoMatch, message));
            }
        }
    }
    let transparent = subjects.list_dataplanes(view).into_iter().filter(|entry| view.is_declared_transparent(entry));
    found.extend(transparent.filter_map(|entry| view.missing_scope(entry, Shadow::Excluded)));
}

fn selects_a_port(view: &MeshView, selector: &BackendSelector) -> bool {
    let selected = view.policies().destinations().select(selector.kind, &selector.labels);
    selected
        .iter()
        .filter_map(|target| view.destination(&target.kri))
        .any(|service| !selector.ports(service).is_empty())
}
