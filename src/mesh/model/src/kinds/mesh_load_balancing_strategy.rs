//! MeshLoadBalancingStrategy: how calls are spread over endpoints, near ones first.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::duration::GoDuration;
use super::int_or_string::IntOrString;
use super::policy_parts::To;
use super::registered::plain;
use super::target_ref::TargetRef;
use super::text_enum::text_enum;
use crate::codec::Codec;

mod rules;

/// Chooses the load balancing algorithm, and which zones and endpoints callers prefer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshLoadBalancingStrategy {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<LoadBalancingConf>>,
}

/// How calls are spread.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LoadBalancingConf {
    /// Prefers endpoints near the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locality_awareness: Option<LocalityAwareness>,
    /// The algorithm that chooses among the preferred endpoints.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer: Option<LoadBalancer>,
    /// The parts of a request that `RingHash` and `Maglev` hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_policies: Option<Vec<HashPolicy>>,
}

/// Which endpoints are preferred.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalityAwareness {
    /// Spreads calls over all zones instead of preferring the local one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// Preferences among the endpoints in the zone of the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_zone: Option<LocalZone>,
    /// When calls fail over to other zones, and to which.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cross_zone: Option<CrossZone>,
}

/// Preferences within the zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalZone {
    /// Tags that endpoints should share with the caller, most important first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity_tags: Option<Vec<AffinityTag>>,
}

/// A tag that endpoints should share with the caller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct AffinityTag {
    /// The label, such as `topology.kubernetes.io/zone`.
    pub key: String,
    /// The relative weight of endpoints that share it. If absent, it follows from the order of the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
}

/// Preferences among zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CrossZone {
    /// Where calls go when the zone has too few endpoints, in order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<Vec<Failover>>,
    /// When calls start to go to other zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_threshold: Option<FailoverThreshold>,
}

/// Where calls go when the zone has too few endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Failover {
    /// The zones of the callers to which this item applies. Default: all zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<FromZones>,
    /// The zones that get the calls.
    pub to: ToZones,
}

/// Zones of callers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct FromZones {
    /// The names of the zones.
    pub zones: Vec<String>,
}

text_enum! {
    /// Which zones calls may go to.
    pub enum ToZoneType {
        /// None.
        None = "None",
        /// Those that are listed.
        Only = "Only",
        /// Any.
        Any = "Any",
        /// Any but those that are listed.
        AnyExcept = "AnyExcept",
    }
}

impl Default for ToZoneType {
    fn default() -> Self {
        Self::Unknown("".into())
    }
}

/// Zones of endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ToZones {
    /// How the zones are selected. `None` ends the failover.
    #[serde(rename = "type")]
    pub kind: ToZoneType,
    /// The names of the zones, for `Only` and `AnyExcept`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zones: Option<Vec<String>>,
}

/// Share of healthy endpoints below which calls go elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailoverThreshold {
    /// Calls fail over if less than this percentage of endpoints is healthy. Default: `50`.
    pub percentage: IntOrString,
}

text_enum! {
    /// How an endpoint is chosen.
    pub enum LoadBalancerType {
        /// In turns.
        RoundRobin = "RoundRobin",
        /// The one with fewest requests among a few.
        LeastRequest = "LeastRequest",
        /// By a hash on a ring.
        RingHash = "RingHash",
        /// By chance.
        Random = "Random",
        /// By a hash in a table.
        Maglev = "Maglev",
    }
}

/// How an endpoint is chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancer {
    /// The algorithm. The field of the same name has its options.
    #[serde(rename = "type")]
    pub kind: LoadBalancerType,
    /// Uses the endpoints in turn. It has no options.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_robin: Option<NoParameters>,
    /// Prefers endpoints with fewer active requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub least_request: Option<LeastRequest>,
    /// Consistent hashing with a ring.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ring_hash: Option<RingHash>,
    /// Chooses an endpoint at random. It has no options.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub random: Option<NoParameters>,
    /// Consistent hashing with a table of fixed size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maglev: Option<Maglev>,
}

/// A way to choose that has no parameters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NoParameters {}

/// The endpoint with fewest requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LeastRequest {
    /// The number of random endpoints that are compared. Default: `2`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 2))]
    pub choice_count: Option<u32>,
    /// How strongly active requests lower the weight of an endpoint. 0 ignores them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active_request_bias: Option<IntOrString>,
}

text_enum! {
    /// Hash functions.
    pub enum HashFunction {
        /// xxHash.
        XxHash = "XXHash",
        /// MurmurHash2.
        MurmurHash2 = "MurmurHash2",
    }
}

/// A hash on a ring.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RingHash {
    /// The hash function.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_function: Option<HashFunction>,
    /// The minimum number of entries in the ring. More entries spread calls more evenly. Default: `1024`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 8_000_000))]
    pub min_ring_size: Option<u32>,
    /// The maximum number of entries in the ring.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 8_000_000))]
    pub max_ring_size: Option<u32>,
}

/// A hash in a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Maglev {
    /// Size of the table, a prime.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 5_000_011))]
    pub table_size: Option<u32>,
}

text_enum! {
    /// What is hashed.
    pub enum HashPolicyType {
        /// A header.
        Header = "Header",
        /// A cookie.
        Cookie = "Cookie",
        /// The connection.
        Connection = "Connection",
        /// A query parameter.
        QueryParameter = "QueryParameter",
        /// State that a filter set.
        FilterState = "FilterState",
    }
}

/// What of a request is hashed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HashPolicy {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: HashPolicyType,
    /// Skips the remaining items if this one produces a hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terminal: Option<bool>,
    /// Hashes a request header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header: Option<Named>,
    /// Hashes a cookie.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cookie: Option<Cookie>,
    /// Hashes a property of the connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection: Option<ConnectionHash>,
    /// Hashes a query parameter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query_parameter: Option<Named>,
    /// Hashes an object in Envoy's filter state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter_state: Option<FilterState>,
}

/// A header or a query parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Named {
    /// The name of the header or query parameter.
    #[schemars(length(min = 1))]
    pub name: String,
}

/// A cookie, which Envoy makes when the request has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Cookie {
    /// The name of the cookie.
    #[schemars(length(min = 1))]
    pub name: String,
    /// If set, the proxy creates a missing cookie with this lifetime.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<GoDuration>,
    /// The path of a created cookie.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

/// The connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConnectionHash {
    /// Hashes the source IP address.
    #[serde(rename = "sourceIP", skip_serializing_if = "Option::is_none")]
    pub source_ip: Option<bool>,
}

/// State that a filter set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct FilterState {
    /// The name of the object.
    #[schemars(length(min = 1))]
    pub key: String,
}

pub(crate) const CODEC: Codec = plain::<MeshLoadBalancingStrategy>();
