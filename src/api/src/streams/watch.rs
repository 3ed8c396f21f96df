//! `?watch=true` on lists: every change after a revision, in order.

use std::collections::VecDeque;
use std::sync::Arc;

use model::{Change, Key, Kind, Resource, document, registry};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};
use serde_with::skip_serializing_none;
use store::{Revision, State};
use tokio::time::Instant;

use super::subscription::{EventSource, HEARTBEAT, StreamEnd, StreamEndReason, Subscription, frame};
use crate::request::call::Call;
use crate::request::filters::Filters;
use crate::request::paging;
use crate::request::routes::Answer;
use crate::resources::{list, sources};
use crate::response::errors::Problem;

const TITLE: &str = "Could not watch resources";
const LIST_AGAIN: &str = "watch without 'from' to get all current resources and the changes after them";

/// About so many bytes of resources are rendered at once. The rest waits until the client has read them.
const CHUNK_LEN: usize = 64 << 10;

#[derive(Clone, Copy, Default, Serialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
enum ListEventType {
    Added,
    Modified,
    Deleted,
    #[default]
    Bookmark,
    End,
}

/// An event of a watch.
#[skip_serializing_none]
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct ListEvent {
    r#type: ListEventType,
    /// All changes up to this revision were sent: resume with it as `from`. Of several events of one revision, only the last has it.
    revision: Option<u64>,
    /// Comes with `revision`, and changes with it. It tells that revision from the same number in a store that was restored.
    epoch: Option<String>,
    /// An item of the list. For `DELETED`, its last version in the list.
    resource: Option<Map<String, Value>>,
    end: Option<StreamEnd>,
}

/// `GET` of a list of stored resources, which is a watch on request.
pub(crate) async fn list_or_watch(call: Call, kind: Kind) -> Answer {
    if paging::is_watch(&call)? { watch(call, kind).await } else { list::list(call, kind).await }
}

async fn watch(call: Call, kind: Kind) -> Answer {
    if let Some(name) = ["size", "offset", "after"].into_iter().find(|name| call.query.get(name).is_some()) {
        return Err(Problem::bad_request(format!("{name}: a watch has no pages; remove this parameter")));
    }
    let from = call.query.get("from").map(|from| from.parse().map(Revision)).transpose();
    let from =
        from.map_err(|_| Problem::bad_request("from: expected a revision, such as the Kuma-Revision of a list"))?;
    let filters = Filters::parse(&call, kind, TITLE)?;
    let mesh = call.param("mesh").to_owned();
    let subscription = Subscription::open(call).await?;
    if let Some(stale) = subscription.stale() {
        return Err(Problem::unavailable(stale));
    }
    let call = &subscription.call;
    let mut state = call.state_for(kind).await?;
    if from > Some(state.revision()) {
        // The client may come from a replica that is ahead of this one.
        state = call.acknowledged_state().await?;
    }
    let read = from.unwrap_or(state.revision());
    check_start(call, &state, read)?;
    let mut source = WatchSource { kind, mesh, filters, read, unsent: VecDeque::new(), bookmark_at: Instant::now() };
    let mut past = state.since(read).into_iter().flatten().flat_map(|batch| &batch.changes);
    // A previous version can have what its author has removed because everybody could read it.
    if call.user.is_anonymous() && past.any(|change| source.event(change).is_some()) {
        return Err(Problem::revision_gone(format!(
            "previous versions are shown only to users who have signed in; {LIST_AGAIN}"
        )));
    }
    if from.is_none() {
        let listed = state.list_kind(kind).filter(|resource| source.lists(resource));
        source.unsent = listed.map(|resource| (ListEventType::Added, Arc::clone(resource), None)).collect();
    }
    Ok(subscription.respond(source))
}

/// Checks that the changes after `from` are known, and that the mesh exists or was deleted by one of them.
fn check_start(call: &Call, state: &State, from: Revision) -> Result<(), Problem> {
    let is_same_history = call.query.get("epoch").is_none_or(|asked| epoch(state, from).as_deref() == Some(asked));
    let Some(batches) = state.since(from).filter(|_| is_same_history) else {
        return Err(Problem::revision_gone(format!(
            "this replica does not have the changes after revision {from}, which is too old, from another store, or lost in a restore; {LIST_AGAIN}"
        )));
    };
    let mesh = Key::global(registry::MESH, call.param("mesh"));
    match call.mesh(state) {
        Err(missing) if !mesh.name.is_empty() && batches.flat_map(|it| &it.changes).all(|it| it.key != mesh) => {
            Err(missing)
        }
        _ => Ok(()),
    }
}

/// The fingerprint of a revision; `None` if the changes after it are not kept, so that no watch can resume there.
fn epoch(state: &State, revision: Revision) -> Option<String> {
    state.fingerprint_at(revision).map(|fingerprint| format!("{:016x}", fingerprint.0))
}

