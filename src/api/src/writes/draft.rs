//! Checks writes as `PUT`, `DELETE` and the admission webhooks do, and applies them to a draft.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use analysis::preview::field_changes;
use api_types::{ApplySet, Excerpt, NamedResource, WriteAction, WriteOutcome, WriteRequest, WriteViolation};
use model::kinds::mesh_rollout::explain_unstageable;
use model::kinds::references::redact_inline_keys;
use model::labels::NAMESPACE;
use model::{Change, Key, Resource, Scope, registry};
use rbac::{AccessVerb, PUT_VERBS};
use serde_json::{Value, json};
use store::{CommitError, DraftState, Guard, Op, Put, QuotaTracker, Snapshot, StatusChange, Txn};

use super::apply_set;
use super::unchanged::is_unchanged;
use crate::request::call::Call;
use crate::resources::writable::{elsewhere, is_read_only};
use crate::resources::write::{Checked, check_not_internal, check_protection};
use crate::resources::{admission, delete, put, sources};
use crate::response::errors::Problem;
use crate::state::preview::{ObjectAdmission, ObjectRefusal};

/// What is done with a document.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Apply,
    Delete,
}

/// What the writes are for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// They may also be those of kubectl.
    Preview,
    Commit,
}

/// The writes of one request.
pub(super) struct DraftWrites<'a> {
    call: &'a Call,
    request: &'a WriteRequest,
    objects: Option<&'a dyn ObjectAdmission>,
    quotas: QuotaTracker,
    pub(super) draft: DraftState,
    /// The operations that change something.
    pub(super) ops: Vec<Op>,
    /// The resources that these depend on.
    pub(super) read: BTreeSet<Key>,
    /// The policies and rollouts that are written directly, and not by a rollout of this request.
    pub(super) direct: Vec<Key>,
    pub(super) outcomes: Vec<WriteOutcome>,
    pub(super) refused: Vec<(NamedResource, Problem)>,
}

/// The body of `POST /preview` or `POST /apply`.
pub(super) async fn read_request(call: &Call) -> Result<WriteRequest, Problem> {
    let own = call.clone();
    let parse = move || {
        admission::check_parsed_size(&own.body).map_err(Problem::bad_request)?;
        let request: WriteRequest = own.json_body()?;
        let mut violations = model::input::duplicate_fields(&String::from_utf8_lossy(&own.body));
        violations.append(apply_set::check_request(&request));
        request.rollout.iter().for_each(|strategy| violations.nest("rollout", strategy.check()));
        if request.rollout.is_none() && !request.accept.is_empty() {
            violations
                .add("accept", "needs `rollout`: for automatic rollouts, use the labels accept.rollout.kuma.io/CALLER");
        }
        violations.into_result().map(|()| request).map_err(|violations| Problem::invalid(admission::TITLE, violations))
    };
    call.compute(parse).await?
}

impl<'a> DraftWrites<'a> {
    /// Applies the writes that are not refused to a draft of `base`.
    pub(super) async fn run(call: &'a Call, request: &'a WriteRequest, purpose: Purpose, base: Snapshot) -> Self {
        let mut writes = Self {
            call,
            request,
            objects: call.api.preview.objects.as_deref().filter(|_| purpose == Purpose::Preview),
            quotas: call.settings().quotas.for_draft(&base),
            draft: DraftState::new(base, clock::now()),
            ops: Vec::new(),
            read: BTreeSet::new(),
            direct: Vec::new(),
            outcomes: Vec::new(),
            refused: Vec::new(),
        };
        writes.write_all(Verb::Apply, &request.apply).await;
        writes.write_all(Verb::Delete, &request.delete).await;
        if let Some(set) = request.set.as_ref().filter(|set| set.prune) {
            writes.prune(set).await;
        }
        writes.check_together();
        writes.warn_of_policies().await;
        // With stages, asking for the stored version again is how a pipeline takes a change back.
        let direct = writes.outcomes.iter().filter(|it| {
            request.rollout.is_none() && it.action != WriteAction::Refused || it.action == WriteAction::Unchanged
        });
        let keys = direct.filter_map(|outcome| outcome.resource.key());
        writes.direct = keys.filter(|key| key.kind.is_policy || key.kind == registry::MESH_ROLLOUT).collect();
        writes
    }

