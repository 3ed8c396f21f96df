//! The OpenID Connect tokens with which the platform of a machine, such as its cloud, vouches for it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a join token requires of the token of a machine's platform.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PlatformRequirement {
    /// The claim `iss`: an HTTPS URL with a discovery document.
    pub issuer: String,
    /// The CAs of the issuer in PEM. Without them, those of the system are trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_cert: Option<String>,
    /// A value of the claim `aud`. If it is empty, the control plane generates one that nothing else uses.
    #[serde(default)]
    pub audience: String,
    /// The claims that the token must have, with their values. Dots in a name lead into nested objects.
    pub required_claims: BTreeMap<String, String>,
    /// The claim that identifies one machine, such as `sub`.
    pub machine_claim: String,
}

/// A machine as its platform knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlatformIdentity {
    pub issuer: String,
    /// The [`PlatformRequirement::machine_claim`] of its join token.
    pub claim: String,
    /// The value of that claim.
    pub id: String,
}
