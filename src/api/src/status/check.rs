//! Asks all replicas and zones, and runs the checks. It needs no leader, so it works during an outage.

use std::time::Duration;

use identity::Action;
use model::Timestamp;

use super::item::{CheckItem, Report, add_disconnect_times, shorten};
use super::{control_planes, proxies};
use crate::replicas::propagation::of_everybody;
use crate::replicas::propagation_query::Awaited;
use crate::request::call::Call;
use crate::request::question_timeout::with_timeout;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;
use crate::status::routes::collect;

pub(crate) fn add(routes: &mut Routes) {
    routes
        .get("/check", answer)
        .summary("Find the problems of replicas, zones, proxies and resources, with remedies")
        .query::<usize>("items", "Merges the items of a finding that have the same causes, and keeps so many.")
        .query::<String>("timeout", "Waits less than usual for each replica and zone, such as `500ms`.")
        .returns::<Report>();
}

async fn answer(call: Call) -> Answer {
    let started = Timestamp::now();
    let items_max = call.query.get("items").map(str::parse::<usize>).transpose();
    let items_max = items_max.map_err(|_| Problem::bad_request("items: expected a number"))?;
    let both =
        futures::future::try_join(collect(&call, None), of_everybody(&call.api, &Awaited::Newest, Duration::ZERO));
    let (unapplied, total) = with_timeout(call.query.duration("timeout")?, Box::pin(both)).await?;
    let mut report = Report::default();
    // Likely causes come before their effects.
    control_planes::check_replicas(&mut report, &unapplied.replicas, &(started..Timestamp::now()));
    control_planes::check_answers(&mut report, unapplied.unknown.iter().chain(&total.unknown));
    for item in unapplied.items.into_iter().chain(unapplied.warnings) {
        report.add(item.reason.into(), item.into());
    }
    proxies::check_connections(&mut report, &total.impact, &total.propagation.pending);
    proxies::check_stored(&mut report, &call.api.store.snapshot());
    if call.may(Action::ViewControlPlaneMetadata).is_ok() {
        for code in checks::unsafe_settings(&call.settings().config) {
            report.add(code, CheckItem::new("", code.meaning));
        }
    }
    add_disconnect_times(&mut report, &call.api.store.snapshot());
    if let Some(items_max) = items_max {
        report.findings.iter_mut().for_each(|finding| shorten(&mut finding.items, items_max));
    }
    Ok(json::response(&report))
}
