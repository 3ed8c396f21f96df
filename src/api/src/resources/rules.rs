//! Rules for all written resources: the body matches the path, and labels and names are valid on this control
//! plane.

use model::{Key, Kind, Labels, Scope, Violations, labels, names, registry};

use crate::settings::Settings;

/// The metadata in the body of a write.
pub(crate) struct Claims<'a> {
    pub(crate) type_name: &'a str,
    pub(crate) mesh: &'a str,
    pub(crate) name: &'a str,
    pub(crate) labels: &'a Labels,
}

/// All errors in the metadata of a body that is written to `key`.
pub(crate) fn check(body: &Claims<'_>, key: &Key, settings: &Settings) -> Violations {
    let mut violations = Violations::new();
    let kind = key.kind;
    if body.name != &*key.name {
        violations.add("name", "name from the URL has to be the same as in body");
    }
    // The global control plane stores the resource under the name of the zone and its own name.
    if let Some(zone) = settings.site.zone().filter(|_| settings.site.is_federated_zone())
        && zone.len() + 1 + body.name.len() >= names::DNS_NAME_LEN_MAX
    {
        violations.add("name", "the length of the name must be shorter");
    }
    if body.type_name != kind.name {
        violations.add("type", "type from the URL has to be the same as in body");
    }
    if kind.scope == Scope::Mesh && body.mesh != &*key.mesh {
        violations.add("mesh", "mesh from the URL has to be the same as in body");
    }
    violations.append(labels::check_syntax(body.labels));
    violations.append(labels::check_known(body.labels));
    violations.append(labels::check_size(body.labels));
    violations.append(names::check_name(body.name));
    if kind.scope == Scope::Mesh {
        violations.append(names::check_mesh(body.mesh));
    }
    violations
}

/// Names that become part of hostnames must be DNS labels.
pub(crate) fn check_kind_name(key: &Key, creates: bool) -> Violations {
    let mut violations = names::check_display_name(key.kind, &key.name);
    if key.kind == registry::MESH && creates {
        violations.append(names::check_new_mesh_name(&key.name));
    }
    violations
}

/// The workload name of a dataplane must be a DNS label, and only dataplanes may have one.
pub(crate) fn check_workload(kind: Kind, labels: &Labels, settings: &Settings) -> Option<String> {
    let violations = labels::check_workload(labels, &settings.site).0.into_iter();
    violations
        .filter(|_| kind == registry::DATAPLANE)
        .map(|violation| format!("{}: {}", violation.field, violation.message))
        .next()
}
