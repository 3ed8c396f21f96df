//! The conclusion of a report, which `kumactl` and the web interface show as it is.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most urgent fact in a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Verdict {
    pub tone: VerdictTone,
    /// One or two words, for a table.
    pub label: String,
    /// One sentence.
    pub title: String,
    /// What it means, or what to do. Commands are between backticks.
    pub detail: String,
}

/// How urgent a verdict is; the most urgent comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum VerdictTone {
    /// Something does not work.
    Bad,
    /// Something needs attention, or is not known.
    Warn,
    /// Something is in progress.
    Info,
    Ok,
    /// There is nothing to judge.
    #[default]
    #[serde(other)]
    Neutral,
}

impl Verdict {
    pub fn new(tone: VerdictTone, label: &str, title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { tone, label: label.to_owned(), title: title.into(), detail: detail.into() }
    }
}
