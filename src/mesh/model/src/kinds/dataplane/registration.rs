//! What the control plane remembers about a Dataplane: who has registered it, and whether its proxy runs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::presence::Presence;
use crate::kinds::proto_json::is_default;
use crate::meta::Labels;
use crate::resource::Resource;

/// The status of a Dataplane. Kuma's Dataplanes have none, so neither the API nor other control planes see it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Registration {
    /// The keys of the labels that the proxy has chosen, and that its token does not grant.
    pub claimed_labels: BTreeSet<String>,
    /// The id (`jti`) of that token. Empty without one, and after a user has written the Dataplane.
    pub token_id: String,
    /// The id of the `kuma-dp` process. Empty for Kuma's, and after a user has written the Dataplane.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub agent_id: String,
    /// Whether its proxy is known to run.
    #[serde(skip_serializing_if = "is_default")]
    pub presence: Presence,
}

impl Registration {
    /// Whether a proxy is known to have written the Dataplane last.
    pub fn is_by_proxy(&self) -> bool {
        !self.token_id.is_empty() || !self.agent_id.is_empty()
    }

    /// The other labels of the Dataplane.
    pub fn granted(&self, labels: &Labels) -> Labels {
        let mut granted = labels.clone();
        granted.retain(|key, _| !self.claimed_labels.contains(key));
        granted
    }
}

/// The id of the token that has registered a Dataplane, unless a user has written it since.
pub fn registering_token(dataplane: &Resource) -> Option<&str> {
    dataplane.status::<Registration>().map(|registration| &*registration.token_id).filter(|id| !id.is_empty())
}
