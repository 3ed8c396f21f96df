//! `GET /zones/_vitals`: how each zone does.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use model::kinds::zone::Zone;
use model::kinds::zone_insight::{KdsSubscription, ZoneInsight};
use model::registry;
use schemars::JsonSchema;
use serde::Serialize;

use crate::replicas::replica_admin::ReplicaReply;
use crate::replicas::replica_question::ReplicaQuestion;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::response::silent::Silent;
use crate::settings::ApiState;
use crate::zones::zone_question::ZoneVitals;

/// How long another replica may take to answer.
const TELL_MAX: Duration = Duration::from_secs(1);

/// What all replicas of a global control plane know of their zones.
#[derive(Debug, Default)]
pub(crate) struct VitalsOfAll {
    /// The connected zones.
    pub(crate) zones: BTreeMap<String, ZoneVitals>,
    /// Replicas that did not answer. Further zones may be connected to them.
    pub(crate) unknown: Vec<Silent>,
}

/// Asks all replicas for the zones that are connected to them.
pub(crate) async fn vitals_of_all(api: &ApiState) -> VitalsOfAll {
    let mut all = VitalsOfAll::default();
    let question = ReplicaQuestion::Zones;
    for ReplicaReply { id, address, answer } in join_all(question.ask::<BTreeMap<_, _>>(api, TELL_MAX)).await {
        match answer {
            Ok(zones) => all.zones.extend(zones),
            Err(why) => all.unknown.push(Silent::Replica { zone: String::new(), id, address, why }),
        }
    }
    all.zones.extend(api.zones.as_ref().map(|zones| zones.vitals()).unwrap_or_default());
    all
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct ZoneSummaries {
    total: usize,
    items: Vec<ZoneSummary>,
    /// Replicas that did not answer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unknown: Vec<Silent>,
}

#[derive(Serialize, JsonSchema)]
struct ZoneSummary {
    name: String,
    /// Whether other zones may use its services.
    enabled: bool,
    online: bool,
    /// It was last connected to a replica that does not answer.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unconfirmed: bool,
    /// When it connected, or when it disconnected if it is not online; absent if it never was.
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<String>,
    /// Absent if it is not online.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    vitals: Option<ZoneVitals>,
}

/// `GET /zones/_vitals`.
pub(crate) async fn zone_vitals(call: Call) -> Answer {
    call.may_access(registry::ZONE)?;
    if call.api.zones.is_none() {
        let why = "only a global control plane has zones";
        return Err(Problem::not_found_because("Could not retrieve the state of zones", why));
    }
    let VitalsOfAll { mut zones, unknown } = vitals_of_all(&call.api).await;
    let state = call.state().await?;
    let items = state.list_kind(registry::ZONE).map(|zone| {
        let name = zone.key.name.to_string();
        let insight: Option<&ZoneInsight> = state.spec(&ZoneInsight::key(&name));
        let vitals = zones.remove(&name);
        let online = vitals.is_some();
        let unconfirmed = !online && !unknown.is_empty() && insight.is_some_and(ZoneInsight::is_online);
        let last = insight.and_then(ZoneInsight::last_subscription);
        let since =
            last.and_then(|last: &KdsSubscription| if online { last.connect_time } else { last.disconnect_time });
        let enabled = zone.spec::<Zone>().is_none_or(Zone::is_enabled);
        ZoneSummary { name, enabled, online, unconfirmed, since: since.map(|time| time.0.to_string()), vitals }
    });
    let items: Vec<_> = items.collect();
    Ok(json::response(&ZoneSummaries { total: items.len(), items, unknown }))
}
