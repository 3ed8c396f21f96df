//! `GET /history` and `GET /history/{revision}`: who may see what, and the writes that were made in zones.

use std::time::Duration;

use api_types::{HistoryChange, HistoryEntry, HistoryPage, NamedResource};
use diagnostics::{ChangeQuestion, HistoryQuestion};
use futures::future::join_all;
use history::{AGE_MAX_DAYS, HistoryFilter, PER_RESOURCE_MAX};
use model::labels::Site;
use rbac::{AccessVerb, Permissions, Right};
use status::with_timeout;
use store::{Snapshot, State};

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::paging;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not retrieve the history";
const ANONYMOUS: &str = "Authors and their addresses are shown only to users who have signed in.";
const IN_ZONE: &str = "Resources from the global control plane have their history there.";
const OF_ZONES: &str = "what was written in zones: roll it back there, with --to its last change";
const STALE: &str = "This replica cannot confirm that it has the newest writes: see `kumactl check`.";

/// The history is needed during outages too. After this time a replica answers from what it has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    routes.section = "History";
    routes
        .get_forwarded("/history", Needs::READ_ANY, list)
        .summary("List the writes of users, newest first")
        .description("A global control plane includes the writes that were made in its zones.")
        .query::<String>("mesh", "Only this mesh and its resources.")
        .query::<String>("type", "Only resources of this kind, such as `MeshTimeout`.")
        .query::<String>("name", "Only resources with this name; on Kubernetes `name` or `name.namespace`.")
        .query::<String>("author", "Only writes of this user.")
        .query::<String>("until", "Only writes up to this time, in RFC 3339.")
        .query::<String>("zone", "Only writes that were made in this zone.")
        .query::<bool>("local", "Only writes that were made at this control plane.")
        .query::<String>("timeout", "Waits less than usual for each zone, such as `500ms`.")
        .query::<usize>("size", "The number of entries on a page; 100 by default, at most 1000.")
        .query::<usize>("offset", "The number of entries to skip.")
        .returns::<HistoryPage>();
    routes
        .get_forwarded("/history/{revision}", Needs::READ_ANY, change)
        .summary("Get a write with both versions, and the writes that bring them back")
        .query::<String>("zone", "The zone in which the write was made.")
        .query::<String>("type", "If the revision wrote several resources, the kind of the one to show.")
        .query::<String>("mesh", "Its mesh.")
        .query::<String>("name", "Its name.")
        .returns::<HistoryChange>();
}

fn filter(call: &Call, count: usize) -> Result<HistoryFilter, Problem> {
    let [mesh, kind, name, author, until] =
        ["mesh", "type", "name", "author", "until"].map(|name| call.query.non_empty(name).map(str::to_owned));
    if let Some(name) = &kind {
        let kind = crate::kinds::served_kind(TITLE, name)?;
        call.permissions.check_some(&Right::on(AccessVerb::Read, kind, mesh.as_deref().unwrap_or_default(), ""))?;
    }
    if author.is_some() && call.user.is_anonymous() {
        return Err(Problem::access_denied(ANONYMOUS));
    }
    let until = until.map(|time| time.parse()).transpose();
    let until =
        until.map_err(|_| Problem::invalid_field(TITLE, "until", "expected a time such as 2026-01-31T12:00:00Z"))?;
    Ok(HistoryFilter {
        mesh,
        kind,
        name,
        author,
        until,
        with_secrets: true,
        readable: call.permissions.to_read_filter(),
        count,
    })
}

/// The filter with what the user may read in one zone.
fn filter_for_zone(call: &Call, filter: &HistoryFilter, zone: &str) -> HistoryFilter {
    HistoryFilter { readable: Permissions::clone(&call.permissions).into_zone(zone).to_read_filter(), ..filter.clone() }
}

/// A state with the writes that other replicas have acknowledged, or else the newest one here and a note.
async fn newest_state(call: &Call) -> (Snapshot, Option<String>) {
    match tokio::time::timeout(CATCH_UP_TIMEOUT, call.api.store.caught_up()).await {
        Ok(Ok(state)) => (state, None),
        Ok(Err(_)) | Err(_) => (call.api.store.snapshot(), Some(STALE.to_owned())),
    }
}

/// The parameter `zone`, unless it names this control plane.
fn other_zone(call: &Call, state: &State) -> Result<Option<String>, Problem> {
    match call.query.non_empty("zone").map(str::to_owned).filter(|zone| call.settings().site.zone() != Some(zone)) {
        Some(zone) if !call.api.status.peers.zone_names(state).contains(&zone) => {
            Err(Problem::not_found_because(TITLE, format!("zone: this control plane has no zone {zone:?}")))
        }
        zone => Ok(zone),
    }
}

