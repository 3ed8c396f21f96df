//! `GET /check`: everything that is wrong now, with remedies. `GET /findings`: what has been wrong, and when.

use api_types::checks::CheckReport;
use api_types::{FindingList, RecordedFinding};
use diagnostics::{CheckLimit, CheckRequest, needs_stats_right};
use model::registry::MESH;
use rbac::{AccessVerb, MeshFilter, Right};
use store::State;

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
        .query::<String>("mesh", "Only the problems of this mesh, and those that leave a part of it unknown.")
        .query::<String>("service", "With `mesh`: only the problems of this service, its instances, and its calls.")
        .returns::<CheckReport>();
    routes
        .get_forwarded("/findings", Needs::ReadSomeMesh, list_findings)
        .summary("List the problems that have lasted, with their start and end")
        .query::<bool>("open", "Leaves out the findings that have ended.")
        .query::<String>("id", "Only the findings whose ID begins with this text.")
        .returns::<FindingList>();
}

async fn answer(call: Call) -> Answer {
    let items_max = call.query.get("items").map(str::parse::<usize>).transpose();
    let items_max = items_max.map_err(|_| Problem::bad_request("items: expected a number"))?;
    let timeout = call.query.duration("timeout")?;
    let state = state_with_zones(&call).await?;
    let may_see_settings = call.permissions.allows(&Right::new(AccessVerb::ViewControlPlane, ""));
    let limit = read_limit(&call, &state)?;
    let restrict = |meshes: MeshFilter| match call.query.non_empty("mesh") {
        Some(mesh) => MeshFilter::Only(meshes.contains(mesh).then(|| mesh.to_owned()).into_iter().collect()),
        None => meshes,
    };
    let request = CheckRequest {
        state: &state,
        meshes: restrict(call.readable_meshes()),
        meshes_with_calls: restrict(select_meshes_with_calls(&call)),
        settings: may_see_settings.then_some(&call.settings().config),
        oidc: &call.settings().oidc,
        limit,
        timeout,
    };
    let mut report = Box::pin(call.api.inspector.checker.check(request)).await?;
    if let Some(items_max) = items_max {
        report.shorten(items_max);
    }
    Ok(json::response(&report))
}

/// A name with a typo is an error, because a check of nothing would pass.
fn read_limit(call: &Call, state: &State) -> Result<Option<CheckLimit>, Problem> {
    const TITLE: &str = "Could not check";
    let service = call.query.non_empty("service");
    let Some(mesh) = call.query.non_empty("mesh") else {
        return service.map_or(Ok(None), |_| Err(Problem::bad_request("service: set mesh too")));
    };
    let readable = call.readable_meshes();
    let meshes = Vec::from_iter(state.list_kind(MESH).map(|it| &*it.key.name).filter(|name| readable.contains(name)));
    if !meshes.contains(&mesh) {
        let nearest = model::input::hint(mesh, None, meshes);
        return Err(Problem::not_found_because(TITLE, format!("there is no mesh {mesh:?} that you may read{nearest}")));
    }
    let limit = CheckLimit::new(&call.api.status.site, state, mesh, service);
    limit.map(Some).map_err(|error| Problem::not_found_because(TITLE, error.to_string()))
}

fn select_meshes_with_calls(call: &Call) -> MeshFilter {
    call.permissions.select_meshes(&[AccessVerb::Read, AccessVerb::ViewStats])
}

async fn list_findings(call: Call) -> Answer {
    let with_ended = !call.query.flag("open")?;
    let mut list = call.api.inspector.findings.list_findings(&call.api.store.snapshot(), with_ended).await;
    let readable = call.readable_meshes();
    let with_calls = select_meshes_with_calls(&call);
    let may_see_control_plane = call.permissions.allows(&Right::new(AccessVerb::ViewControlPlane, ""));
    let is_visible = |finding: &RecordedFinding| match &*finding.mesh {
        "" => readable == MeshFilter::All && may_see_control_plane,
        mesh if needs_stats_right(&finding.code) => with_calls.contains(mesh),
        mesh => readable.contains(mesh),
    };
    list.items
        .retain(|finding| is_visible(finding) && finding.id.starts_with(call.query.get("id").unwrap_or_default()));
    Ok(json::response(&list))
}
