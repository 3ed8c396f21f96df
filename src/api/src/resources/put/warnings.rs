//! The warnings about a valid `PUT`.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::references::takes_stored_authority;
use model::{Document, Resource};
use policy::warnings::WriteWarnings;
use rbac::AccessVerb;
use store::State;

use super::content::Content;
use super::request::PutRequest;
use crate::request::call::Call;

/// All warnings but [`policy_warnings`], which wait for the other writes of a request.
pub(super) fn list(request: &PutRequest<'_>, content: &Content) -> Vec<String> {
    let PutRequest { key, body, state, site, .. } = *request;
    let document = Document { mesh: &key.mesh, name: &key.name, labels: &content.labels, spec: &content.spec };
    let mut warnings = content.warnings.clone();
    warnings.extend((key.kind.codec.warn)(&document));
    warnings.extend(body.mesh_warning(key.kind));
    warnings.extend(rbac::warn_of_unknown_names(state, site, &content.spec));
    warnings.extend(request.signing_identity.map(warn_of_authority));
    warnings
}

/// Warns of a new value for a Secret with which this MeshIdentity signs. Its author may be somebody who may not refer to Secrets.
fn warn_of_authority(identity: &Resource) -> String {
    let effect = if takes_stored_authority(identity) {
        "now issues certificates with your value"
    } else {
        "issues no certificates while it has your value"
    };
    format!(
        "The MeshIdentity {:?} keeps its generated authority under this name, and {effect}. \
         If that is not what you want, delete the Secret and choose another name.",
        identity.key.name
    )
}

/// Warns of each policy that has no effect on its mesh. The warnings name other resources, so only their readers get them.
/// The previous version of a policy is read from `before`, and all other resources from `after`.
pub(crate) fn policy_warnings<'a>(
    call: &'a Call,
    [before, after]: [&'a State; 2],
) -> impl FnMut(&'a Arc<Resource>) -> Vec<String> {
    let mut by_mesh = BTreeMap::new();
    move |policy| {
        let key = &policy.key;
        if !key.kind.is_policy || call.permissions.check_mesh(&AccessVerb::Read, &key.mesh).is_err() {
            return Vec::new();
        }
        let mesh = &*key.mesh;
        let of_mesh = by_mesh.entry(mesh).or_insert_with(|| WriteWarnings::new(move |kind| after.in_mesh(kind, mesh)));
        of_mesh.list(policy, before.get(key).map(AsRef::as_ref))
    }
}