/// The type, resource and revision of an event that is not rendered yet.
type UnsentEvent = (ListEventType, Arc<Resource>, Option<Revision>);

struct WatchSource {
    kind: Kind,
    /// Empty for kinds of global scope.
    mesh: String,
    filters: Filters,
    /// The events up to this revision were sent, or are in `unsent`.
    read: Revision,
    /// The rest of the initial list, or of one revision.
    unsent: VecDeque<UnsentEvent>,
    /// When the next bookmark is due. The first one marks the end of the initial list.
    bookmark_at: Instant,
}

impl WatchSource {
    fn lists(&self, resource: &Resource) -> bool {
        resource.key.kind == self.kind
            && (self.mesh.is_empty() || *resource.key.mesh == self.mesh)
            && self.filters.admit(resource)
    }

    fn event(&self, change: &Change) -> Option<UnsentEvent> {
        let (event_type, resource) =
            match [&change.before, &change.after].map(|it| it.as_ref().filter(|it| self.lists(it))) {
                [None, None] => return None,
                [None, Some(after)] => (ListEventType::Added, after),
                [Some(_), Some(after)] => (ListEventType::Modified, after),
                [Some(before), None] => (ListEventType::Deleted, before),
            };
        Some((event_type, Arc::clone(resource), None))
    }

    /// Reads up to the next revision that changes the list.
    fn advance(&mut self, state: &State) -> Result<(), StreamEnd> {
        let Some(batches) = state.since(self.read) else {
            return Err(StreamEndReason::Gone.because(format!(
                "the watch has fallen behind, and the changes after revision {} are no longer kept; {LIST_AGAIN}",
                self.read
            )));
        };
        for batch in batches {
            self.read = batch.revision;
            self.unsent = batch.changes.iter().filter_map(|change| self.event(change)).collect();
            if let Some((_, _, revision)) = self.unsent.back_mut() {
                *revision = Some(batch.revision);
                break;
            }
        }
        Ok(())
    }

    /// The next events; none if there is no change, or a bookmark comes first.
    fn take_chunk(&mut self, state: &State, is_bookmark_due: bool) -> Result<Vec<UnsentEvent>, StreamEnd> {
        let mut chunk = Vec::new();
        let mut len = 0;
        while len < CHUNK_LEN {
            if self.unsent.is_empty() && !is_bookmark_due {
                self.advance(state)?;
            }
            let Some(event) = self.unsent.pop_front() else { break };
            len += store::memory_of(&event.1.meta.labels, &event.1.spec, event.1.status.as_ref());
            chunk.push(event);
        }
        Ok(chunk)
    }
}

impl EventSource for WatchSource {
    async fn next(&mut self, subscription: &Subscription) -> Result<String, StreamEnd> {
        let call = Arc::clone(&subscription.call);
        // Not updated after a wait, so that a bookmark includes the revisions of other kinds during it.
        let is_bookmark_due = self.bookmark_at <= Instant::now();
        let chunk = loop {
            let state = subscription.state()?;
            if let Some(stale) = subscription.stale() {
                return Err(StreamEndReason::Stale.because(stale));
            }
            let chunk = self.take_chunk(&state, is_bookmark_due)?;
            if !chunk.is_empty() {
                break chunk;
            }
            if self.bookmark_at <= Instant::now() {
                self.bookmark_at = Instant::now() + HEARTBEAT;
                let revision = Some(self.read.0);
                let epoch = epoch(&state, self.read);
                return Ok(frame(&ListEvent { revision, epoch, ..ListEvent::default() }));
            }
            drop(state);
            subscription.wait(self.read, self.bookmark_at).await;
        };
        let (pool, key) = call.api.queues.pool(&call.user, &call.client);
        let render = move || chunk.iter().map(|event| render(&call, event)).collect::<Result<String, _>>();
        let text = pool.wait_and_run(&key, render).await.ok().and_then(Result::ok);
        text.ok_or_else(|| {
            StreamEndReason::Failed.because("could not render a resource; see the log of the control plane")
        })
    }

    fn last(&self, end: StreamEnd) -> String {
        frame(&ListEvent { r#type: ListEventType::End, end: Some(end), ..ListEvent::default() })
    }
}

fn render(call: &Call, (event_type, resource, revision): &UnsentEvent) -> Result<String, Problem> {
    let document = document::render(&*sources::redact_for_client(call, resource)?);
    let resource = serde_json::from_str(&document).map_err(|error| Problem::internal(TITLE, error))?;
    let epoch = revision.and_then(|revision| epoch(&call.api.store.snapshot(), revision));
    Ok(frame(&ListEvent { r#type: *event_type, revision: revision.map(|it| it.0), epoch, resource, end: None }))
}
