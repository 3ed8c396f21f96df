//! Finds the resources of one control plane that a text refers to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use analysis::permissions::identity_of;
use analysis::search::{SearchTerms, look_up};
use api_types::SearchHit;
use model::labels::Site;
use model::{Resource, registry};
use serde::{Deserialize, Serialize};
use status::{Question, RunningControlPlane};
use store::Store;

/// The hits of one term, so that an address of many proxies does not hide the other terms. Further ones set `more`.
pub const HITS_MAX: usize = 20;

/// Asks a zone what a text refers to.
#[derive(Debug, Serialize, Deserialize)]
pub struct SearchQuestion(pub String);

impl Question for SearchQuestion {
    type Answer = Vec<SearchHit>;
    const NAME: &'static str = "search";
    /// Somebody is typing.
    const TIMEOUT: Duration = Duration::from_secs(2);
}

/// Looks up a text among the resources of this control plane.
pub struct ResourceSearch {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
}

impl ResourceSearch {
    /// The hits among the resources of this control plane. `name_of` gives the name by which the user knows a resource, or
    /// `None` to leave it out.
    pub fn search(&self, text: &str, name_of: &dyn Fn(&Resource) -> Option<String>) -> Vec<SearchHit> {
        let terms = SearchTerms::parse(text);
        let state = self.store.snapshot();
        let kinds =
            registry::KINDS.iter().filter(|kind| !kind.path.is_empty() && !kind.short.is_empty() && !kind.admin_only);
        let hits =
            kinds.copied().collect::<BTreeSet<_>>().into_iter().flat_map(|kind| state.list_kind(kind)).filter_map(
                |resource| {
                    let zone = self.site.zone().or(resource.label(model::labels::ZONE)).unwrap_or_default();
                    let mut hit = look_up(&terms, resource, zone, || {
                        let (view, _) = self.running.as_ref()?.view(&resource.key.mesh)?;
                        identity_of(&view, view.dataplane(&resource.key.name)?)
                    })?;
                    hit.resource.as_mut()?.name = name_of(resource)?;
                    Some(hit)
                },
            );
        let mut hits = hits.collect();
        // An extra hit tells that there are more.
        keep_best(&mut hits, HITS_MAX + 1);
        hits
    }
}

/// Keeps each hit once, and `max` hits of each term. Returns whether there were more.
pub fn keep_best(hits: &mut Vec<SearchHit>, max: usize) -> bool {
    let mut seen = BTreeSet::new();
    let mut counts = BTreeMap::<String, usize>::new();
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
