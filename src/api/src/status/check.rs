//! `GET /check`: everything that is wrong, with remedies.

use api_types::CheckItem;
use api_types::checks::CheckReport;
use diagnostics::CheckRequest;
use rbac::{AccessVerb, Right};

use super::routes::state_with_zones;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

pub(crate) fn add(routes: &mut Routes) {
    routes
        .get_forwarded("/check", Needs::ReadSomeMesh, answer)
        .summary("Find the problems of calls, replicas, zones, proxies and resources, with remedies")
        .query::<usize>("items", "Merges the items of a finding that have the same causes, and keeps so many.")
        .query::<String>("timeout", "Waits less than usual for each replica and zone, such as `500ms`.")
        .returns::<CheckReport<CheckItem>>();
}

async fn answer(call: Call) -> Answer {
    let items_max = call.query.get("items").map(str::parse::<usize>).transpose();
    let items_max = items_max.map_err(|_| Problem::bad_request("items: expected a number"))?;
    let timeout = call.query.duration("timeout")?;
    let state = state_with_zones(&call).await?;
    let may_see_settings = call.permissions.allows(&Right::new(AccessVerb::ViewControlPlane, ""));
    let request = CheckRequest {
        state: &state,
        meshes: call.readable_meshes(),
        meshes_with_calls: call.permissions.select_meshes(&[AccessVerb::Read, AccessVerb::ViewStats]),
        settings: may_see_settings.then_some(&call.settings().config),
        oidc: &call.settings().oidc,
        items_max,
        timeout,
    };
    Ok(json::response(&Box::pin(call.api.inspector.check(request)).await?))
}
