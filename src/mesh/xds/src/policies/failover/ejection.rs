//! Outlier detection for endpoints that do not answer. No status of a response counts as a failure.

use model::kinds::mesh_circuit_breaker::CircuitBreakerConf;
use policy::Rules;

use crate::envoy::cluster::cluster::common_lb_config::LocalityConfigSpecifier;
use crate::envoy::cluster::{Cluster, OutlierDetection};
use crate::envoy::types::Percent;
use crate::envoy::{UInt32Value, seconds};
use crate::resource_set::{ClusterResource, Origin, ResourceSet};

/// For TCP only failed connects count. Its retries cannot omit an endpoint, so they depend on the ejection.
const TCP_FAILURES: u32 = 1;
/// For HTTP, Envoy also counts requests that are reset, or exceed a request timeout. Each request that gets a connection restarts the count.
const HTTP_FAILURES: u32 = 3;
/// Each repeated ejection is longer by the first time, up to the second. After each, some calls wait for a connect timeout; during
/// each, an endpoint that has returned gets no calls. Envoy ends ejections every 10 seconds.
const EJECTION_S: i64 = 15;
const EJECTION_MAX_S: i64 = 50;
/// Below this share of usable endpoints Envoy uses all, so ejections never make a service unreachable. With its default of 50 it
/// would use two dead endpoints beside a good one.
const PANIC_PERCENT: f64 = 1.0;
/// By default, the health checks of a service without calls are this many intervals apart, but at most as far as Envoy's default.
const IDLE_CHECK_FACTOR: i64 = 5;
const ENVOY_IDLE_CHECK_S: i64 = 60;

/// Enables it for destinations whose MeshCircuitBreakers have no `outlierDetection`, and on a zone ingress.
pub(crate) fn enable(circuit_breakers: Option<&Rules>, set: &mut ResourceSet) {
    for (destination, resource) in set.destination_clusters_mut() {
        shorten_idle_checks(&mut resource.cluster);
        let rule = circuit_breakers.and_then(|rules| rules.to.compute(&destination));
        let conf = rule.and_then(|rule| rule.conf.typed::<CircuitBreakerConf>().ok());
        if conf.is_none_or(|conf| conf.outlier_detection.is_none()) {
            enable_for(resource);
        }
    }
    set.clusters_of_mut(Origin::Ingress).for_each(enable_for);
}

fn enable_for(ClusterResource { cluster, protocol, .. }: &mut ClusterResource) {
    let fails_without_endpoints = cluster.common_lb_config.as_ref().is_some_and(|config| {
        config.healthy_panic_threshold.is_some_and(|threshold| threshold.value < PANIC_PERCENT)
            || matches!(&config.locality_config_specifier,
                Some(LocalityConfigSpecifier::ZoneAwareLbConfig(aware)) if aware.fail_traffic_on_panic)
    });
    if cluster.outlier_detection.is_some() || fails_without_endpoints {
        return;
    }
    let number = |value| Some(UInt32Value { value });
    cluster.outlier_detection = Some(OutlierDetection {
        split_external_local_origin_errors: true,
        consecutive_local_origin_failure: number(if protocol.is_http() { HTTP_FAILURES } else { TCP_FAILURES }),
        enforcing_consecutive_5xx: number(0),
        enforcing_success_rate: number(0),
        enforcing_local_origin_success_rate: number(0),
        base_ejection_time: Some(seconds(EJECTION_S)),
        max_ejection_time: Some(seconds(EJECTION_MAX_S)),
        max_ejection_percent: number(100),
        ..Default::default()
    });
    let balancing = cluster.common_lb_config.get_or_insert_default();
    balancing.healthy_panic_threshold.get_or_insert(Percent { value: PANIC_PERCENT });
}

/// Envoy checks a service that was not called yet only once a minute, and keeps that schedule for up to a minute after the
/// first call.
fn shorten_idle_checks(cluster: &mut Cluster) {
    for check in cluster.health_checks.iter_mut().filter(|check| check.no_traffic_interval.is_none()) {
        let idle_s = check.interval.as_ref().map(|interval| interval.seconds.max(1).saturating_mul(IDLE_CHECK_FACTOR));
        check.no_traffic_interval = idle_s.filter(|idle_s| *idle_s < ENVOY_IDLE_CHECK_S).map(seconds);
    }
}
