//! Creates a MeshRollout from checked writes, and promotes, aborts and undoes rollouts.

use std::collections::BTreeSet;
use std::future::ready;

use analysis::preview::field_changes;
use api_types::{ApplyReport, Excerpt, NamedResource, PromoteRequest, RolloutChanges, UndoRequest, WriteOutcome};
use model::kinds::mesh_rollout::{
    CREATED_BY_APPLY, CallPair, MeshRollout, RolloutPhase, RolloutPolicy, RolloutStatus, RolloutStrategy, find_stop,
};
use model::kri::display_name;
use model::labels::{MESH, NAMESPACE, ORIGIN, ORIGIN_ZONE};
use model::registry::MESH_ROLLOUT;
use model::{Change, Document, Key, Resource, Spec};
use rbac::AccessVerb;
use rollouts::{RolloutZones, describe_broken};
use serde_json::{Value, json};
use store::{DraftState, Op, State, Txn};

use super::draft::outcome;
use crate::openapi::operation::Payload;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::resources::list;
use crate::resources::put::check_rollout;
use crate::resources::writable::is_read_only;
use crate::resources::write::{self, Checked};
use crate::response::errors::Problem;
use crate::response::json;
use crate::response::write_result::with_revision;
use crate::response::write_result::{self, WriteResult};

const TITLE: &str = "Could not write the rollout";

/// It has no fields, but every `POST` must be JSON.
#[derive(schemars::JsonSchema)]
struct AbortRequest {}

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    routes
        .get("/meshrollouts", Needs::Read(MESH_ROLLOUT), |call| list::list(call, MESH_ROLLOUT))
        .summary("List the rollouts of all meshes")
        .paged()
        .responds(Payload::Page(MESH_ROLLOUT));
    routes
        .get("/meshes/{mesh}/meshrollouts/{name}/_changes", Needs::Read(MESH_ROLLOUT), list_changes)
        .summary("Show how a rollout changes its policies")
        .returns::<RolloutChanges>();
    routes
        .post("/meshes/{mesh}/meshrollouts/{name}/_promote", Needs::Write(&[AccessVerb::Update], MESH_ROLLOUT), promote)
        .summary("End a stage of a rollout without waiting for its pause, calls or approval")
        .body::<PromoteRequest>()
        .returns::<WriteResult<'_>>();
    routes
        .post("/meshes/{mesh}/meshrollouts/{name}/_abort", Needs::Write(&[AccessVerb::Update], MESH_ROLLOUT), abort)
        .summary("End a rollout, and give all proxies the previous policies")
        .description("In a zone, it also ends a rollout of the global control plane, even while that is unreachable.")
        .body::<AbortRequest>()
        .returns::<WriteResult<'_>>();
    routes
        .post("/meshes/{mesh}/meshrollouts/{name}/_undo", Needs::Write(&[AccessVerb::Create], MESH_ROLLOUT), undo)
        .summary("Restore the policies from before a completed rollout")
        .description("Creates a rollout that writes all of them in one transaction, without stages.")
        .body::<UndoRequest>()
        .returns::<ApplyReport>();
}

/// The rollout of the changes in a draft, if there are any, and the transaction that creates it. That is empty if the same changes
/// are being rolled out already, as when a pipeline is repeated.
pub(super) fn create(
    call: &Call,
    draft: &DraftState,
    strategy: &RolloutStrategy,
    accept: &[CallPair],
) -> Result<(Option<NamedResource>, Txn), Problem> {
    let changes = draft.changes();
    let home = call.rollouts(draft.base());
    let Some(first) = changes.first().map(|change| &change.key) else { return Ok((None, Txn::new())) };
    let meshes = Vec::from_iter(BTreeSet::from_iter(changes.iter().map(|change| &*change.key.mesh)));
    if meshes.len() > 1 {
        let why = format!("changes policies of the meshes {}: roll out one mesh at a time", meshes.join(", "));
        return Err(Problem::invalid_field(TITLE, "apply", why));
    }
    let to_policy = |change: &Change| {
        RolloutPolicy::from_stored(&change.key, change.after.as_deref(), home.system_namespace.is_some())
    };
    let policies = changes.iter().map(to_policy).collect();
    let rollout =
        MeshRollout { policies, strategy: strategy.clone(), accept: accept.to_vec(), ..MeshRollout::default() };
    let is_same = |other: &MeshRollout| other.hash_plan() == rollout.hash_plan() && other.strategy == *strategy;
    if let Some(same) = home.list_writing(first).find(|other| other.spec().is_some_and(is_same)) {
        return Ok((Some((&same.key).into()), Txn::new()));
    }
    let (key, txn) = check_creation(call, home.state, &first.mesh, &rollout)?;
    Ok((Some((&key).into()), txn))
}

