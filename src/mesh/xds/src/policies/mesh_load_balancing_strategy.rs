//! MeshLoadBalancingStrategy: load balancing between endpoints.
//! Resource: Kuma `MeshLoadBalancingStrategy`. Touches: Cluster.lb_policy, RouteAction.hash_policy, TcpProxy.hash_policy.
//!
//! Its preferences for zones and near instances are part of the plan in [`crate::policies::locality`].

pub(crate) mod client_affinity;
mod sessions;

use model::kinds::duration::GoDuration;
use model::kinds::mesh_load_balancing_strategy::{
    HashFunction, HashPolicy, HashPolicyType, LoadBalancer, LoadBalancerType, LoadBalancingConf, RingHash,
};
use model::{Kri, registry};

use super::edit::RouteRules;
use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::cluster::common_lb_config::{LocalityConfigSpecifier, LocalityWeightedLbConfig};
use crate::envoy::cluster::cluster::{
    LbConfig, LbPolicy, LeastRequestLbConfig, MaglevLbConfig, RingHashLbConfig, RoundRobinLbConfig, SlowStartConfig,
    ring_hash_lb_config,
};
use crate::envoy::core::RuntimeDouble;
use crate::envoy::duration;
use crate::envoy::route::route_action::{ClusterSpecifier, HashPolicy as EnvoyHashPolicy, hash_policy as envoy};
use crate::envoy::route::weighted_cluster::RandomValueSpecifier;
use crate::envoy::route::{Route, route::Action};
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::{BoolValue, UInt32Value};
use crate::policies::locality::weighs_localities;
use crate::resource_set::{Origin, routes_mut};
use envoy_types::pb::google::protobuf::UInt64Value;

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_LOAD_BALANCING_STRATEGY,
    edits: &[(Part::Outbound, &[Reads::DestinationRules])],
    edit,
};

/// Envoy needs a runtime key, by which the value could be overridden.
const ACTIVE_REQUEST_BIAS_KEY: &str = "upstream.least_request.active_request_bias";

fn edit(edit: &mut Edit<'_>) {
    clusters(edit);
    outbound_routes(edit);
    egress_routes(edit);
}

/// Whether a rule says how to choose among the endpoints of this zone. Then the hints of Kubernetes do not apply.
pub(crate) fn replaces_hints(rule: &policy::ResourceRule) -> bool {
    let conf = rule.conf.typed::<LoadBalancingConf>().ok();
    let awareness = conf.as_ref().and_then(|conf| conf.locality_awareness.as_ref());
    awareness.is_some_and(|awareness| awareness.disabled == Some(true) || !awareness.affinity_tags().is_empty())
}

fn clusters(edit: &mut Edit<'_>) {
    for (destination, cluster) in edit.set.destination_clusters_mut() {
        let rule = edit.rules.to.for_destination(&destination);
        let Some(conf) = edit.unapplied.to::<LoadBalancingConf>(rule) else { continue };
        if let Some(balancer) = &conf.load_balancer {
            balance(&mut cluster.cluster, balancer);
        }
        if let Some(window) = conf.warm_up
            && !warm_up(&mut cluster.cluster, window)
        {
            let policy = rule.and_then(|rule| rule.origin.last()).map(|origin| &origin.policy);
            edit.unapplied.blame(policy, "warmUp has no effect: it needs the loadBalancer RoundRobin or LeastRequest");
        }
        // Endpoints of external services keep their own priorities.
        if cluster.origin == Origin::Outbound && weighs_localities(&conf, &destination) {
            cluster.cluster.common_lb_config.get_or_insert_default().locality_config_specifier =
                Some(LocalityConfigSpecifier::LocalityWeightedLbConfig(LocalityWeightedLbConfig::default()));
            limit_ring(&mut cluster.cluster);
        }
    }
}

/// With weights, a ring grows until the lightest endpoint has an entry, by default to 8 million. This sets a smaller
/// default for `maxRingSize`.
fn limit_ring(cluster: &mut Cluster) {
    const RING_SIZE_MAX: u64 = 16_384;
    if cluster.lb_policy() != LbPolicy::RingHash {
        return;
    }
    let config = cluster.lb_config.get_or_insert_with(|| LbConfig::RingHashLbConfig(RingHashLbConfig::default()));
    if let LbConfig::RingHashLbConfig(ring) = config {
        let most = ring.minimum_ring_size.map_or(0, |least| least.value).max(RING_SIZE_MAX);
        ring.maximum_ring_size.get_or_insert(UInt64Value { value: most });
    }
}