    async fn prune(&mut self, set: &ApplySet) {
        let kept = self.outcomes.iter().filter_map(|outcome| outcome.resource.key()).collect();
        let mut unwritten = &apply_set::list_unwritten(self.call.rollouts(self.draft.base()), set) - &kept;
        let mut pruned = apply_set::list_pruned(self.draft.state(), &self.call.settings().site, set, &kept);
        let permissions = &self.call.permissions;
        // The team of another mesh may have chosen the same name for its set.
        unwritten.retain(|key| permissions.may_write_in(&key.mesh));
        pruned.retain(|key| permissions.may_write_in(&key.mesh));
        // The refusal must not tell the name of a secret.
        if let Some(key) =
            unwritten.iter().chain(&pruned).find(|key| self.call.check_write(self.draft.state(), key, None).is_err())
        {
            let denied = permissions.deny(format!("the right DELETE on every {} of the set {:?}", key.kind, set.name));
            let resource = NamedResource { name: String::new(), ..key.into() };
            return self
                .refuse(resource, denied.explain("or another name for the set if another team uses this one").into());
        }
        self.outcomes.extend(unwritten.iter().map(|key| WriteOutcome::new(key.into(), WriteAction::Unchanged)));
        self.write_all(Verb::Delete, &Vec::from_iter(pruned.iter().map(|key| json!(NamedResource::from(key))))).await;
    }

    /// Roles with their bindings, and ports with their policies, are checked at the end, so their order does not matter.
    fn check_together(&mut self) {
        for outcome in
            self.outcomes.iter_mut().filter(|it| ![WriteAction::Refused, WriteAction::Unchanged].contains(&it.action))
        {
            let Some(key) = outcome.resource.key() else { continue };
            let mut result = self.call.check_roles_after(self.draft.state(), &key, admission::TITLE);
            // Kubernetes writes one object at a time, so its webhook cannot refuse this.
            if self.objects.is_none() {
                result = result.and_then(|()| check_protection(&self.draft, &key, admission::TITLE));
            }
            if let Err(problem) = result {
                self.refused.push((outcome.resource.clone(), problem.clone()));
                *outcome = refused_outcome(outcome.resource.clone(), problem);
            }
        }
    }

    /// A policy may rely on what comes later in the request.
    async fn warn_of_policies(&mut self) {
        let state = self.draft.state();
        let mut list_warnings = put::policy_warnings(self.call, [self.draft.base(), state]);
        for outcome in
            self.outcomes.iter_mut().take(self.request.apply.len()).filter(|it| it.action != WriteAction::Refused)
        {
            let Some(policy) = outcome.resource.key().and_then(|key| state.get(&key)) else { continue };
            outcome.warnings.extend(list_warnings(policy));
            tokio::task::yield_now().await;
        }
    }

    fn refuse(&mut self, resource: NamedResource, problem: Problem) {
        self.refused.push((resource.clone(), problem.clone()));
        self.outcomes.push(refused_outcome(resource, problem));
    }

    async fn write_all(&mut self, verb: Verb, documents: &[Value]) {
        for document in documents {
            let text = |paths: [&str; 2]| {
                paths.iter().find_map(|it| document.pointer(it)?.as_str()).unwrap_or_default().to_owned()
            };
            let kind = text(["/kind", "/type"]);
            let name = text(["/name", "/metadata/name"]);
            let named = NamedResource { kind, mesh: text(["/mesh", "/metadata/labels/kuma.io~1mesh"]), name };
            let written = match self.key(document, &named) {
                Ok(Some(key)) => self.write(verb, &key, document.clone()).await.map_err(|it| ((&key).into(), it)),
                Ok(None) => Ok(WriteOutcome::new(named, WriteAction::Skipped)),
                Err(problem) => Err((named, problem)),
            };
            match written {
                Ok(outcome) => self.outcomes.push(outcome),
                Err((resource, problem)) => self.refuse(resource, problem),
            }
            // A directory can have thousands of resources, and this thread also serves proxies.
            tokio::task::yield_now().await;
        }
    }

