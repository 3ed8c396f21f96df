//! The state of the zones of a global control plane.

use std::collections::BTreeMap;
use std::time::Duration;

use api_types::{Verdict, ZoneSummaries, ZoneSummary, ZoneVitals};
use model::kinds::mesh_drain::DrainConf;
use model::kinds::zone::Zone;
use model::kinds::zone_insight::{KdsSubscription, ZoneInsight};
use model::registry;
use serde::{Deserialize, Serialize};
use store::State;

use crate::ask::PeerClient;
use crate::error::StatusError;
use crate::questions::question::{Gathered, Question};

/// Asks a replica for the zones that are connected to it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ConnectedZonesQuestion;

impl Question for ConnectedZonesQuestion {
    type Answer = BTreeMap<String, ZoneVitals>;
    const NAME: &'static str = "zones";
    const TIMEOUT: Duration = Duration::from_secs(1);
}

impl PeerClient {
    /// The zones that are connected to any replica. Further ones may be connected to the unreachable replicas.
    pub(crate) async fn collect_zone_vitals(&self) -> Gathered<ZoneVitals> {
        let Gathered { answers, unreachable } = self.ask_replicas(&ConnectedZonesQuestion).await;
        let own = self.zones.as_ref().map(|zones| zones.vitals());
        Gathered { answers: answers.into_values().chain(own).flatten().collect(), unreachable }
    }

    /// All zones in `state`, connected or not. [`crate::judge_zones`] adds the verdicts.
    ///
    /// # Errors
    /// If this is not a global control plane.
    pub async fn summarize_zones(&self, state: &State) -> Result<ZoneSummaries, StatusError> {
        self.zones.as_ref().ok_or(StatusError::NoZones)?;
        let Gathered { answers: mut zones, unreachable: unknown } = self.collect_zone_vitals().await;
        let drains = state.list_kind(registry::MESH_DRAIN).filter(|it| it.label(model::labels::ZONE).is_none());
        let drains = Vec::from_iter(drains.filter_map(|it| DrainConf::from_policy(it)));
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
            let drained = drains.iter().any(|it| it.whole_zone() == Some(&name) && it.service.is_none());
            ZoneSummary {
                name,
                verdict: Verdict::default(),
                enabled,
                drained,
                online,
                unconfirmed,
                since: since.map(|time| time.0.to_string()),
                vitals,
            }
        });
        let items: Vec<_> = items.collect();
        Ok(ZoneSummaries { verdict: Verdict::default(), total: items.len(), items, unknown })
    }
}
