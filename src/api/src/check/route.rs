//! Asks all replicas and zones, and runs the checks. It needs no leader, so it works during an outage.

use std::time::Duration;

use identity::Action;
use model::Timestamp;

use super::item::{CheckItem, Report};
use super::{control_planes, proxies};
use crate::replicas::propagation::of_everybody;
use crate::replicas::propagation_query::Awaited;
use crate::request::call::Call;
use crate::request::routes::{Answer, Routes};
use crate::response::json;
use crate::status::routes::collect;

pub(crate) fn add(routes: &mut Routes) {
    routes
        .get("/check", answer)
        .summary("Find the problems of replicas, zones, proxies and resources, with remedies")
        .returns::<Report>();
}

async fn answer(call: Call) -> Answer {
    let started = Timestamp::now();
    let (unapplied, total) =
        futures::try_join!(collect(&call, None), of_everybody(&call.api, &Awaited::Newest, Duration::ZERO))?;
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
    Ok(json::response(&report))
}
