//! Previews a remedy in this zone, or in all zones of a global control plane.

use api_types::ZoneEffects;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use status::{PeerClient, run_blocking};
use store::{DraftState, Txn};

use crate::explain::propose_copies;
use crate::preview::{PreviewQuestion, Previewer};
use crate::traffic::remedies::RemedyPreviewer;

pub(crate) struct RemedyTrial {
    pub(crate) previewer: Previewer,
    pub(crate) peers: PeerClient,
}

impl RemedyTrial {
    async fn preview_everywhere(&self, txn: &Txn) -> Option<ZoneEffects> {
        let mut draft = DraftState::new(self.previewer.store.snapshot(), clock::now());
        draft.apply(txn).ok()?;
        let zones = self.peers.zone_names(draft.state());
        let questions = Vec::from_iter(zones.iter().map(|zone| PreviewQuestion(propose_copies(&draft, zone))));
        let previewer = self.previewer.clone();
        let own =
            run_blocking(move || previewer.preview_draft(&mut draft, analysis::preview::PreviewDetail::Everything))
                .await
                .ok()?;
        let mut effects = self.previewer.add_measurements(own).await;
        let answers = join_all(zones.iter().zip(&questions).map(|(zone, it)| self.peers.ask_zone(zone, it))).await;
        for (zone, answer) in zones.iter().zip(answers) {
            effects.add_zone(zone, answer.ok()?);
        }
        Some(effects)
    }
}

impl RemedyPreviewer for RemedyTrial {
    fn preview<'a>(&'a self, txn: &'a Txn) -> BoxFuture<'a, Option<ZoneEffects>> {
        self.preview_everywhere(txn).boxed()
    }
}
