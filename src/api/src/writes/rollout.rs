//! Creates a MeshRollout from checked writes, and promotes and aborts rollouts.

use std::collections::BTreeSet;
use std::future::ready;

use api_types::{NamedResource, PromoteRequest};
use model::kinds::mesh_rollout::{
    CREATED_BY_APPLY, MeshRollout, RolloutPolicy, RolloutStatus, RolloutStrategy, name_rollout,
};
use model::labels::{self, LabelSubject};
use model::registry::{MESH, MESH_ROLLOUT};
use model::{Change, Document, Key, Spec, Timestamp};
use rbac::AccessVerb;
use store::{DraftState, State, Txn};

use crate::openapi::operation::Payload;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::resources::list;
use crate::resources::put::{check_rollout, with_revision};
use crate::resources::writable::is_read_only;
use crate::resources::write::{self, Checked};
use crate::response::errors::Problem;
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
        .post("/meshes/{mesh}/meshrollouts/{name}/_promote", Needs::Write(&[AccessVerb::Update], MESH_ROLLOUT), promote)
        .summary("End a stage of a rollout without waiting for its pause, calls or approval")
        .body::<PromoteRequest>()
        .returns::<WriteResult<'_>>();
    routes
        .post("/meshes/{mesh}/meshrollouts/{name}/_abort", Needs::Write(&[AccessVerb::Update], MESH_ROLLOUT), abort)
        .summary("End a rollout, and give all proxies the stored policies")
        .body::<AbortRequest>()
        .returns::<WriteResult<'_>>();
}

/// The rollout of the changes in a draft, if there are any, and the transaction that creates it. That is empty if the same changes
/// are being rolled out already, as when a pipeline is repeated.
pub(super) fn create(
    call: &Call,
    draft: &DraftState,
    strategy: &RolloutStrategy,
) -> Result<(Option<NamedResource>, Txn), Problem> {
    let (changes, home) = (draft.changes(), call.rollouts(draft.base()));
    let Some(first) = changes.first().map(|change| &change.key) else { return Ok((None, Txn::new())) };
    let meshes = Vec::from_iter(BTreeSet::from_iter(changes.iter().map(|change| &*change.key.mesh)));
    if meshes.len() > 1 {
        let why = format!("changes policies of the meshes {}: roll out one mesh at a time", meshes.join(", "));
        return Err(Problem::invalid_field(TITLE, "apply", why));
    }
    let policies = changes.iter().map(|change| to_policy(change, home.system_namespace.is_some())).collect();
    let rollout = MeshRollout { policies, strategy: strategy.clone(), ..MeshRollout::default() };
    let is_same = |other: &MeshRollout| (&other.policies, &other.strategy) == (&rollout.policies, strategy);
    if let Some(same) = home.list_writing(first).find(|other| other.spec().is_some_and(is_same)) {
        return Ok((Some((&same.key).into()), Txn::new()));
    }
    check_rollout(call, home.state, &first.mesh, &rollout)?;
    let (name, suffix) = (name_rollout(&rollout, Timestamp::now()), home.system_namespace.map(|it| format!(".{it}")));
    let key = Key::new(MESH_ROLLOUT, &first.mesh, &format!("{name}{}", suffix.unwrap_or_default()));
    let spec = Spec::from_typed(rollout).map_err(|error| Problem::internal(TITLE, error))?;
    call.check_write(home.state, &key, Some(&spec))?;
    let own = [(labels::MANAGED_BY.to_owned(), CREATED_BY_APPLY.to_owned())].into();
    let all = labels::compute(&own, &LabelSubject::new(MESH_ROLLOUT, &spec, &key.mesh, &name), home.site);
    let all = all.map_err(|error| Problem::internal(TITLE, error))?;
    let violations =
        (MESH_ROLLOUT.codec.validate)(&Document { mesh: &key.mesh, name: &name, labels: &all, spec: &spec });
    violations.into_result().map_err(|violations| Problem::invalid(TITLE, violations))?;
    Ok((
        Some((&key).into()),
        Txn::new().require_absent(key.clone()).put_owned(key, all, spec, Key::global(MESH, &first.mesh)),
    ))
}

fn to_policy(Change { key, after, .. }: &Change, has_namespaces: bool) -> RolloutPolicy {
    let (name, namespace) = key.name.rsplit_once('.').filter(|_| has_namespaces).unzip();
    let policy = RolloutPolicy::new(key, after.as_deref());
    RolloutPolicy { name: name.unwrap_or(&key.name).to_owned(), namespace: namespace.map(str::to_owned), ..policy }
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
        return Err(Problem::read_only("the global control plane runs this rollout: promote or abort it there"));
    } else if status.phase.has_ended() {
        return Err(Problem::conflict(format!("rollout {} has already ended: {}", key.name, status.message)));
    }
    let patch = match steering {
        Steering::Promote(stage) => {
            spec.promoted = spec.promoted.max(Some(stage));
            format!(r#"{{"spec":{{"promoted":{stage}}}}}"#)
        }
        Steering::Abort => {
            spec.abort = true;
            r#"{"spec":{"abort":true}}"#.to_owned()
        }
    };
    if is_read_only(MESH_ROLLOUT, call.settings()) {
        let (name, namespace) = (model::kri::display_name(stored), &call.settings().system_namespace);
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
