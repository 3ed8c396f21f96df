//! Checks writes as `PUT`, `DELETE` and the admission webhooks do, and applies them to a draft.

use std::sync::Arc;

use answers::preview::field_changes;
use api_types::{Excerpt, NamedResource, WriteAction, WriteOutcome, WriteViolation};
use model::labels::NAMESPACE;
use model::{Change, Key, Resource, Scope, Timestamp, registry};
use serde_json::{Value, json};
use store::{CommitError, DraftState, Put, QuotaTracker, Snapshot, StatusChange, Txn};

use crate::request::call::Call;
use crate::resources::writable::{elsewhere, is_read_only};
use crate::resources::write::{Checked, check_not_internal};
use crate::resources::{admission, delete, put, sources};
use crate::response::errors::Problem;
use crate::state::preview::{ObjectAdmission, ObjectRefusal};

/// What is done with a document.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Apply,
    Delete,
}

/// The writes of one request.
pub(super) struct DraftWrites<'a> {
    call: &'a Call,
    quotas: QuotaTracker,
    pub(super) draft: DraftState,
}

impl<'a> DraftWrites<'a> {
    pub(super) fn new(call: &'a Call, base: Snapshot) -> Self {
        Self { call, quotas: call.settings().quotas.for_draft(&base), draft: DraftState::new(base, Timestamp::now()) }
    }

    /// Applies one write, unless it is refused.
    pub(super) async fn write(&mut self, verb: Verb, document: Value) -> WriteOutcome {
        let text = |paths: [&str; 2]| {
            paths.iter().find_map(|it| document.pointer(it)?.as_str()).unwrap_or_default().to_owned()
        };
        let (kind, name) = (text(["/kind", "/type"]), text(["/name", "/metadata/name"]));
        let named = NamedResource { kind, mesh: text(["/mesh", "/metadata/labels/kuma.io~1mesh"]), name };
        let key = match self.key(&document, &named) {
            Ok(Some(key)) => key,
            Ok(None) => return WriteOutcome::new(named, WriteAction::Skipped),
            Err(problem) => return refused_outcome(named, problem),
        };
        let before = self.draft.state().get(&key).cloned();
        let written = self.check(verb, &key, document).await.and_then(|Checked { txn, title, warnings, .. }| {
            self.draft
                .apply(&txn)
                .map_err(|failure| Problem::from_commit(title, &key, &CommitError::Guard(failure)))?;
            Ok(warnings)
        });
        match written {
            Ok(warnings) => WriteOutcome {
                warnings,
                ..outcome(&Change { before, after: self.draft.state().get(&key).cloned(), key })
            },
            Err(problem) => refused_outcome((&key).into(), problem),
        }
    }

    fn key(&self, document: &Value, named: &NamedResource) -> Result<Option<Key>, Problem> {
        if let Some(objects) = self.call.api.preview.objects.as_ref().filter(|_| is_object(document)) {
            return objects.key(document).map_err(|why| refused(&why));
        }
        let kind = crate::kinds::served_kind(admission::TITLE, &named.kind)?;
        Ok(Some(Key::new(kind, if kind.scope == Scope::Mesh { &named.mesh } else { "" }, &named.name)))
    }

    async fn check(&self, verb: Verb, key: &Key, document: Value) -> Result<Checked, Problem> {
        let (settings, state) = (self.call.settings(), self.draft.state());
        self.call.may_write(key)?;
        check_not_internal(key)?;
        let is_for_kubectl = is_object(&document) || verb == Verb::Delete && settings.read_only;
        if let Some(objects) = self.call.api.preview.objects.as_deref().filter(|_| is_for_kubectl) {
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
        let (state, title) = (self.draft.state(), admission::TITLE);
        let existed = state.get(key).is_some();
        if verb == Verb::Delete {
            state.get(key).ok_or_else(|| Problem::not_found(title))?;
            objects.delete(state, key).map_err(|why| refused(&why))?;
            return Ok(Checked { txn: Txn::new().delete(key.clone()), title, warnings: Vec::new(), existed });
        }
        let (Resource { meta, spec, .. }, mut warnings) =
            objects.put(state, key, object).map_err(|why| refused(&why))?;
        // Kubernetes has not authorized the user, so the rules of this API decide which secrets the preview may read.
        sources::check(self.call, key, &meta.labels, &spec, state)?;
        warnings.extend(put::policy_warnings(state, key, &meta.labels, &spec));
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

/// Whether a document has the form of Kubernetes.
pub(super) fn is_object(document: &Value) -> bool {
    document.get("kind").is_some()
}

fn refused_outcome(resource: NamedResource, Problem { title, detail, violations, .. }: Problem) -> WriteOutcome {
    let mut errors: Vec<_> =
        violations.into_iter().map(|it| WriteViolation { field: it.field, message: it.message }).collect();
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
