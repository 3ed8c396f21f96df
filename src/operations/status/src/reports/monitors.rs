//! Tells which replicas can evaluate findings and notify somebody.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::questions::question::Question;

/// Asks a replica for its role in monitoring.
#[derive(Debug, Serialize, Deserialize)]
pub struct MonitorQuestion;

/// The answer to a [`MonitorQuestion`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MonitorRole {
    pub leads: bool,
    pub has_receivers: bool,
}

impl Question for MonitorQuestion {
    type Answer = MonitorRole;
    const NAME: &'static str = "monitor";
    const TIMEOUT: Duration = Duration::from_secs(3);
}
