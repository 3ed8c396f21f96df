//! What could not be applied to connected proxies, and what Envoy rejected: for one Dataplane
//! (`…/dataplanes/{name}/_faults`), for one policy (`…/{policies}/{name}/_faults`), or for all (`/faults`). It covers
//! the proxies of all replicas, and those of all zones on a global control plane.

use std::time::Duration;

use futures::future::join_all;
use model::labels::ZONE;
use model::{Key, Kind, registry};
use serde::{Deserialize, Serialize};
use store::State;

use crate::control_plane::{ProxyFault, RunningControlPlane};
use crate::replicas::replica_admin::ReplicaReply;
use crate::replicas::replica_question::{NamedQuestion, ReplicaQuestion};
use crate::request::call::Call;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;
use crate::response::silent::Silent;
use crate::settings::ApiState;
use crate::zones::ask_zone::ask;
use crate::zones::zone_question::ZoneQuestion;

/// How long another replica may take to answer.
const REPLICA_TELL_MAX: Duration = Duration::from_secs(1);
/// How long a zone may take to answer.
const ZONE_TELL_MAX: Duration = Duration::from_secs(3);

/// All faults that are known.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FaultList {
    total: usize,
    pub(crate) items: Vec<ProxyFault>,
    /// Replicas and zones that did not answer. Their proxies may have more faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unknown: Vec<Silent>,
}

/// Adds the routes, for all policies in `kinds`.
pub(crate) fn add(routes: &mut Routes, kinds: impl Iterator<Item = Kind>) {
    routes.get("/faults", |call| answer(call, |_, _| true));
    routes.get("/meshes/{mesh}/dataplanes/{name}/_faults", |call| {
        answer(call, |call, fault| fault.mesh == call.param("mesh") && fault.dataplane == call.param("name"))
    });
    for kind in kinds.filter(|kind| kind.is_policy) {
        let path = format!("/meshes/{{mesh}}/{}/{{name}}/_faults", kind.path);
        routes.get(&path, move |call| {
            answer(call, move |call, fault| {
                let key = Key::new(kind, call.param("mesh"), call.param("name"));
                fault.origins.iter().any(|origin| origin.is(&key))
            })
        });
    }
}

async fn answer(call: Call, concerns: impl Fn(&Call, &ProxyFault) -> bool) -> Answer {
    let mut list = match (&call.api.running, &call.api.zones) {
        (Some(running), _) => of_all_replicas(&call.api, &**running).await,
        (None, Some(_)) => of_zones(&call.api, zones(&call, &*call.state().await?)).await,
        (None, None) => return Err(Problem::unavailable("this control plane serves no proxies")),
    };
    list.items.retain(|fault| concerns(&call, fault));
    list.total = list.items.len();
    Ok(json::response(&list))
}

/// The zones that can have such faults: that of the Dataplane in the path, otherwise all.
fn zones(call: &Call, state: &State) -> Vec<String> {
    let dataplane = state.get(&Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name")));
    match dataplane.and_then(|dataplane| dataplane.label(ZONE)) {
        Some(zone) if call.template.contains("/dataplanes/") => vec![zone.to_owned()],
        _ => state.of_kind(registry::ZONE).map(|zone| zone.key.name.to_string()).collect(),
    }
}

/// The faults of the proxies of this replica and the others.
pub(crate) async fn of_all_replicas(api: &ApiState, running: &dyn RunningControlPlane) -> FaultList {
    let mut list = FaultList { items: running.faults(), ..FaultList::default() };
    let question = ReplicaQuestion::Named(NamedQuestion::Faults);
    for ReplicaReply { id, address, answer } in join_all(question.ask::<Vec<_>>(api, REPLICA_TELL_MAX)).await {
        match answer {
            Ok(faults) => list.items.extend(faults),
            Err(why) => list.unknown.push(Silent::Replica { zone: String::new(), id, address, why }),
        }
    }
    list
}

/// The faults of the proxies of some zones.
async fn of_zones(api: &ApiState, zones: Vec<String>) -> FaultList {
    let mut list = FaultList::default();
    let answers = zones.iter().map(|zone| ask::<FaultList>(api, zone, ZoneQuestion::Faults, ZONE_TELL_MAX));
    let answers = join_all(answers).await;
    for (zone, answer) in zones.into_iter().zip(answers) {
        match answer {
            Ok(None) => {}
            Ok(Some(told)) => {
                list.items.extend(told.items.into_iter().map(|fault| ProxyFault { zone: zone.clone(), ..fault }));
                list.unknown.extend(told.unknown.into_iter().map(|silent| silent.in_zone(&zone)));
            }
            Err(why) => list.unknown.push(Silent::Zone { zone, why: why.to_string() }),
        }
    }
    list
}
