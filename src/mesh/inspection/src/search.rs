//! The parts of neighbors and searches that one control plane computes from its own resources.

use std::collections::{BTreeMap, BTreeSet};

use answers::access::identity_of;
use answers::neighbors::{Participants, decide, participants};
use answers::search::{SearchHit, SearchTerms, look_up};
use model::{Kri, Resource};
use serde::{Deserialize, Serialize};

use crate::inspect::dataplane_view::mesh_view;
use crate::settings::ApiState;

/// The hits of one term, so that an address of many proxies does not hide the other terms. Further ones set `more`.
pub(super) const HITS_MAX: usize = 20;

/// Without participants, the answer is those of the zone. With them, it is its decisions.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NeighborQuestion {
    pub(super) service: String,
    pub(super) participants: Option<Participants>,
}

impl NeighborQuestion {
    /// The answer of this zone, as JSON.
    pub(crate) fn answer(&self, api: &ApiState) -> serde_json::Result<Vec<u8>> {
        let service: Kri = self.service.parse().map_err(<serde_json::Error as serde::de::Error>::custom)?;
        let view = mesh_view(api, &api.store.snapshot(), &service.mesh);
        match &self.participants {
            None => serde_json::to_vec(&participants(&view, &service)),
            Some(all) => serde_json::to_vec(&decide(&view, &service, all)),
        }
    }
}

/// The hits among the resources of this control plane. `name_of` gives the name by which the user knows a resource.
pub(crate) fn search(api: &ApiState, text: &str, name_of: &dyn Fn(&Resource) -> String) -> Vec<SearchHit> {
    let (terms, state) = (SearchTerms::parse(text), api.store.snapshot());
    let kinds = crate::meta::served().filter(|kind| !kind.short.is_empty() && !kind.admin_only);
    let hits = kinds.flat_map(|kind| state.list_kind(kind)).filter_map(|resource| {
        let zone = api.settings.zone().or(resource.label(model::labels::ZONE)).unwrap_or_default();
        let mut hit = look_up(&terms, resource, zone, || {
            let (view, _) = api.running.as_ref()?.view(&resource.key.mesh)?;
            identity_of(&view, view.dataplane(&resource.key.name)?)
        })?;
        hit.resource.as_mut()?.name = name_of(resource);
        Some(hit)
    });
    let mut hits = hits.collect();
    // One more tells that there are more.
    keep_best(&mut hits, HITS_MAX + 1);
    hits
}

/// Keeps each hit once, and `max` hits of each term. Returns whether there were more.
pub(super) fn keep_best(hits: &mut Vec<SearchHit>, max: usize) -> bool {
    let (mut seen, mut counts) = (BTreeSet::new(), BTreeMap::<String, usize>::new());
    hits.sort_by_key(|hit| hit.rank);
    hits.retain(|hit| {
        let count = counts.entry(hit.term.clone()).or_default();
        let is_new = *count <= max
            && seen.insert(hit.resource.clone().map(|it| (it.kind, it.mesh, it.name, hit.meaning.clone())));
        *count += usize::from(is_new);
        is_new && *count <= max
    });
    counts.values().any(|count| *count > max)
}