    async fn write(&mut self, verb: Verb, key: &Key, mut document: Value) -> Result<WriteOutcome, Problem> {
        self.call
            .permissions
            .check_some_verb(if verb == Verb::Apply { &PUT_VERBS } else { &[AccessVerb::Delete] }, key)?;
        let state = self.draft.state();
        let before = self.draft.state().get(key).cloned();
        if let Some(set) = self.request.set.as_ref().filter(|_| verb == Verb::Apply) {
            apply_set::add_label(&mut document, key.kind, set, before.as_deref())?;
        }
        let mut checked = self.check(verb, key, document).await?;
        let contents = (verb == Verb::Delete).then(|| delete::list_contents(self.call, state, key)).flatten();
        if verb == Verb::Delete {
            delete::check_contents(state, key, self.request.cascade)?;
        } else if self.request.skip_defaults && key.kind == registry::MESH && before.is_none() {
            checked.txn.ops.retain(|op| op.key() == key || op.key().kind == registry::SECRET);
        }
        if checked.txn.ops.iter().all(|op| is_unchanged(state, op)) {
            checked.txn = Txn::new();
        } else if let Some(why) = self.request.rollout.as_ref().and(explain_unstageable(key.kind)) {
            return Err(Problem::invalid_field(admission::TITLE, "type", why));
        }
        let Checked { txn, title, mut warnings, .. } = checked;
        self.draft.apply(&txn).map_err(|failure| Problem::from_commit(title, key, &CommitError::Guard(failure)))?;
        self.read.extend(txn.guards.iter().filter_map(Guard::key).chain(txn.ops.iter().map(Op::key)).cloned());
        self.ops.extend(txn.ops);
        let is_assumed = self.call.permissions.is_write_assumed(key);
        let has_hidden_keys = |stored| is_assumed && redact_inline_keys(stored).is_some();
        let is_readable = before.as_deref().is_none_or(|it| self.call.permissions.may_read(it) && !has_hidden_keys(it));
        let outcome = outcome(&Change { before, after: self.draft.state().get(key).cloned(), key: key.clone() });
        let fields = if is_readable { outcome.fields } else { Excerpt::new([]) };
        if is_assumed && outcome.action != WriteAction::Unchanged {
            warnings.push("your roles let you preview this change, but not write it".to_owned());
        }
        Ok(WriteOutcome { fields, warnings, contents, ..outcome })
    }

    fn key(&self, document: &Value, named: &NamedResource) -> Result<Option<Key>, Problem> {
        if let Some(objects) = self.objects.filter(|_| is_object(document)) {
            return objects.key(document).map_err(|why| refused(&why));
        }
        let kind = crate::kinds::served_kind(admission::TITLE, &named.kind)?;
        Ok(Some(Key::new(kind, if kind.scope == Scope::Mesh { &named.mesh } else { "" }, &named.name)))
    }

    async fn check(&self, verb: Verb, key: &Key, document: Value) -> Result<Checked, Problem> {
        let settings = self.call.settings();
        let state = self.draft.state();
        check_not_internal(key)?;
        let is_for_kubectl = is_object(&document) || verb == Verb::Delete && settings.read_only;
        if let Some(objects) = self.objects.filter(|_| is_for_kubectl) {
            return self.check_object(objects, verb, key, document);
        }
        if is_read_only(key.kind, settings) {
            return Err(Problem::read_only(elsewhere(&settings.site)));
        }
        if key.kind.scope == Scope::Mesh && state.get(&Key::global(registry::MESH, &key.mesh)).is_none() {
            return Err(Problem::mesh_missing(admission::TITLE, &key.mesh));
        }
        if verb == Verb::Delete {
            return delete::checked(self.call, key, state);
        }
        let call = Call { body: document.to_string().into(), if_match: None, ..self.call.clone() };
        let body = admission::admit(&call, key.kind).await?;
        let checked = put::checked(&call, key, &body, Arc::new(state.clone())).await?;
        self.check_quota(&checked.txn).map(|()| checked)
    }

