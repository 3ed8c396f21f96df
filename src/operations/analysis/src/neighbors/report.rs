//! The neighbors of a service as one zone reports them, and their sum.

use std::collections::BTreeSet;

use api_types::Neighbor;
use serde::{Deserialize, Serialize};

/// All possible callers of a service, and the services in its scope.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Neighbors {
    /// Allowed or not.
    pub callers: Vec<Neighbor>,
    /// Allowed or not.
    pub callees: Vec<Neighbor>,
}

impl Neighbors {
    /// Keeps the decisions of the zone that sent them. The permissions that it proposes select only its own proxies.
    #[must_use]
    pub fn confined_to(mut self, zone: &str) -> Self {
        for neighbor in self.callers.iter_mut().chain(&mut self.callees) {
            for mut decision in std::mem::take(&mut neighbor.decisions).into_iter().filter(|it| it.zone == zone) {
                if let Some(missing) = &mut decision.missing {
                    missing.labels.insert(model::labels::ZONE.to_owned(), zone.to_owned());
                }
                neighbor.decisions.insert(decision);
            }
        }
        self
    }

    /// Combines the decisions of zones. The lists are ordered by name.
    pub fn sum(zones: Vec<Self>) -> Self {
        let (callers, callees): (Vec<_>, Vec<_>) = zones.into_iter().map(|it| (it.callers, it.callees)).unzip();
        let [callers, callees] = [callers, callees].map(|lists| {
            let mut all = std::collections::BTreeMap::<_, BTreeSet<_>>::new();
            for neighbor in lists.into_iter().flatten() {
                all.entry(neighbor.party).or_default().extend(neighbor.decisions);
            }
            all.into_iter().map(|(party, decisions)| Neighbor::new(party, decisions)).collect()
        });
        Self { callers, callees }
    }
}