fn check_creation(call: &Call, state: &State, mesh: &str, rollout: &MeshRollout) -> Result<(Key, Txn), Problem> {
    let put = call.rollouts(state).build_creation(mesh, rollout.clone(), CREATED_BY_APPLY, clock::now());
    let put = put.map_err(|error| Problem::internal(TITLE, error))?;
    check_rollout(call, state, &put.key, rollout)?;
    call.check_write(state, &put.key, Some(&put.spec))?;
    let document = Document { mesh, name: &put.key.name, labels: &put.labels, spec: &put.spec };
    (MESH_ROLLOUT.codec.validate)(&document).into_result().map_err(|violations| Problem::invalid(TITLE, violations))?;
    Ok((put.key.clone(), Txn::new().require_absent(put.key.clone()).put_with(put)))
}

async fn list_changes(call: Call) -> Answer {
    let key = Key::new(MESH_ROLLOUT, call.param("mesh"), call.param("name"));
    call.check_read(&key)?;
    let state = call.api.store.snapshot();
    let stored = state.get(&key).ok_or_else(|| Problem::not_found("Could not retrieve the rollout"))?;
    let spec = stored.spec::<MeshRollout>();
    let status = RolloutStatus::from_rollout(stored);
    let changes =
        spec.into_iter().flat_map(|spec| &spec.policies).zip(&status.policies).filter_map(|(policy, staged)| {
            let key = staged.key(&key.mesh)?;
            let before = staged.read_baseline(&key).ok()?;
            let after = policy.read_version(&key, &staged.labels).ok()?;
            Some(Change { key, before, after })
        });
    json::bounded_response(&RolloutChanges { items: changes.map(|change| describe_change(&change)).collect() })
}

/// Unlike a preview, it shows the fields of a new policy, because the reader may not have its file.
fn describe_change(change: &Change) -> WriteOutcome {
    let mut outcome = outcome(change);
    if let Some(created) = change.after.as_ref().filter(|_| change.before.is_none()) {
        let spec = serde_json::from_str(created.spec.json()).unwrap_or(Value::Null);
        outcome.fields =
            Excerpt::new(field_changes(&json!({"spec": remove_values(&spec)}), &json!({"spec": spec}), &[]));
    }
    outcome
}

/// The same maps and lists without their values, so that a comparison names each field.
fn remove_values(value: &Value) -> Option<Value> {
    match value {
        Value::Object(fields) => {
            Some(fields.iter().filter_map(|(name, it)| Some((name, remove_values(it)?))).collect())
        }
        Value::Array(items) => items.iter().map(remove_values).collect(),
        _ => None,
    }
}

/// Refuses to restore policies that would now break calls, as when the previous backend of a route has been stopped.
async fn check_calls(call: &Call, state: &State, mesh: &str, rollout: &MeshRollout) -> Result<(), Problem> {
    let (policies, _) =
        call.rollouts(state).resolve(mesh, rollout).map_err(|violations| Problem::invalid(TITLE, violations))?;
    let zones = call.api.inspector.rollouts.list_candidates(mesh, rollout, &policies).await;
    let Some((pair, why)) = zones.answers.values().find_map(|zone| zone.broken.first()) else { return Ok(()) };
    Err(Problem::conflict(format!(
        "{}. Fix that first, or run `kumactl rollout undo --force`",
        describe_broken(pair, why)
    )))
}

async fn undo(call: Call) -> Answer {
    let UndoRequest { force } = call.json_body()?;
    let key = Key::new(MESH_ROLLOUT, call.param("mesh"), call.param("name"));
    call.check_read(&key)?;
    let state = call.acknowledged_state().await?;
    let stored = state.get(&key).ok_or_else(|| Problem::not_found(TITLE))?;
    if !call.settings().site.is_origin_of(&stored.meta.labels) {
        return Err(Problem::read_only("the global control plane runs this rollout: undo it there"));
    }
    let rollout = call.rollouts(&state).plan_undo(stored).map_err(|why| Problem::conflict(why.to_string()))?;
    let (created, txn) = check_creation(&call, &state, &key.mesh, &rollout)?;
    if !force {
        check_calls(&call, &state, &key.mesh, &rollout).await?;
    }
    if is_read_only(MESH_ROLLOUT, call.settings()) {
        let command = format!("kumactl rollout undo {} --manifest | kubectl create -f -", display_name(stored));
        return Err(Problem::read_only(&format!("this API is read-only. On Kubernetes, run `{command}`")));
    }
    let committed = call.commit(txn).await?.map_err(|error| Problem::from_commit(TITLE, &created, &error))?;
    let revision = Some(committed.revision.0);
    let report = ApplyReport { revision, resources: Vec::new(), rollout: Some((&created).into()), held_by: Vec::new() };
    Ok(with_revision(json::response(&report), committed.revision))
}

