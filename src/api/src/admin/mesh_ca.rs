//! `/meshes/{mesh}/_ca-rotation`: `POST` requests a rotation of the CAs of a mesh, and `GET` reports its progress.

use std::collections::BTreeMap;

use api_types::{MeshRotationReport, MeshRotationStart, ZoneProgress};
use controllers::identities::mesh_ca::find_identity;
use controllers::identities::rotation::{is_moving, published};
use controllers::identities::rotation_request::{choose_name, find_old_cas, list_obstacles, record_old_cas};
use model::Resource;
use model::kinds::mesh_trust::rollout::{
    REQUESTED, ROTATING, ROTATION, SKIP_DURATION_S, SKIP_UNTIL, TrustStage, is_published, predates, time_label,
};
use model::kinds::zone_insight::ZoneInsight;
use model::labels::ZONE;
use store::{State, Txn};

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not rotate the CA";

pub(crate) fn add(routes: &mut Routes) {
    routes
        .get("/meshes/{mesh}/_ca-rotation", Needs::WriteMeshAndSecrets, progress)
        .summary("Get the progress of the rotation of a mesh CA")
        .query::<i64>("rotation", "The rotation to report on; by default the last one.")
        .returns::<MeshRotationReport>();
    routes
        .post("/meshes/{mesh}/_ca-rotation", Needs::WriteMeshAndSecrets, request)
        .summary("Start to replace the CAs of a mesh")
        .query::<bool>("resume", "Starts no new rotation.")
        .query::<bool>("skipUnreachable", "Continues without zones and proxies that do not acknowledge.")
        .returns::<MeshRotationStart>();
}

/// Reports on the rotation in the parameter `rotation`, or on the last one.
async fn progress(call: Call) -> Answer {
    let state = call.acknowledged_state().await?;
    let mesh = call.param("mesh");
    let rotation = time_label(&*call.mesh(&state)?, ROTATION);
    let asked = call.query.get("rotation").map_or(Ok(rotation), str::parse);
    let asked = asked.map_err(|_| Problem::bad_request("rotation: expected a number"))?;
    let is_outdated = |trust: &Resource, rotation: i64| predates(trust, rotation.max(time_label(trust, REQUESTED)));
    let mut zones = BTreeMap::<_, ZoneProgress>::new();
    for trust in published(&state, mesh) {
        let zone = zones.entry(zone_of(&call, trust).unwrap_or_default().to_owned()).or_default();
        zone.stage = zone.stage.into_iter().chain(TrustStage::from_trust(trust)).min();
        zone.outdated |= is_outdated(trust, asked);
        let name = zone_of(&call, trust).or(call.settings().site.zone()).unwrap_or_default();
        zone.outdated |= find_identity(&state, trust).is_some_and(|identity| is_moving(&state, identity, trust, name));
    }
    let left = find_old_cas(&state, mesh).filter(|trust| !is_published(trust) || !is_outdated(trust, rotation));
    let still_trusted_by = left.map(|trust| trust.key.name.to_string()).collect();
    Ok(json::response(&MeshRotationReport {
        rotation,
        zones,
        obstacles: obstacles(&call, &state, mesh),
        still_trusted_by,
    }))
}

/// Starts a rotation, unless one is in progress or `resume=true`. `skipUnreachable=true` holds until the next request.
async fn request(call: Call) -> Answer {
    let is_set = |name| call.query.get(name) == Some("true");
    if call.settings().site.is_federated_zone() {
        if is_set("resume") && !is_set("skipUnreachable") {
            let state = call.acknowledged_state().await?;
            let rotation = time_label(&*call.mesh(&state)?, ROTATION);
            return Ok(json::response(&MeshRotationStart { rotation, started: false }));
        }
        return Err(Problem::invalid_because(TITLE, "run the command on the global control plane of this zone"));
    }
    if call.settings().read_only {
        return Err(Problem::read_only("the API is read-only (apiServer.readOnly)"));
    }
    let state = call.acknowledged_state().await?;
    let now = clock::now().as_second();
    let mesh = call.mesh(&state)?;
    let mut labels = mesh.meta.labels.clone();
    let mut rotation = time_label(&mesh, ROTATION);
    let started = !is_set("resume") && !is_in_progress(&call, &state, rotation);
    let mut txn = Txn::new().require_as_in(&state, mesh.key.clone());
    if started {
        let obstacles = obstacles(&call, &state, &mesh.key.name);
        if !obstacles.is_empty() {
            return Err(Problem::invalid_because(TITLE, obstacles.join("; ")));
        }
        rotation = choose_name(&state, &mesh.key.name, now);
        txn = record_old_cas(txn, &state, &mesh.key.name).map_err(|error| Problem::internal(TITLE, error))?;
        labels.insert(ROTATION.to_owned(), rotation.to_string());
    }
    labels.remove(SKIP_UNTIL);
    labels.extend(is_set("skipUnreachable").then(|| (SKIP_UNTIL.to_owned(), (now + SKIP_DURATION_S).to_string())));
    if labels != mesh.meta.labels {
        let committed = call.commit(txn.put(mesh.key.clone(), labels, mesh.spec.clone())).await?;
        committed.map_err(|error| Problem::from_commit(TITLE, &mesh.key, &error))?;
    }
    Ok(json::response(&MeshRotationStart { rotation, started }))
}

/// The zone of a MeshTrust, if this is a global control plane.
fn zone_of<'a>(call: &Call, trust: &'a Resource) -> Option<&'a str> {
    trust.label(ZONE).filter(|_| call.settings().site.zone().is_none())
}

/// Whether a rotation is running and no zone has completed it. A zone that was left behind must not prevent the next one.
fn is_in_progress(call: &Call, state: &State, rotation: i64) -> bool {
    let is_online = |zone| state.spec(&ZoneInsight::key(zone)).is_some_and(ZoneInsight::is_online);
    let with = |label| published(state, call.param("mesh")).filter(move |trust| time_label(trust, label) == rotation);
    rotation > 0
        && with(ROTATION).next().is_none()
        && with(ROTATING)
            .any(|trust| TrustStage::from_trust(trust).is_some() && zone_of(call, trust).is_none_or(is_online))
}

fn obstacles(call: &Call, state: &State, mesh: &str) -> Vec<String> {
    list_obstacles(state, mesh, |trust| call.permissions.may_read(trust))
}
