//! The handler of `POST /apply`.

use std::collections::BTreeSet;

use api_types::{ApplyReport, NamedResource, RefusedWrite, WriteAction, WriteRequest};
use axum::response::Response;
use http::Method;
use model::registry::DATAPLANE;
use model::{Change, Key};
use rollouts::CompletedWrite;
use store::{CommitError, Revision, State, Txn};

use super::draft::{DraftWrites, Purpose, add_warnings, list_errors, read_request};
use super::rollout;
use crate::request::audit::{AuditedWrite, with_detail};
use crate::request::body::BodyKind;
use crate::request::call::Call;
use crate::request::commit::{SKIP_STAGES, SKIP_STAGES_HELP};
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::resources::write::ATTEMPTS_MAX;
use crate::response::errors::{Problem, respond_refused};
use crate::response::json;
use crate::response::write_result::with_revision;

const TITLE: &str = "Could not apply the resources";

/// Adds the route.
pub(crate) fn add(routes: &mut Routes) {
    routes
        .on(Method::POST, "/apply", Needs::WRITE_ANY, BodyKind::Resource, apply)
        .summary("Write several resources in one transaction, or roll them out in stages")
        .description("If one write is refused, none is made, and the error lists all in `refused`. Unchanged resources are not written.")
        .query::<bool>(SKIP_STAGES, SKIP_STAGES_HELP)
        .body::<WriteRequest>()
        .returns::<ApplyReport>();
}

async fn apply(call: Call) -> Answer {
    let request = read_request(&call).await?;
    let mut attempts = 1..ATTEMPTS_MAX;
    loop {
        // A replica that is cut off must not report that nothing has to change.
        let base = call.acknowledged_state().await?;
        let DraftWrites { draft, ops, read, direct, outcomes, refused, .. } =
            DraftWrites::run(&call, &request, Purpose::Commit, base).await;
        if let Some((_, first)) = refused.first() {
            return Ok(refuse(first.clone(), refused));
        }
        let mut report = ApplyReport { revision: None, resources: outcomes, rollout: None, held_by: Vec::new() };
        let mut txn = Txn { ops, ..Txn::new() };
        if let Some(strategy) = &request.rollout {
            (report.rollout, txn) = rollout::create(&call, &draft, strategy, &request.accept)?;
        }
        let newest = call.api.store.snapshot();
        let completed = call.complete_write(&newest, &direct, txn)?;
        add_warnings(&mut report.resources, completed.list_warnings());
        let CompletedWrite { txn, holds, .. } = completed;
        report.held_by = Vec::from_iter(BTreeSet::from_iter(holds.iter().map(|(_, rollout)| rollout.into())));
        let Some(first) = txn.ops.first().map(|op| op.key().clone()) else { return Ok(respond(&report)) };
        let named = report.resources.iter().map(|outcome| &outcome.resource).chain(&report.rollout);
        let subjects = BTreeSet::from_iter(named.filter_map(NamedResource::key));
        let txn = require_unchanged(txn, [draft.base(), &newest], read);
        match call.commit_recorded(txn, &subjects).await? {
            Ok(committed) => return Ok(respond(&ApplyReport { revision: Some(committed.revision.0), ..report })),
            Err(CommitError::Guard(_)) if attempts.next().is_some() => {}
            Err(CommitError::Refused(why)) if subjects.len() > 1 => {
                return Err(Problem::refused(TITLE, format_args!("{why}: apply fewer resources at a time")));
            }
            Err(error) => return Err(Problem::from_commit(TITLE, &first, &error)),
        }
    }
}

/// Checking many documents takes long, and controllers write statuses meanwhile. That is no conflict, except for a Dataplane,
/// whose status a write replaces.
fn require_unchanged(txn: Txn, [base, newest]: [&State; 2], read: BTreeSet<Key>) -> Txn {
    read.into_iter().fold(txn, |txn, key| {
        let change = Change { before: base.get(&key).cloned(), after: newest.get(&key).cloned(), key };
        let may_follow = !change.alters_content() && change.key.kind != DATAPLANE;
        txn.require_as_in(if may_follow { newest } else { base }, change.key)
    })
}

fn audit(resource: &NamedResource, action: &'static str, problem: Option<Problem>) -> AuditedWrite {
    AuditedWrite {
        resource: resource.key().map_or_else(|| resource.kind.clone(), |key| key.to_string()),
        action,
        problem,
    }
}

fn respond(report: &ApplyReport) -> Response {
    let mut response = json::response(report);
    let Some(revision) = report.revision else { return response };
    let writes = report.resources.iter().filter_map(|outcome| {
        let action = match outcome.action {
            WriteAction::Created => "create",
            WriteAction::Updated => "update",
            WriteAction::Deleted => "delete",
            WriteAction::Unchanged | WriteAction::Refused | WriteAction::Skipped => return None,
        };
        Some(audit(&outcome.resource, action, None))
    });
    response.extensions_mut().insert(Vec::from_iter(writes));
    if let Some(rollout) = &report.rollout {
        response = with_detail(response, format!("in stages, by rollout {}", rollout.name));
    }
    with_revision(response, Revision(revision))
}

fn refuse(first: Problem, mut refused: Vec<(NamedResource, Problem)>) -> Response {
    let omitted = refused.len().saturating_sub(model::VIOLATIONS_MAX);
    refused.truncate(model::VIOLATIONS_MAX);
    if let Some((_, last)) = refused.last_mut().filter(|_| omitted > 0) {
        last.detail += &format!("; {omitted} more resources were refused, and are not listed");
    }
    let lines =
        Vec::from_iter(refused.iter().map(|(resource, problem)| audit(resource, "write", Some(problem.clone()))));
    let writes = refused.into_iter().map(|(resource, Problem { title, detail, violations, .. })| {
        let errors = list_errors(violations);
        RefusedWrite { resource, title, detail, errors }
    });
    let mut response = respond_refused(first, writes.collect());
    response.extensions_mut().insert(lines);
    response
}
