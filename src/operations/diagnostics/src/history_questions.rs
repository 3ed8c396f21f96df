//! Questions about the writes that users made in a zone.

use std::time::Duration;

use api_types::{HistoryChange, HistoryPage};
use history::HistoryFilter;
use serde::{Deserialize, Serialize};
use status::Question;

/// Asks a zone for the writes that match a filter.
#[derive(Debug, Serialize, Deserialize)]
pub struct HistoryQuestion(pub HistoryFilter);

impl Question for HistoryQuestion {
    type Answer = HistoryPage;
    const NAME: &'static str = "history";
    /// A zone only reads its memory, and the writes of the other zones should be shown soon.
    const TIMEOUT: Duration = Duration::from_secs(3);
}

/// Asks a zone for one write, by the revision of its store.
#[derive(Debug, Serialize, Deserialize)]
pub struct ChangeQuestion {
    pub revision: u64,
    /// Selects one of several resources.
    #[serde(default)]
    pub filter: HistoryFilter,
}

impl Question for ChangeQuestion {
    type Answer = Option<HistoryChange>;
    const NAME: &'static str = "change";
    const TIMEOUT: Duration = HistoryQuestion::TIMEOUT;
}
