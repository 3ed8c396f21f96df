//! Creating and replacing a resource.

use axum::response::Response;
use http::{HeaderName, HeaderValue, StatusCode};
use model::defaults::security::is_default_identity;
use model::document::Submission;
use model::kinds::dataplane::{Dataplane, Presence, Registration};
use model::kinds::mesh::MeshMode;
use model::kinds::mesh_rollout::{CREATED_BY_WRITE, MeshRollout, RolloutStatus, STAGES, is_automatic};
use model::kinds::mesh_service::MeshService;
use model::kinds::mesh_suspension::{MeshSuspension, SuspendedPolicy};
use model::kinds::mesh_traffic_permission::tighten_new_entries;
use model::kinds::mesh_trust::rollout::{TRUST_ZONES, keep_rollout_labels, trusts_zones};
use model::kinds::references::{authority_secrets, explain_foreign_origin, has_own_authority, takes_stored_authority};
use model::kinds::switches::check_switches;
use model::kri::display_name;
use model::labels::{self, LabelSubject, Site};
use model::{Document, Key, Kind, Labels, Resource, Spec, registry};
use rbac::AccessVerb;
use store::{Op, Put, Revision, Snapshot, State, StatusChange, Txn};

use super::write::{self, Checked};
use super::{admission, mesh_defaults, readiness, rules, sources};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::write_result;

const CREATE: &str = "Failed to create a resource";
const UPDATE: &str = "Failed to update a resource";

/// The revision of a write. `GET /propagation?revision=R` shows which proxies run it.
const REVISION: HeaderName = HeaderName::from_static("kuma-revision");

/// `PUT` of a resource.
pub(crate) async fn put(call: Call, kind: Kind) -> Answer {
    if !call.param("mesh").is_empty() {
        call.mesh(&call.api.store.snapshot())?;
    }
    let key = Key::new(kind, call.param("mesh"), call.param("name"));
    // The client can make this take long, so it comes before all that is decided by the state.
    let body = admission::admit(&call, kind).await?;
    let check = async |state: Snapshot| {
        let mut checked = checked(&call, &key, &body, state.clone()).await?;
        if let Some(Op::Put(put)) = checked.txn.ops.iter().find(|op| *op.key() == key) {
            checked.warnings.extend(policy_warnings(&call, [&state; 2], &key, &put.labels, &put.spec));
        }
        Ok(checked)
    };
    let (written, revision) = write::commit(&call, &key, check).await?;
    let mut response = write_result::done(&written.warnings);
    *response.status_mut() = if written.existed { StatusCode::OK } else { StatusCode::CREATED };
    Ok(with_revision(response, revision))
}

/// Checks a body against a state, and makes its transaction.
pub(crate) async fn checked(call: &Call, key: &Key, body: &Submission, state: Snapshot) -> Result<Checked, Problem> {
    call.check_write(&state, key, Some(&body.spec))?;
    let stored = state.get(key).map(|stored| &**stored);
    let site = &call.settings().site;
    let mut labels = compute_labels(key, body, site)?;
    check(call, key, body, &labels, &state)?;
    let mut warnings = keep_rollout_labels(&mut labels, stored.map(|stored| &stored.meta.labels));
    labels::keep_apply_set(&mut labels, stored.map(|stored| &stored.meta.labels));
    if key.kind == registry::MESH && stored.is_some_and(|it| it.label(STAGES).is_some()) && !labels.contains_key(STAGES)
    {
        warnings.push(format!("this removes the label {STAGES}, so the changes of this mesh are no longer staged"));
    }
    if stored.is_some_and(is_automatic) {
        labels.insert(labels::MANAGED_BY.to_owned(), CREATED_BY_WRITE.to_owned());
    }
    let title = if stored.is_some() { UPDATE } else { CREATE };
    let named = rules::check_kind_name(key, stored.is_none());
    named.into_result().map_err(|violations| Problem::invalid(title, violations))?;
    let given = mesh_defaults::fill_mode(call, key, body, &state).map_err(|e| Problem::internal(title, e))?;
    let (spec, readiness_warnings) = prepare(key, &given, stored, title)?;
    warnings.extend(readiness_warnings);
    let spec = tighten_permissions(call, &state, key, spec, &mut warnings);
    let document = Document { mesh: &key.mesh, name: &key.name, labels: &labels, spec: &spec };
    warnings.extend((key.kind.codec.warn)(&document));
    warnings.extend(body.mesh_warning(key.kind));
    warnings.extend(rbac::warn_of_unknown_names(&state, site, &spec));
    warnings.extend(check_authority(&state, key, &spec, site)?);
    check_effect(&state, key, &spec, site, title)?;
    sources::check(call, key, &labels, &spec, &state)?;
    let previous_plan = stored.and_then(Resource::spec).map(MeshRollout::hash_plan);
    let started = spec.get::<MeshRollout>().filter(|rollout| Some(rollout.hash_plan()) != previous_plan);
    if let Some(rollout) = started {
        check_rollout(call, &state, key, rollout)?;
    }
    sources::restrict_authority(call, &key.mesh, &mut labels, &spec, stored);
    let namesakes = sources::namesakes(key, &labels, &spec);
    let status = match started.and(stored) {
        Some(_) => Spec::from_typed(RolloutStatus::default()).map(StatusChange::Set),
        None => status(stored, &spec, site),
    };
    let status = status.map_err(|e| Problem::internal(title, e))?;
    let put = Put { key: key.clone(), labels, spec, status, owner: owner(key), times: None };
    let txn = transaction(call, put, stored);
    let txn = namesakes.into_iter().fold(txn, |txn, key| txn.require_as_in(&state, key));
    let checked = Checked { txn, title, warnings, existed: stored.is_some() };
    if key.kind != registry::MESH {
        return Ok(checked);
    }
    mesh_defaults::add(call, key, (body, &given), &state, checked).await
}

