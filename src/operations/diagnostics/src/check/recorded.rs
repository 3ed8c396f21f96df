//! Lists the recorded findings of this control plane and of its zones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::{FindingList, RecordedFinding};
use findings::{Ledger, LedgerReader, ZoneFindings, confine_to_zone};
use model::labels::Site;
use serde::{Deserialize, Serialize};
use status::{Gathered, PeerClient, Question};
use store::{State, Store};

/// A replica or zone that hangs must not delay the evaluation of the others for long.
pub(super) const PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks a zone for its stored findings.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FindingsQuestion {
    with_ended: bool,
}

impl Question for FindingsQuestion {
    type Answer = ZoneFindings;
    const NAME: &'static str = "findings";
    const TIMEOUT: Duration = PEER_TIMEOUT;
}

/// Reads the findings that the monitors have stored.
#[derive(Clone)]
pub struct FindingReader {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) peers: PeerClient,
    /// The stored findings of this control plane.
    pub ledger: LedgerReader,
    /// Whether this replica has receivers of notifications.
    pub(crate) has_receivers: bool,
}

impl FindingReader {
    /// The stored findings of this control plane and of its zones. Reading them needs no leader.
    pub async fn list_findings(&self, state: &State, with_ended: bool) -> FindingList {
        let question = FindingsQuestion { with_ended };
        let Gathered { answers, unreachable } = self.peers.ask_zones(self.peers.zone_names(state), &question).await;
        let mut items = self.list_own_findings(state, with_ended);
        for (zone, answer) in answers {
            items.extend(answer.items.into_iter().map(|finding| confine_to_zone(&zone, finding)));
        }
        Ledger::sort_for_readers(&mut items);
        FindingList { items, unknown: unreachable }
    }

    /// The open findings of each zone; `None` for a zone that does not answer.
    pub(super) async fn list_zone_findings(&self) -> BTreeMap<String, Option<ZoneFindings>> {
        let zones = self.peers.zone_names(&self.store.snapshot());
        let mut answers = self.peers.ask_zones(zones.clone(), &FindingsQuestion { with_ended: false }).await.answers;
        zones.into_iter().map(|zone| (zone.clone(), answers.remove(&zone))).collect()
    }

    pub(crate) fn report_findings_to_global(&self, question: &FindingsQuestion) -> ZoneFindings {
        let items = self.list_own_findings(&self.store.snapshot(), question.with_ended);
        ZoneFindings { items, has_receivers: self.has_receivers }
    }

    fn list_own_findings(&self, state: &State, with_ended: bool) -> Vec<RecordedFinding> {
        let ledger = self.ledger.read(state);
        let ended = ledger.list_ended(self.site.zone().unwrap_or_default()).filter(|_| with_ended);
        ledger.list_open().chain(ended).cloned().collect()
    }
}