/// Enables Envoy's slow start, which begins with a tenth of the weight. Returns `false` if the load balancer has none.
fn warm_up(cluster: &mut Cluster, window: GoDuration) -> bool {
    let default = match cluster.lb_policy() {
        LbPolicy::RoundRobin => LbConfig::RoundRobinLbConfig(RoundRobinLbConfig::default()),
        LbPolicy::LeastRequest => LbConfig::LeastRequestLbConfig(LeastRequestLbConfig::default()),
        _ => return false,
    };
    let slow_start = match cluster.lb_config.get_or_insert(default) {
        LbConfig::RoundRobinLbConfig(config) => &mut config.slow_start_config,
        LbConfig::LeastRequestLbConfig(config) => &mut config.slow_start_config,
        _ => return false,
    };
    *slow_start = Some(SlowStartConfig { slow_start_window: Some(duration(window.to_std())), ..Default::default() });
    true
}

fn outbound_routes(edit: &mut Edit<'_>) {
    let rules = RouteRules::new(&edit.rules.to, edit.set);
    for (destination, listener) in edit.set.outbound_listeners_mut() {
        for route in listener.routes_mut() {
            let own = rules.own(route, &destination);
            if let Some(conf) =
                edit.unapplied.to::<LoadBalancingConf>(own.as_ref().or(edit.rules.to.for_destination(&destination)))
            {
                hash(route, conf.hash_policies.as_deref().unwrap_or_default());
            }
        }
        for proxy in listener.tcp_proxies_mut() {
            let own = rules.for_tcp(proxy, &destination);
            let conf = edit.unapplied.to(own.as_ref().or(edit.rules.to.for_destination(&destination)));
            conf.into_iter().for_each(|conf| hash_source(proxy, &conf));
        }
        for host in listener.route_configs_mut().flat_map(|config| &mut config.virtual_hosts) {
            host.routes = std::mem::take(&mut host.routes).into_iter().flat_map(sessions::keep).collect();
        }
    }
}

/// On a zone egress the name of a filter chain is the identifier of its external service.
fn egress_routes(edit: &mut Edit<'_>) {
    for listener in edit.set.listeners_of_mut(Origin::Egress) {
        for chain in &mut listener.chains {
            let Ok(destination) = chain.chain.name.parse::<Kri>() else { continue };
            let Some(conf) = edit.unapplied.to::<LoadBalancingConf>(edit.rules.to.for_destination(&destination)) else {
                continue;
            };
            chain.tcp_proxy_mut().into_iter().for_each(|proxy| hash_source(proxy, &conf));
            let Some(hcm) = chain.hcm_mut() else { continue };
            routes_mut(hcm).for_each(|route| hash(route, conf.hash_policies.as_deref().unwrap_or_default()));
        }
    }
}

