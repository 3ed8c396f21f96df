//! Which SPIFFE IDs a Dataplane may have if only some of its labels are granted.

use model::kinds::mesh_identity::{self, MeshIdentity};
use model::labels::NAMESPACE;
use model::spiffe::{self, DEFAULT_PATH_KUBERNETES, DEFAULT_PATH_UNIVERSAL, derives_from_workload};
use model::{Labels, Resource};

/// Whether the granted labels alone lead to an ID that a MeshIdentity gives to a Dataplane.
pub(crate) fn is_granted(id: &str, identity: &Resource, granted: &Labels, zone: &str) -> bool {
    // An ID that names the granted workload is its own, whichever label selects it.
    let may_be_selected = selects(identity, granted) || derives_from_workload(path_template(identity, granted));
    may_be_selected && mesh_identity::spiffe_id(identity, granted, zone).is_ok_and(|own| own == id)
        || default_id(&identity.key.mesh, zone, granted).is_some_and(|own| own == id)
}

/// Whether a MeshIdentity selects a dataplane with these labels.
pub(crate) fn selects(identity: &Resource, labels: &Labels) -> bool {
    identity.spec::<MeshIdentity>().is_some_and(|spec| spec.specificity(labels).is_some())
}

/// The ID that a MeshIdentity without templates gives to a dataplane with these labels.
pub(crate) fn default_id(mesh: &str, zone: &str, labels: &Labels) -> Option<String> {
    let domain = spiffe::trust_domain(None, mesh, &Labels::new(), zone).ok()?;
    spiffe::spiffe_id(&domain, default_path(labels), labels).ok().map(|id| id.to_string())
}

/// The SPIFFE path template of a MeshIdentity, or the default of the dataplane's environment.
pub(crate) fn path_template<'a>(identity: &'a Resource, dataplane: &Labels) -> &'a str {
    let template = identity.spec::<MeshIdentity>().and_then(|spec| spec.spiffe_id.as_ref()?.path.as_deref());
    template.unwrap_or_else(|| default_path(dataplane))
}

fn default_path(dataplane: &Labels) -> &'static str {
    if dataplane.contains_key(NAMESPACE) { DEFAULT_PATH_KUBERNETES } else { DEFAULT_PATH_UNIVERSAL }
}