async fn list(call: Call) -> Answer {
    let offset = paging::offset(&call, TITLE)?;
    let end = offset.saturating_add(paging::size(&call, TITLE)?);
    let mut filter = filter(&call, end)?;
    let (state, stale) = newest_state(&call).await;
    let mut only_zone = other_zone(&call, &state)?;
    let unknown_name = filter.describe_unknown_name(&state);
    if let Some((zone, name)) = filter.find_original(&state).filter(|_| call.api.status.peers.zones.is_some()) {
        (only_zone, filter.name) = (Some(zone), Some(name));
    }
    let (mut page, mut zones) = match only_zone {
        Some(zone) => (HistoryPage::default(), vec![zone]),
        None => (call.api.inspector.history.page(&state, &filter), call.api.status.peers.zone_names(&state)),
    };
    if call.query.get("local") == Some("true") {
        zones.clear();
    }
    page.items.iter_mut().for_each(|entry| restrict(&call, &filter, entry));
    let questions =
        Vec::from_iter(zones.iter().map(|zone| (zone, HistoryQuestion(filter_for_zone(&call, &filter, zone)))));
    let asked = join_all(questions.iter().map(|(zone, question)| call.api.status.peers.ask_zone(zone, question)));
    for ((zone, HistoryQuestion(filter)), answer) in
        questions.iter().zip(with_timeout(call.query.duration("timeout")?, asked).await)
    {
        match answer {
            Ok(mut answer) => {
                let hidden = answer.items.extract_if(.., |entry| !filter.readable.admits(&entry.resource)).count();
                answer.total = answer.total.saturating_sub(hidden);
                answer.items.iter_mut().for_each(|entry| restrict(&call, filter, entry));
                page.add_zone(zone, answer);
            }
            Err(why) => page.unknown.push(why.for_zone(zone)),
        }
    }
    page.items = page.items.into_iter().take(end).skip(offset).collect();
    page.next = (end < page.total).then(|| paging::next_url(&call, end));
    page.notes.extend(unknown_name.filter(|_| page.total == 0));
    page.notes.extend(stale);
    page.notes.extend(call.settings().site.is_federated_zone().then(|| IN_ZONE.to_owned()));
    page.notes.extend(call.user.is_anonymous().then(|| ANONYMOUS.to_owned()));
    json::bounded_response(&page)
}

async fn change(call: Call) -> Answer {
    let revision = call.param("revision").parse().map_err(|_| Problem::bad_request("revision: expected a number"))?;
    let (state, stale) = newest_state(&call).await;
    let zone = other_zone(&call, &state)?;
    let filter = filter(&call, 1)?;
    let filter = zone.as_ref().map(|zone| filter_for_zone(&call, &filter, zone)).unwrap_or(filter);
    let found = match &zone {
        None => call.api.inspector.history.change(&state, revision, &filter),
        Some(zone) => {
            let answer =
                call.api.status.peers.ask_zone(zone, &ChangeQuestion { revision, filter: filter.clone() }).await;
            answer.map_err(|why| Problem::unavailable(format!("zone {zone} does not answer: {why}")))?
        }
    };
    if let Some(stale) = stale.filter(|_| found.is_none()) {
        return Err(Problem::unavailable(stale));
    }
    let gone = || {
        let detail = format!(
            "revision {revision} is not in the history: it changed no resource that you may read, or it is no longer kept (at most \
             {AGE_MAX_DAYS} days, and {PER_RESOURCE_MAX} changes of one resource)"
        );
        Problem::not_found_because(TITLE, detail)
    };
    let mut change = found.filter(|change| filter.readable.admits(&change.entry.resource)).ok_or_else(gone)?;
    let key = change.entry.resource.key().ok_or_else(gone)?;
    let may_write = call.permissions.check_some_verb(&AccessVerb::WRITES, &key);
    restrict(&call, &filter, &mut change.entry);
    change.others.retain(|other| filter.readable.admits(other));
    if let Some(zone) = zone {
        change.entry.set_zone(&zone);
        change
            .refuse_rollback(&format!("it was written in zone {zone}: roll it back on the control plane of that zone"));
    } else if let Err(denied) = &may_write {
        change.refuse_rollback(&denied.to_string());
    } else if let Some(write) = change.undo.write.as_mut().filter(|write| write.contents.is_some()) {
        write.not_restored.extend((call.settings().site == Site::Global).then(|| OF_ZONES.to_owned()));
        if let Err(denied) = call.permissions.check_mesh(&AccessVerb::Read, &key.name) {
            change.refuse_rollback(&denied.explain("because the rollback restores them").to_string());
        }
    }
    // A former version can have what its author has removed because everybody could read it.
    if call.user.is_anonymous() && may_write.is_err() {
        change.withhold("former versions are shown only to users who have signed in");
    }
    json::bounded_response(&change)
}

/// Removes what the user may not know.
fn restrict(call: &Call, filter: &HistoryFilter, entry: &mut HistoryEntry) {
    let mesh = if entry.resource.mesh.is_empty() { &entry.resource.name } else { &entry.resource.mesh };
    entry.also.retain(|others| {
        filter.readable.admits(&NamedResource { kind: others.kind.clone(), mesh: mesh.clone(), name: String::new() })
    });
    if call.user.is_anonymous() {
        entry.author = None;
        entry.token = None;
        entry.address = None;
    }
}
