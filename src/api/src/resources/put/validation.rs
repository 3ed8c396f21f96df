//! The reasons to refuse a `PUT` that depend on the stored resources.

use model::defaults::security::is_default_identity;
use model::document::Submission;
use model::kinds::mesh::MeshMode;
use model::kinds::mesh_rollout::{MeshRollout, is_automatic};
use model::kinds::mesh_service::MeshService;
use model::kinds::mesh_suspension::{MeshSuspension, SuspendedPolicy};
use model::kinds::mesh_trust::rollout::{TRUST_ZONES, trusts_zones};
use model::kinds::references::explain_foreign_origin;
use model::kinds::switches::check_switches;
use model::kri::display_name;
use model::labels::{self, Site};
use model::{Key, Resource, Spec, registry};
use store::State;

use super::content::Content;
use super::request::{CREATE, PutRequest, UPDATE};
use crate::request::call::Call;
use crate::resources::{admission, rules, sources};
use crate::response::errors::Problem;

/// Checks the body against its path and the stored resource.
pub(super) fn check_body(request: &PutRequest<'_>) -> Result<(), Problem> {
    let PutRequest { call, key, body, state, stored, site, .. } = *request;
    let Submission { type_name, mesh, name, labels, .. } = body;
    let mut violations = rules::check(&rules::Claims { type_name, mesh, name, labels }, key, call.settings());
    violations.append(labels::check_owned(labels, &request.computed_labels, stored.map(|stored| &stored.meta.labels)));
    if let Some(service) = body.spec.get::<MeshService>() {
        violations.append(service.check_site(site));
    }
    if violations.is_empty()
        && let Some(stored) = stored
        && let Some(reason) = explain_foreign_origin(stored, site)
    {
        violations.add("labels[\"kuma.io/origin\"]", reason);
    }
    if stored.is_none_or(|stored| stored.spec != body.spec) {
        violations.append(check_switches(&body.spec));
    }
    if let Some(stored) = stored {
        violations.append((key.kind.codec.validate_update)(&stored.spec, &body.spec));
        // An older file of the Mesh would otherwise cut all calls between zones.
        if key.kind == registry::MESH && ends_trust(call, stored, body, state) {
            let remedy = "must be kept: set it to enabled, or to disabled to end all calls between zones";
            violations.add(format!("labels[{TRUST_ZONES:?}]"), remedy);
        }
    }
    violations.into_result().map_err(|violations| Problem::invalid(admission::TITLE, violations))?;
    if let Some(reason) = rules::check_workload(key.kind, labels, call.settings()) {
        return Err(Problem::bad_request(reason));
    }
    let violations = rules::check_kind_name(key, stored.is_none());
    violations.into_result().map_err(|violations| Problem::invalid(request.title(), violations))
}

/// Whether the write of a Mesh ends the trust between its zones without saying so.
fn ends_trust(call: &Call, stored: &Resource, body: &Submission, state: &State) -> bool {
    // Without the label, the trust ends with the mode `Encrypted`. The identities of users outlast that mode.
    let leaves_identities = || {
        call.settings().site == Site::Global
            && MeshMode::from_spec(&body.spec) == Some(&MeshMode::Plaintext)
            && state.in_mesh(registry::MESH_IDENTITY, &stored.key.name).any(|it| !is_default_identity(it))
    };
    trusts_zones(stored)
        && !body.labels.contains_key(TRUST_ZONES)
        && (stored.label(TRUST_ZONES).is_some() || leaves_identities())
}

/// Checks what would be stored against the other resources.
pub(super) fn check_content(request: &PutRequest<'_>, content: &Content) -> Result<(), Problem> {
    let PutRequest { call, key, state, site, .. } = *request;
    check_authority(request)?;
    check_effect(state, key, &content.spec, site, request.title())?;
    sources::check(call, key, &content.labels, &content.spec, state)?;
    request.find_started(&content.spec).map_or(Ok(()), |rollout| check_rollout(call, state, key, rollout))
}

/// A global control plane refuses a new Secret with which a MeshIdentity would sign: zones would have it before anybody reads a
/// warning.
fn check_authority(request: &PutRequest<'_>) -> Result<(), Problem> {
    let is_new_on_global = *request.site == Site::Global && request.stored.is_none();
    let identity = request.signing_identity;
    let Some(identity) = identity.filter(|it| is_new_on_global && request.site.is_origin_of(&it.meta.labels)) else {
        return Ok(());
    };
    let why = format!(
        "The MeshIdentity {:?} keeps its generated authority under this name, so all zones would get this Secret. \
         Choose another name, or store the Secret before you create the MeshIdentity.",
        identity.key.name
    );
    Err(Problem::invalid_field(CREATE, "name", why))
}

/// Refuses the writes with which an operator may try to act without the global control plane, and that would change nothing.
fn check_effect(state: &State, key: &Key, spec: &Spec, site: &Site, title: &str) -> Result<(), Problem> {
    if key.kind == registry::ZONE && matches!(site, Site::Zone { federated: true, .. }) {
        let remedy = format!("to move the calls of this zone away from another, run `kumactl drain zone {}`", key.name);
        return Err(Problem::invalid_field(
            title,
            "type",
            format!("a Zone has an effect only on the global control plane: {remedy}"),
        ));
    }
    let Some(suspension) = spec.get::<MeshSuspension>() else { return Ok(()) };
    let policies = suspension.policy_kind().into_iter().flat_map(|kind| state.in_mesh(kind, &key.mesh));
    let copies = Vec::from_iter(policies.filter(|policy| !policy.is_local()));
    if !copies.iter().any(|policy| suspension.suspends(policy)) {
        let SuspendedPolicy { kind, name } = &suspension.policy;
        let hint = model::input::hint(name, None, copies.iter().map(|policy| display_name(policy)));
        let why = format!(
            "this zone has no {kind} {name:?} from a global control plane; edit or delete its own policies instead{hint}"
        );
        return Err(Problem::invalid_field(title, "spec.policy.name", why));
    }
    Ok(())
}

/// Checks the policies of a new or edited rollout against the stored ones, other rollouts and the quotas.
pub(crate) fn check_rollout(call: &Call, state: &State, own: &Key, rollout: &MeshRollout) -> Result<(), Problem> {
    if state.get(own).is_some_and(|stored| is_automatic(stored)) {
        return Err(Problem::invalid_field(UPDATE, "spec", "follows the stored policies: edit these instead"));
    }
    let home = call.rollouts(state);
    let (_, changes) = home.resolve(&own.mesh, rollout).map_err(|violations| Problem::invalid(CREATE, violations))?;
    for key in changes.iter().map(|change| &change.key) {
        if let Some(other) = home.list_writing(key).find(|other| other.key != *own).map(|other| &other.key.name) {
            let remedy = format!("to use another version or other options, first run `kumactl rollout abort {other}`");
            return Err(Problem::conflict(format!("rollout {other} already changes {key}: {remedy}")));
        }
    }
    let txn = rollouts::build_write(state, &changes);
    call.settings().quotas.for_draft(state).check(state, &txn).map_err(|error| Problem::quota_exceeded(&error))
}
