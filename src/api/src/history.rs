//! `GET /history` and `GET /history/{revision}`: who may see what, and the writes that were made in zones.

use std::time::Duration;

use api_types::{HistoryChange, HistoryEntry, HistoryPage};
use history::{AGE_MAX_DAYS, HistoryFilter, PER_RESOURCE_MAX};
use inspection::{ChangeQuestion, HistoryQuestion};
use model::registry::{self, SECRET};
use status::{Gathered, with_timeout};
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
const STALE: &str = "This replica cannot confirm that it has the newest writes: see `kumactl check`.";

/// The history is needed during outages too. After this time a replica answers from what it has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    routes.section = "History";
    routes
        .get_forwarded("/history", Needs::PerItem, list)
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
        .get_forwarded("/history/{revision}", Needs::PerItem, change)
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
        call.may_read(crate::kinds::served_kind(TITLE, name)?)?;
    }
    if author.is_some() && call.user.is_anonymous() {
        return Err(Problem::access_denied(ANONYMOUS));
    }
    let until = until.map(|time| time.parse()).transpose();
    let until =
        until.map_err(|_| Problem::invalid_field(TITLE, "until", "expected a time such as 2026-01-31T12:00:00Z"))?;
    Ok(HistoryFilter { mesh, kind, name, author, until, with_secrets: call.may_read(SECRET).is_ok(), count })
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
        Some(zone) if !call.api.status.zone_names(state).contains(&zone) => {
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
    let (mut only_zone, unknown_name) = (other_zone(&call, &state)?, filter.describe_unknown_name(&state));
    if let Some((zone, name)) = filter.find_original(&state).filter(|_| call.api.status.zones.is_some()) {
        (only_zone, filter.name) = (Some(zone), Some(name));
    }
    let (mut page, mut zones) = match only_zone {
        Some(zone) => (HistoryPage::default(), vec![zone]),
        None => (call.api.inspector.history.page(&state, &filter), call.api.status.zone_names(&state)),
    };
    if call.query.get("local") == Some("true") {
        zones.clear();
    }
    let (timeout, question) = (call.query.duration("timeout")?, HistoryQuestion(filter));
    let Gathered { answers, unreachable } = with_timeout(timeout, call.api.status.ask_zones(zones, &question)).await;
    answers.into_iter().for_each(|(zone, answer)| page.add_zone(&zone, answer));
    page.unknown = unreachable;
    page.items = page.items.into_iter().take(end).skip(offset).collect();
    page.items.iter_mut().for_each(|entry| restrict(&call, entry));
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
    let (zone, filter) = (other_zone(&call, &state)?, filter(&call, 1)?);
    let found = match &zone {
        None => call.api.inspector.history.change(&state, revision, &filter),
        Some(zone) => {
            let answer = call.api.status.ask_zone(zone, &ChangeQuestion { revision, filter }).await;
            answer.map_err(|why| Problem::unavailable(format!("zone {zone} does not answer: {why}")))?
        }
    };
    if let Some(stale) = stale.filter(|_| found.is_none()) {
        return Err(Problem::unavailable(stale));
    }
    let gone = || {
        let detail = format!(
            "revision {revision} is not in the history: no user changed a resource in it, or it is no longer kept (at most \
             {AGE_MAX_DAYS} days, and {PER_RESOURCE_MAX} changes of one resource)"
        );
        Problem::not_found_because(TITLE, detail)
    };
    let mut change = found.ok_or_else(gone)?;
    let key = change.entry.resource.key().ok_or_else(gone)?;
    call.may_read(&key)?;
    restrict(&call, &mut change.entry);
    change.others.retain(|other| other.key().is_some_and(|key| call.may_read(&key).is_ok()));
    if let Some(zone) = zone {
        change.entry.set_zone(&zone);
        change
            .refuse_rollback(&format!("it was written in zone {zone}: roll it back on the control plane of that zone"));
    } else if let Err(denied) = call.may_write(&key) {
        change.refuse_rollback(&denied.detail);
    }
    // A former version can have what its author has removed because everybody could read it.
    if call.user.is_anonymous() && call.may_write(&key).is_err() {
        change.withhold("former versions are shown only to users who have signed in");
    }
    json::bounded_response(&change)
}

/// Removes what the user may not know.
fn restrict(call: &Call, entry: &mut HistoryEntry) {
    entry.also.retain(|others| registry::by_name(&others.kind).is_some_and(|kind| call.may_read(kind).is_ok()));
    if call.user.is_anonymous() {
        (entry.author, entry.address) = (None, None);
    }
}
