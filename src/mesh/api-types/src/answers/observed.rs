//! `GET /meshes/{mesh}/_observed-permissions`: the callers that servers have accepted in the last weeks, as policies.

use std::fmt;

use model::{Labels, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::PolicyField;

/// The permissions that allow the calls that were seen.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObservedPermissions {
    /// Why callers may be missing, as sentences. The policies are complete only if this is empty.
    pub gaps: Vec<String>,
    /// The time that is covered in each zone that has answered.
    pub periods: Vec<ObservedPeriod>,
    /// One MeshTrafficPermission for each port of a workload or external service.
    pub policies: Vec<GeneratedPermission>,
    /// Callers without mTLS, to which no permission applies; at most five addresses for each port.
    pub without_identity: Vec<SeenCall>,
    /// Callers that the policies leave out, because the current permissions limit them, or the port has no instance with mTLS.
    pub restricted: Vec<SeenCall>,
    /// The ports that had no caller.
    pub idle_ports: Vec<String>,
    /// The items of `allow` that apply to a port, and match none of the callers there.
    pub unused: Vec<PolicyField>,
}

/// From the first call that a zone knows until now.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ObservedPeriod {
    /// The zone of the servers.
    pub zone: String,
    /// Absent if the zone has seen no call.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    pub since: Option<Timestamp>,
}

/// A MeshTrafficPermission for one port.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GeneratedPermission {
    /// Its name, which is the same each time.
    pub name: String,
    /// The labels that it needs at this control plane.
    pub labels: Labels,
    /// Its spec.
    pub spec: serde_json::Value,
    /// The calls that it is based on.
    pub calls: Vec<SeenCall>,
}

/// A caller that a server has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SeenCall {
    /// Its SPIFFE ID, or without one its IP address.
    pub caller: String,
    /// `workload[.namespace][@zone]:port`, or an external service. The port `*` stands for those of a Pod that have no inbound.
    pub server: String,
    /// It can be up to an hour too early. An open connection counts as a call.
    #[schemars(with = "String")]
    pub last_call: Timestamp,
    /// In a preview, the same call as rates identify it: pairs of a calling workload and the identifier of a service.
    #[serde(skip)]
    pub edges: Vec<(String, String)>,
}

impl fmt::Display for SeenCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} last called {} at {}", self.caller, self.server, self.last_call)
    }
}
