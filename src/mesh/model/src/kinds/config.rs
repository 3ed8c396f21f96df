//! Config: internal settings of the control plane, as its cluster id.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::registered::{SpecType, proto};
use crate::codec::Codec;

/// Name of the Config with the ID of a group of control planes. A zone has the ID of its global control plane.
pub const CLUSTER_ID: &str = "kuma-cluster-id";

/// Name of the Config with the time at which the resources of Kuma were taken over.
pub const IMPORTED_AT: &str = "imported-from-kuma";

/// Name of the Config that lists the current and the recently replaced `ipam.*.cidr` ranges, separated by spaces.
pub const VIRTUAL_RANGES: &str = "kuma-virtual-ranges";

/// Name of the Config with the version of the default policies that the store was last upgraded to.
pub const DEFAULT_POLICIES_VERSION: &str = "kuma-default-policies-version";

/// Name of the Config that tells proxies when to fetch the CA and the addresses of the control plane again. It has the version
/// of the CA, a space, and the hosts of the replicas separated by commas. With the operator's own certificate, it has 0 and a hash.
pub const ANNOUNCEMENT_FOR_PROXIES: &str = "control-plane-ca-version";

/// Name of the Config in which a global control plane sends the update of its CA to its zones.
pub const CA_UPDATE_FOR_ZONES: &str = "global-control-plane-ca";

/// How the names of the Configs begin that each record one write of a user.
pub const HISTORY_PREFIX: &str = "kuma-history-";

/// How the content of a Config begins that records a revoked user. A feature of a release is recognized by the spec alone.
pub const REVOKED_USER_TAG: &str = "revoked user: ";

/// Whether this is the record of a write. It is never rewritten, because its version is the revision of the write.
pub fn is_history(key: &crate::Key) -> bool {
    key.kind == crate::registry::CONFIG && key.name.starts_with(HISTORY_PREFIX)
}

/// Spec of a Config.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Config {
    /// The content, as its reader defines it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub config: String,
}

impl SpecType for Config {}

pub(crate) const CODEC: Codec = proto::<Config>();