    fn check_object(
        &self,
        objects: &dyn ObjectAdmission,
        verb: Verb,
        key: &Key,
        object: Value,
    ) -> Result<Checked, Problem> {
        let state = self.draft.state();
        let title = admission::TITLE;
        let existed = state.get(key).is_some();
        if verb == Verb::Delete {
            self.call.check_write(state, key, None)?;
            let warnings =
                delete::list_warnings(self.call, state, state.get(key).ok_or_else(|| Problem::not_found(title))?);
            objects.delete(state, key).map_err(|why| refused(&why))?;
            return Ok(Checked { txn: Txn::new().delete(key.clone()), title, warnings, existed });
        }
        let (Resource { meta, spec, .. }, warnings) = objects.put(state, key, object).map_err(|why| refused(&why))?;
        // Kubernetes has not authorized the user, so the rules of this API decide which secrets the preview may read.
        self.call.check_write(state, key, Some(&spec))?;
        sources::check(self.call, key, &meta.labels, &spec, state)?;
        let is_of_tenant = meta.labels.get(NAMESPACE).is_some_and(|own| *own != self.call.settings().system_namespace);
        let put =
            Put { key: key.clone(), labels: meta.labels, spec, status: StatusChange::Keep, owner: None, times: None };
        let txn = Txn::new().put_with(put);
        if is_of_tenant {
            self.check_quota(&txn)?;
        }
        Ok(Checked { txn, title, warnings, existed })
    }

    fn check_quota(&self, txn: &Txn) -> Result<(), Problem> {
        self.quotas.check(self.draft.state(), txn).map_err(|error| Problem::quota_exceeded(&error))
    }
}

/// Adds each warning to the outcome of its resource.
pub(super) fn add_warnings(outcomes: &mut [WriteOutcome], warnings: Vec<(Key, String)>) {
    if warnings.is_empty() {
        return;
    }
    let mut by_key = BTreeMap::from_iter(outcomes.iter_mut().rev().filter_map(|it| Some((it.resource.key()?, it))));
    for (key, warning) in warnings {
        if let Some(outcome) = by_key.get_mut(&key) {
            outcome.warnings.push(warning);
        }
    }
}

/// Whether a document has the form of Kubernetes.
pub(super) fn is_object(document: &Value) -> bool {
    document.get("kind").is_some()
}

pub(super) fn list_errors(violations: Vec<model::Violation>) -> Vec<WriteViolation> {
    violations.into_iter().map(|it| WriteViolation { field: it.field, message: it.message }).collect()
}

fn refused_outcome(resource: NamedResource, Problem { title, detail, violations, .. }: Problem) -> WriteOutcome {
    let mut errors = list_errors(violations);
    if errors.is_empty() {
        errors.push(WriteViolation { field: String::new(), message: format!("{title}: {}", detail.trim_end()) });
    }
    WriteOutcome { errors, ..WriteOutcome::new(resource, WriteAction::Refused) }
}

fn refused(why: &ObjectRefusal) -> Problem {
    match why.downcast_ref::<model::Violations>() {
        Some(violations) => Problem::invalid(admission::TITLE, violations.clone()),
        None => Problem::invalid_because(admission::TITLE, why.to_string()),
    }
}

/// Describes a change of labels and spec.
pub(super) fn outcome(Change { key, before, after }: &Change) -> WriteOutcome {
    let (before, after) = match (before, after) {
        (Some(before), Some(after)) if Arc::ptr_eq(before, after) => {
            return WriteOutcome::new(key.into(), WriteAction::Unchanged);
        }
        (Some(before), Some(after)) => (before, after),
        (None, _) => return WriteOutcome::new(key.into(), WriteAction::Created),
        (_, None) => return WriteOutcome::new(key.into(), WriteAction::Deleted),
    };
    let [old, new] = [before, after].map(|resource| {
        json!({"labels": resource.meta.labels, "spec": serde_json::from_str::<Value>(resource.spec.json()).ok()})
    });
    let action = if old == new { WriteAction::Unchanged } else { WriteAction::Updated };
    let fields = if key.kind.admin_only { Vec::new() } else { field_changes(&old, &new, &[]) };
    WriteOutcome { fields: Excerpt::new(fields), ..WriteOutcome::new(key.into(), action) }
}
