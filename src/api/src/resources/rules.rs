//! Rules for all written resources: the body matches the path, and labels and names are valid on this control
//! plane.

use model::kinds::references::is_revocation_list;
use model::labels::{self, ORIGIN, Site};
use model::{Key, Kind, Labels, Scope, Violations, names, registry};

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
    let mut faults = Violations::new();
    let kind = key.kind;
    if body.name != &*key.name {
        faults.add("name", "name from the URL has to be the same as in body");
    }
    // The global control plane stores the resource under the name of the zone and its own name.
    if let Some(zone) = settings.zone().filter(|_| settings.is_federated_zone())
        && zone.len() + 1 + body.name.len() >= names::DNS_NAME_LEN_MAX
    {
        faults.add("name", "the length of the name must be shorter");
    }
    if body.type_name != kind.name {
        faults.add("type", "type from the URL has to be the same as in body");
    }
    if kind.scope == Scope::Mesh && body.mesh != &*key.mesh {
        faults.add("mesh", "mesh from the URL has to be the same as in body");
    }
    faults.append(labels::check_syntax(body.labels));
    faults.append(labels::check_known(body.labels));
    faults.append(labels::check_size(body.labels));
    faults.append(names::check_name(body.name));
    if kind.scope == Scope::Mesh {
        faults.append(names::check_mesh(body.mesh));
    }
    faults
}

/// Why a stored resource cannot be changed here. A resource without an origin was created here.
pub(crate) fn foreign_stored(key: &Key, stored: &Labels, settings: &Settings) -> Option<String> {
    let is_copy = matches!(settings.site, Site::Zone { federated: true, .. })
        && stored.get(ORIGIN).is_some_and(|origin| origin == labels::ORIGIN_GLOBAL);
    if is_copy && key.kind.admin_only && is_revocation_list(&key.name) {
        return Some("this list of revoked tokens comes from the global control plane: change it there".to_owned());
    }
    let faults = labels::check_writable_origin(key.kind, stored, &settings.site);
    faults.0.into_iter().next().map(|fault| fault.message)
}

/// Names that become part of hostnames must be DNS labels.
pub(crate) fn check_kind_name(key: &Key, creates: bool) -> Violations {
    let mut faults = names::check_display_name(key.kind, &key.name);
    if key.kind == registry::MESH && creates {
        faults.append(names::check_new_mesh_name(&key.name));
    }
    faults
}

/// The workload name of a dataplane must be a DNS label, and only dataplanes may have one.
pub(crate) fn workload_fault(kind: Kind, labels: &Labels, settings: &Settings) -> Option<String> {
    let faults = labels::check_workload(labels, &settings.site).0.into_iter();
    faults.filter(|_| kind == registry::DATAPLANE).map(|fault| format!("{}: {}", fault.field, fault.message)).next()
}