fn balance(cluster: &mut Cluster, balancer: &LoadBalancer) {
    let number = |value: u32| UInt32Value { value };
    let long = |value: u32| UInt64Value { value: u64::from(value) };
    let (policy, config) = match &balancer.kind {
        LoadBalancerType::RoundRobin => (LbPolicy::RoundRobin, None),
        LoadBalancerType::Random => (LbPolicy::Random, None),
        LoadBalancerType::LeastRequest => {
            let config =
                balancer.least_request.as_ref().map(|conf| LeastRequestLbConfig {
                    choice_count: conf.choice_count.map(number),
                    active_request_bias: conf.active_request_bias.as_ref().and_then(|bias| bias.as_decimal()).map(
                        |bias| RuntimeDouble { default_value: bias, runtime_key: ACTIVE_REQUEST_BIAS_KEY.to_owned() },
                    ),
                    ..Default::default()
                });
            (LbPolicy::LeastRequest, config.map(LbConfig::LeastRequestLbConfig))
        }
        LoadBalancerType::RingHash => {
            /// Envoy's default for the minimum size.
            const RING_SIZE_MIN: u32 = 1024;
            // Envoy rejects a maximum below the minimum, also below its default minimum.
            let min = |conf: &RingHash| match conf.max_ring_size {
                Some(max) => Some(conf.min_ring_size.unwrap_or(RING_SIZE_MIN).min(max)),
                None => conf.min_ring_size,
            };
            let config = balancer.ring_hash.as_ref().map(|conf| RingHashLbConfig {
                minimum_ring_size: min(conf).map(long),
                maximum_ring_size: conf.max_ring_size.map(long),
                hash_function: i32::from(match &conf.hash_function {
                    Some(HashFunction::MurmurHash2) => ring_hash_lb_config::HashFunction::MurmurHash2,
                    Some(HashFunction::XxHash | HashFunction::Unknown(_)) | None => {
                        ring_hash_lb_config::HashFunction::XxHash
                    }
                }),
            });
            (LbPolicy::RingHash, config.map(LbConfig::RingHashLbConfig))
        }
        LoadBalancerType::Maglev => {
            // Envoy crashes with a size of 1, which Kuma may have stored.
            let config = balancer.maglev.as_ref().map(|conf| {
                LbConfig::MaglevLbConfig(MaglevLbConfig { table_size: conf.table_size.map(|size| long(size.max(2))) })
            });
            (LbPolicy::Maglev, config)
        }
        LoadBalancerType::Unknown(_) => return,
    };
    cluster.lb_policy = policy.into();
    cluster.lb_config = config;
}

fn hash(route: &mut Route, policies: &[HashPolicy]) {
    let Some(Action::Route(action)) = &mut route.action else { return };
    action.hash_policy.extend(policies.iter().filter_map(hash_policy));
    if let Some(ClusterSpecifier::WeightedClusters(weighted)) = &mut action.cluster_specifier
        && !action.hash_policy.is_empty()
    {
        // Without this, the backend of a session could change by chance.
        weighted.random_value_specifier = Some(RandomValueSpecifier::UseHashPolicy(BoolValue { value: true }));
    }
}

/// Of a TCP connection, only the source address can be hashed.
fn hash_source(proxy: &mut TcpProxy, conf: &LoadBalancingConf) {
    use crate::envoy::types::hash_policy::{PolicySpecifier, SourceIp};
    let of_connections = conf.hash_policies.iter().flatten().filter(|it| it.kind == HashPolicyType::Connection);
    if of_connections.filter_map(|it| it.connection.as_ref()?.source_ip).any(|is_hashed| is_hashed) {
        let policy_specifier = Some(PolicySpecifier::SourceIp(SourceIp {}));
        proxy.hash_policy = vec![crate::envoy::types::HashPolicy { policy_specifier }];
    }
}

/// Converts a hash policy; `None` when it lacks the settings of its type.
fn hash_policy(conf: &HashPolicy) -> Option<EnvoyHashPolicy> {
    use envoy::PolicySpecifier as Specifier;
    let specifier = match &conf.kind {
        HashPolicyType::Header => {
            let header_name = conf.header.as_ref()?.name.clone();
            Specifier::Header(envoy::Header { header_name, ..Default::default() })
        }
        HashPolicyType::Cookie => {
            let cookie = conf.cookie.as_ref()?;
            Specifier::Cookie(envoy::Cookie {
                name: cookie.name.clone(),
                ttl: cookie.ttl.map(|ttl| duration(ttl.to_std())),
                path: cookie.path.clone().unwrap_or_default(),
                ..Default::default()
            })
        }
        HashPolicyType::Connection => {
            let source_ip = conf.connection.as_ref()?.source_ip.unwrap_or_default();
            Specifier::ConnectionProperties(envoy::ConnectionProperties { source_ip })
        }
        HashPolicyType::QueryParameter => {
            let name = conf.query_parameter.as_ref()?.name.clone();
            Specifier::QueryParameter(envoy::QueryParameter { name })
        }
        HashPolicyType::FilterState => {
            let key = conf.filter_state.as_ref()?.key.clone();
            Specifier::FilterState(envoy::FilterState { key })
        }
        HashPolicyType::Unknown(_) => return None,
    };
    Some(EnvoyHashPolicy { terminal: conf.terminal.unwrap_or_default(), policy_specifier: Some(specifier) })
}

#[cfg(test)]
mod tests;
