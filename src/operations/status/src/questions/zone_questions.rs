//! The questions to zones that have messages of their own in `zone_link.proto`. A new question needs none.

use std::time::Duration;

use api_types::{PropagationTotal, UnappliedList};
use serde::{Deserialize, Serialize};

use super::filter::StatusFilter;
use super::question::Question;

/// Asks for a page of the admin API of a proxy. The answer is the text of the page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminPageQuestion {
    pub mesh: String,
    /// The name of the Dataplane in the zone.
    pub dataplane: String,
    pub request: AdminRequest,
}

impl Question for AdminPageQuestion {
    type Answer = String;
    const NAME: &'static str = "admin";
    const TIMEOUT: Duration = Duration::from_secs(10);
}

/// Asks for the configuration that a proxy should run. The answer is the body of `GET .../_config`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyConfigQuestion {
    pub mesh: String,
    /// The name of the Dataplane in the zone.
    pub dataplane: String,
    /// Whether shadow policies are applied.
    pub shadow: bool,
    /// Whether the difference that they make is added.
    pub diff: bool,
}

impl Question for ProxyConfigQuestion {
    type Answer = String;
    const NAME: &'static str = "config";
    const TIMEOUT: Duration = Duration::from_secs(10);
}

/// Asks what is not in effect on all replicas of a zone.
#[derive(Debug, Serialize, Deserialize)]
pub struct ZoneFaultsQuestion;

impl Question for ZoneFaultsQuestion {
    type Answer = UnappliedList;
    const NAME: &'static str = "faults";
    const TIMEOUT: Duration = Duration::from_secs(4);
}

/// Asks which proxies of a zone run a revision. The answer is `None` if the revision has nothing for the zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZonePropagationQuestion {
    /// A revision of the global control plane. The handler in the zone gets the matching one of its own store.
    pub revision: u64,
    /// Asks for the newest configuration instead, as soon as the zone has the revision.
    pub newest: bool,
    /// How long to wait for the proxies, in milliseconds.
    pub wait_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<StatusFilter>,
}

impl Question for ZonePropagationQuestion {
    type Answer = Option<PropagationTotal>;
    const NAME: &'static str = "propagation";
    const TIMEOUT: Duration = Duration::from_secs(4);

    fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms)
    }
}

/// A request to Envoy's admin API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AdminRequest {
    /// `/config_dump`.
    ConfigDump {
        /// Whether to include endpoints.
        include_eds: bool,
    },
    /// `/stats`.
    Stats {
        /// JSON instead of text.
        json: bool,
        /// Only statistics that were updated at least once.
        used_only: bool,
    },
    /// `/clusters`.
    Clusters {
        /// JSON instead of text.
        json: bool,
    },
}

impl AdminRequest {
    /// Path and query at Envoy's admin API.
    pub fn path(self) -> String {
        match self {
            Self::ConfigDump { include_eds: false } => "/config_dump".to_owned(),
            Self::ConfigDump { include_eds: true } => "/config_dump?include_eds=true".to_owned(),
            Self::Stats { json, used_only } => {
                let parts = [json.then_some("format=json"), used_only.then_some("usedonly=")];
                let query: Vec<_> = parts.into_iter().flatten().collect();
                let mark = if query.is_empty() { "" } else { "?" };
                format!("/stats{mark}{}", query.join("&"))
            }
            Self::Clusters { json: true } => "/clusters?format=json".to_owned(),
            Self::Clusters { json: false } => "/clusters".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_requests_are_envoys_paths() {
        for (request, path) in [
            (AdminRequest::ConfigDump { include_eds: true }, "/config_dump?include_eds=true"),
            (AdminRequest::Stats { json: false, used_only: true }, "/stats?usedonly="),
            (AdminRequest::Stats { json: true, used_only: true }, "/stats?format=json&usedonly="),
            (AdminRequest::Stats { json: false, used_only: false }, "/stats"),
            (AdminRequest::Clusters { json: true }, "/clusters?format=json"),
        ] {
            assert_eq!(request.path(), path);
        }
    }
}