/// Rewrites the entries of permissions that neither this resource has yet, nor the policies that it rolls out.
fn tighten_permissions(call: &Call, state: &State, key: &Key, spec: Spec, warnings: &mut Vec<String>) -> Spec {
    let staged = spec.get::<MeshRollout>().into_iter().flat_map(|rollout| &rollout.policies);
    let staged = staged.filter_map(|policy| policy.key(&key.mesh, call.rollouts(state).system_namespace));
    let stored = staged.chain([key.clone()]).filter_map(|key| state.get(&key)).map(|stored| &stored.spec);
    let Some(tightened) = tighten_new_entries(&spec, stored) else { return spec };
    warnings.extend(tightened.warnings);
    tightened.spec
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

/// Warns of a policy that has no effect on its mesh. The warnings name other resources, so only their readers get them.
/// The previous version of the policy is read from `before`, and all other resources from `after`.
pub(crate) fn policy_warnings(
    call: &Call,
    [before, after]: [&State; 2],
    key: &Key,
    labels: &Labels,
    spec: &Spec,
) -> Vec<String> {
    if !key.kind.is_policy || call.permissions.check_mesh(&AccessVerb::Read, &key.mesh).is_err() {
        return Vec::new();
    }
    let meta = model::Meta { labels: labels.clone(), ..model::Meta::new(model::Timestamp::UNIX_EPOCH) };
    let policy = Resource { key: key.clone(), meta, spec: spec.clone(), status: None };
    policy::warnings::for_write(policy, |kind| {
        let others = after.in_mesh(kind, &key.mesh).filter(|it| it.key != *key);
        others.chain(before.get(key).filter(|_| kind == key.kind))
    })
}

/// Adds the revision of the write, or of the last write to the resource that was read.
pub(crate) fn with_revision(mut response: Response, revision: Revision) -> Response {
    response.headers_mut().insert(REVISION, HeaderValue::from(revision.0));
    response
}

/// Checks the body against the stored resource.
fn check(call: &Call, key: &Key, body: &Submission, computed: &Labels, state: &State) -> Result<(), Problem> {
    let stored = state.get(key).map(|stored| &**stored);
    let Submission { type_name, mesh, name, labels, .. } = body;
    let mut violations = rules::check(&rules::Claims { type_name, mesh, name, labels }, key, call.settings());
    violations.append(labels::check_owned(labels, computed, stored.map(|stored| &stored.meta.labels)));
    if let Some(service) = body.spec.get::<MeshService>() {
        violations.append(service.check_site(&call.settings().site));
    }
    if violations.is_empty()
        && let Some(stored) = stored
        && let Some(reason) = explain_foreign_origin(stored, &call.settings().site)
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
    match rules::check_workload(key.kind, labels, call.settings()) {
        Some(reason) => Err(Problem::bad_request(reason)),
        None => Ok(()),
    }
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

fn compute_labels(key: &Key, body: &Submission, site: &Site) -> Result<Labels, Problem> {
    let mut own = body.labels.clone();
    own.retain(|key, _| !labels::COMPUTED.contains(&key.as_str()));
    labels::compute(&own, &LabelSubject::new(key.kind, &body.spec, &key.mesh, &key.name), site)
        .map_err(|error| Problem::invalid_because("Could not compute labels for a resource", error.to_string()))
}

/// Sets the fields of a spec that the control plane decides, and returns the spec with the warnings about them.
fn prepare(key: &Key, spec: &Spec, stored: Option<&Resource>, title: &str) -> Result<(Spec, Vec<String>), Problem> {
    // Until the controller had restored the identities, callers would reject all instances of the service.
    if let Some(service) = spec.get::<MeshService>().filter(|service| service.identities.is_empty())
        && let Some(MeshService { state, identities, .. }) = stored.and_then(Resource::spec::<MeshService>)
        && !identities.is_empty()
    {
        let service = MeshService { state: state.clone(), identities: identities.clone(), ..service.clone() };
        return Ok((Spec::from_typed(service).map_err(|error| Problem::internal(title, error))?, Vec::new()));
    }
    let Some(mut dataplane) = spec.get::<Dataplane>().filter(|_| key.kind == registry::DATAPLANE).cloned() else {
        return Ok((spec.clone(), Vec::new()));
    };
    let prepared = readiness::prepare(key, &mut dataplane, stored.and_then(Resource::spec));
    let warnings = prepared.map_err(|violations| Problem::invalid(title, violations))?;
    Ok((Spec::from_typed(dataplane).map_err(|error| Problem::internal(title, error))?, warnings))
}

/// A Dataplane that a user has written is not deleted any more when the token that registered it is revoked. A new one waits for
/// its proxy.
fn status(stored: Option<&Resource>, spec: &Spec, site: &Site) -> Result<StatusChange, serde_json::Error> {
    let is_universal = matches!(site, Site::Zone { kubernetes: false, .. });
    if is_universal && stored.is_none() && spec.get().is_some_and(Dataplane::is_callable) {
        return Spec::from_typed(Registration { presence: Presence::Pending, ..Registration::default() })
            .map(StatusChange::Set);
    }
    let Some(registration) = stored.and_then(Resource::status::<Registration>) else { return Ok(StatusChange::Keep) };
    Spec::from_typed(Registration { token_id: String::new(), agent_id: String::new(), ..registration.clone() })
        .map(StatusChange::Set)
}

/// The resource that owns this one and whose deletion deletes it. Dataplanes have none, because a mesh with
/// dataplanes cannot be deleted.
fn owner(key: &Key) -> Option<Key> {
    let owned = !key.mesh.is_empty() && key.kind != registry::DATAPLANE;
    owned.then(|| Key::global(registry::MESH, &key.mesh))
}

/// Warns of a new value for a Secret with which a MeshIdentity signs. Its author may be somebody who may not refer to Secrets.
/// A global control plane refuses a new Secret of such a name: zones would have it before anybody reads the warning.
fn check_authority(state: &State, key: &Key, spec: &Spec, site: &Site) -> Result<Option<String>, Problem> {
    if key.kind != registry::SECRET || state.get(key).is_some_and(|stored| stored.spec == *spec) {
        return Ok(None);
    }
    let mut identities = state.in_mesh(registry::MESH_IDENTITY, &key.mesh);
    let signs = |identity: &Resource| has_own_authority(&identity.spec) && authority_secrets(identity).contains(key);
    let Some(identity) = identities.find(|identity| signs(identity)) else { return Ok(None) };
    let taken = format!("The MeshIdentity {:?} keeps its generated authority under this name", identity.key.name);
    if *site == Site::Global && site.is_origin_of(&identity.meta.labels) && state.get(key).is_none() {
        let remedy = "Choose another name, or store the Secret before you create the MeshIdentity.";
        return Err(Problem::invalid_field(
            CREATE,
            "name",
            format!("{taken}, so all zones would get this Secret. {remedy}"),
        ));
    }
    let effect = if takes_stored_authority(identity) {
        "now issues certificates with your value"
    } else {
        "issues no certificates while it has your value"
    };
    Ok(Some(format!("{taken}, and {effect}. If that is not what you want, delete the Secret and choose another name.")))
}

/// Whether a Secret that was generated for a MeshIdentity gets another value.
fn replaces_generated(stored: &Resource, spec: &Spec) -> bool {
    let is_owned_by_identity = stored.meta.owner.as_ref().is_some_and(|owner| owner.kind == registry::MESH_IDENTITY);
    stored.key.kind == registry::SECRET && is_owned_by_identity && stored.spec != *spec
}

/// The transaction of a write.
fn transaction(call: &Call, put: Put, stored: Option<&Resource>) -> Txn {
    let key = put.key.clone();
    let site = &call.settings().site;
    let mut txn = Txn::new();
    if !key.mesh.is_empty() {
        txn = txn.require_present(Key::global(registry::MESH, &key.mesh));
    }
    // It belongs to its writer now, and only a new resource gets an owner. On Kubernetes only the operator writes identities.
    if stored.is_some_and(|stored| replaces_generated(stored, &put.spec))
        && !matches!(site, Site::Zone { kubernetes: true, .. })
    {
        txn = txn.delete(key);
    }
    txn.put_with(put)
}
