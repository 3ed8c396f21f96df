//! MeshLoadBalancingStrategy: how calls are spread over endpoints, near ones first.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::int_or_string::IntOrString;
use super::policy_parts::To;
use super::registered::plain;
use super::target_ref::TargetRef;
use super::text_enum::text_enum;
use crate::codec::Codec;

mod rules;

/// Chooses the load balancing algorithm, and which zones and endpoints callers prefer.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshLoadBalancingStrategy {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<LoadBalancingConf>>,
}

/// How calls are spread.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LoadBalancingConf {
    /// Prefers endpoints near the caller.
    pub locality_awareness: Option<LocalityAwareness>,
    /// The algorithm that chooses among the preferred endpoints.
    pub load_balancer: Option<LoadBalancer>,
    /// The parts of a request that `RingHash` and `Maglev` hash.
    pub hash_policies: Option<Vec<HashPolicy>>,
    /// The time during which the share of a new instance grows from a tenth to its full size. Needs `RoundRobin` or
    /// `LeastRequest`. Not in Kuma.
    pub warm_up: Option<GoDuration>,
}

/// Which endpoints are preferred.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalityAwareness {
    /// Spreads calls over all zones instead of preferring the local one.
    pub disabled: Option<bool>,
    /// Preferences among the endpoints in the zone of the caller. With it, calls fail over only as `crossZone` allows.
    pub local_zone: Option<LocalZone>,
    /// When calls fail over to other zones, and to which.
    pub cross_zone: Option<CrossZone>,
}

impl LocalityAwareness {
    /// Whether calls to a MeshMultiZoneService may leave the zone only as `crossZone.failover` allows.
    pub fn restricts_zones(&self) -> bool {
        self.disabled != Some(true) && (self.local_zone.is_some() || self.cross_zone.is_some())
    }

    /// The affinity tags that are in effect.
    pub fn affinity_tags(&self) -> &[AffinityTag] {
        let local = self.local_zone.as_ref().filter(|_| self.disabled != Some(true));
        local.and_then(|local| local.affinity_tags.as_deref()).unwrap_or_default()
    }

    /// The items of `crossZone.failover`.
    pub fn failover(&self) -> &[Failover] {
        self.cross_zone.as_ref().and_then(|cross| cross.failover.as_deref()).unwrap_or_default()
    }
}

/// Preferences within the zone.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalZone {
    /// Tags that endpoints should share with the caller, most important first.
    pub affinity_tags: Option<Vec<AffinityTag>>,
}

/// A tag that endpoints should share with the caller.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct AffinityTag {
    /// The label, such as `topology.kubernetes.io/zone`.
    pub key: String,
    /// The relative weight of endpoints that share it. If absent, it follows from the order of the list.
    pub weight: Option<u32>,
}

/// Preferences among zones.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CrossZone {
    /// Where calls go when the zone has too few endpoints, in order.
    pub failover: Option<Vec<Failover>>,
    /// When calls start to go to other zones.
    pub failover_threshold: Option<FailoverThreshold>,
}

/// Where calls go when the zone has too few endpoints.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Failover {
    /// The zones of the callers to which this item applies. Default: all zones.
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
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ToZones {
    /// How the zones are selected. `None` ends the failover.
    #[serde(rename = "type")]
    pub kind: ToZoneType,
    /// The names of the zones, for `Only` and `AnyExcept`.
    pub zones: Option<Vec<String>>,
}

/// Share of healthy endpoints below which calls go elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailoverThreshold {
    /// Calls fail over if less than this percentage of the instances of a zone is ready. Default: `50`.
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

impl LoadBalancerType {
    /// Whether the endpoint of a request follows from a hash.
    pub fn uses_hashes(&self) -> bool {
        matches!(self, Self::RingHash | Self::Maglev)
    }
}

/// How an endpoint is chosen.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancer {
    /// The algorithm. The field of the same name has its options.
    #[serde(rename = "type")]
    pub kind: LoadBalancerType,
    /// Uses the endpoints in turn. It has no options.
    pub round_robin: Option<NoParameters>,
    /// Prefers endpoints with fewer active requests.
    pub least_request: Option<LeastRequest>,
    /// Consistent hashing with a ring.
    pub ring_hash: Option<RingHash>,
    /// Chooses an endpoint at random. It has no options.
    pub random: Option<NoParameters>,
    /// Consistent hashing with a table of fixed size.
    pub maglev: Option<Maglev>,
}

/// A way to choose that has no parameters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NoParameters {}

/// The endpoint with fewest requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LeastRequest {
    /// The number of random endpoints that are compared. Default: `2`.
    #[schemars(range(min = 2))]
    pub choice_count: Option<u32>,
    /// How strongly active requests lower the weight of an endpoint. 0 ignores them.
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
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RingHash {
    /// The hash function.
    pub hash_function: Option<HashFunction>,
    /// The minimum number of entries in the ring. More entries spread calls more evenly. Default: `1024`.
    #[schemars(range(min = 1, max = 8_000_000))]
    pub min_ring_size: Option<u32>,
    /// The maximum number of entries in the ring.
    #[schemars(range(min = 1, max = 8_000_000))]
    pub max_ring_size: Option<u32>,
}

/// A hash in a table.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Maglev {
    /// Size of the table, a prime.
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
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HashPolicy {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: HashPolicyType,
    /// Skips the remaining items if this one produces a hash.
    pub terminal: Option<bool>,
    /// Hashes a request header.
    pub header: Option<Named>,
    /// Hashes a cookie.
    pub cookie: Option<Cookie>,
    /// Hashes a property of the connection.
    pub connection: Option<ConnectionHash>,
    /// Hashes a query parameter.
    pub query_parameter: Option<Named>,
    /// Hashes an object in Envoy's filter state.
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
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Cookie {
    /// The name of the cookie.
    #[schemars(length(min = 1))]
    pub name: String,
    /// If set, the proxy creates a missing cookie with this lifetime.
    pub ttl: Option<GoDuration>,
    /// The path of a created cookie.
    pub path: Option<String>,
}

/// The connection.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConnectionHash {
    /// Hashes the source IP address.
    #[serde(rename = "sourceIP")]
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