/// Adds the policies of the new rollouts in a draft to it, so that a preview shows their effects.
pub(super) fn add_policies(call: &Call, draft: &mut DraftState) -> Result<(), Problem> {
    for Change { key, before, after } in draft.changes() {
        if let Some(rollout) = after.as_ref().filter(|_| before.is_none()).and_then(|it| it.spec::<MeshRollout>()) {
            let resolved = call.rollouts(draft.state()).resolve(&key.mesh, rollout);
            let (_, changes) = resolved.map_err(|violations| Problem::invalid(TITLE, violations))?;
            draft
                .apply(&rollouts::build_write(draft.state(), &changes))
                .map_err(|error| Problem::refused(TITLE, error))?;
        }
    }
    Ok(())
}

async fn promote(call: Call) -> Answer {
    let PromoteRequest { stage } = call.json_body()?;
    steer(&call, Steering::Promote(stage)).await
}

async fn abort(call: Call) -> Answer {
    steer(&call, Steering::Abort).await
}

#[derive(Clone, Copy)]
enum Steering {
    Promote(u32),
    Abort,
}

async fn steer(call: &Call, steering: Steering) -> Answer {
    let key = Key::new(MESH_ROLLOUT, call.param("mesh"), call.param("name"));
    let (_, revision) = write::commit(call, &key, |state| ready(check_steering(call, &state, &key, steering))).await?;
    Ok(with_revision(write_result::done(&[]), revision))
}

fn check_steering(call: &Call, state: &State, key: &Key, steering: Steering) -> Result<Checked, Problem> {
    let stored = state.get(key).ok_or_else(|| Problem::not_found(TITLE))?;
    call.check_write(state, key, Some(&stored.spec))?;
    let mut spec = stored.spec::<MeshRollout>().cloned().ok_or_else(|| Problem::not_found(TITLE))?;
    let status = RolloutStatus::from_rollout(stored);
    if !call.settings().site.is_origin_of(&stored.meta.labels) {
        return match steering {
            Steering::Promote(_) => {
                Err(Problem::read_only("the global control plane runs this rollout: promote it there"))
            }
            Steering::Abort => check_stop(call, state, stored),
        };
    }
    let is_release = matches!(steering, Steering::Promote(stage) if stage as usize >= spec.strategy.stages.len())
        && status.holds_policies();
    if status.phase.has_ended() && !is_release {
        return Err(Problem::conflict(format!("rollout {} has already ended: {}", key.name, status.message)));
    }
    let patch = match steering {
        Steering::Promote(stage) => {
            spec.promoted = spec.promoted.max(Some(stage));
            let resumed = if is_release && std::mem::take(&mut spec.abort) { r#","abort":false"# } else { "" };
            format!(r#"{{"spec":{{"promoted":{stage}{resumed}}}}}"#)
        }
        Steering::Abort => {
            spec.abort = true;
            r#"{"spec":{"abort":true}}"#.to_owned()
        }
    };
    if is_read_only(MESH_ROLLOUT, call.settings()) {
        let name = display_name(stored);
        let namespace = stored.label(NAMESPACE).unwrap_or(&call.settings().system_namespace);
        let command = format!("kubectl -n {namespace} patch meshrollout {name} --type merge -p '{patch}'");
        return Err(Problem::read_only(&format!("this API is read-only. On Kubernetes, run `{command}`")));
    }
    let spec = Spec::from_typed(spec).map_err(|error| Problem::internal(TITLE, error))?;
    Ok(Checked {
        txn: Txn::new().put(key.clone(), stored.meta.labels.clone(), spec),
        title: TITLE,
        warnings: Vec::new(),
        existed: true,
    })
}

/// Takes the stage of a rollout of the global control plane back in this zone.
fn check_stop(call: &Call, state: &State, copy: &Resource) -> Result<Checked, Problem> {
    let name = display_name(copy);
    if find_stop(copy, state.in_mesh(MESH_ROLLOUT, &copy.key.mesh)).is_some() {
        return Err(Problem::conflict(format!("this zone has already stopped rollout {name}")));
    }
    let mut status = RolloutStatus { author: Some(call.user.name.to_string()), ..RolloutStatus::default() };
    status.end(RolloutPhase::Aborted, format!("a user aborted rollout {name} in this zone"), clock::now());
    let txn = call.rollouts(state).build_stop(copy, status, clock::now());
    let txn = txn.map_err(|error| Problem::internal(TITLE, error))?;
    for op in &txn.ops {
        if let Op::Put(put) = op {
            call.check_write(state, &put.key, Some(&put.spec))?;
        }
    }
    if is_read_only(MESH_ROLLOUT, call.settings()) {
        let labels = json!({MESH: copy.key.mesh, ORIGIN: ORIGIN_ZONE});
        let metadata =
            json!({"generateName": "stop-", "namespace": call.settings().system_namespace, "labels": labels});
        let stop = model::crd::build_object(MESH_ROLLOUT.name, &metadata, &json!({"stops": name}));
        return Err(Problem::read_only(&format!(
            "this API is read-only. On Kubernetes, run `echo '{stop}' | kubectl create -f -`"
        )));
    }
    Ok(Checked { txn, title: TITLE, warnings: Vec::new(), existed: true })
}
