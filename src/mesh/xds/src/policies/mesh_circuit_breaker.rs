//! MeshCircuitBreaker: limits of connections and requests, and ejection of endpoints that fail.
//! Resource: Kuma `MeshCircuitBreaker`. Touches: Cluster.circuit_breakers, Cluster.outlier_detection,
//! Cluster.common_lb_config.healthy_panic_threshold.

mod slow_responses;

use model::defaults::NO_LIMIT;
use model::kinds::duration::GoDuration;
use model::kinds::int_or_string::IntOrString;
use model::kinds::mesh_circuit_breaker::{CircuitBreakerConf, Consecutive, Detectors, OutlierDetection as Outliers};
use model::registry;

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::cluster::circuit_breakers::Thresholds;
use crate::envoy::cluster::{Cluster, OutlierDetection};
use crate::envoy::types::Percent;
use crate::envoy::{BoolValue, UInt32Value, duration};
use crate::names;

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_CIRCUIT_BREAKER,
    edits: &[
        (Part::Inbounds, &[Reads::InboundRules]),
        (Part::Base, &[]),
        (Part::Passthrough, &[Reads::MeshRule]),
        (Part::Outbound, &[Reads::DestinationRules]),
    ],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    for cluster in edit.set.clusters.values_mut() {
        default_threshold(&mut cluster.cluster).track_remaining = true;
    }
    for inbound in edit.proxy.inbounds {
        let Some(rules) = edit.rules.inbound(&inbound.address, u32::from(inbound.port)) else { continue };
        let Some(conf) = edit.unapplied.catch_all::<CircuitBreakerConf>(rules) else { continue };
        if let Some(cluster) = edit.set.clusters.get_mut(&names::inbound(&inbound.section)) {
            apply(&conf, &mut cluster.cluster);
        }
    }
    edit_destinations(edit);
    // The passthrough has no other endpoint to choose, so it gets no outlier detection.
    if let Some(conf) = edit.read_mesh_wide_conf::<CircuitBreakerConf>() {
        edit.set.passthrough_clusters_mut().for_each(|cluster| apply_limits(&conf, &mut cluster.cluster));
    }
}

fn edit_destinations(edit: &mut Edit<'_>) {
    let mut measures_responses = false;
    for (destination, cluster) in edit.set.destination_clusters_mut() {
        let rule = edit.rules.to.compute(&destination);
        let Some(conf) = edit.unapplied.to::<CircuitBreakerConf>(rule) else { continue };
        apply(&conf, &mut cluster.cluster);
        let is_judged = cluster.protocol.is_http() && cluster.cluster.outlier_detection.is_some();
        let Some(threshold) = conf.slow_threshold().filter(|_| is_judged) else { continue };
        if edit.proxy.has_old_envoy {
            let policy = rule.and_then(|rule| rule.origin.last()).map(|origin| &origin.policy);
            edit.unapplied.blame(policy, "slowResponseThreshold needs a newer Envoy: upgrade the proxy");
        } else {
            slow_responses::count_as_errors(cluster, threshold.to_std());
            measures_responses = true;
        }
    }
    if measures_responses {
        slow_responses::hide_header(edit.set);
    }
}

/// Envoy's limit of connections, of pending requests, and of requests.
pub(super) const ENVOY_LIMIT: u32 = 1024;

/// A limit of connections or requests, or else Envoy's default.
pub(super) fn effective_limit(limit: Option<UInt32Value>) -> u32 {
    limit.map_or(ENVOY_LIMIT, |limit| limit.value)
}

/// Lifts Envoy's limits for a cluster that no policy can select, unless a patch has set them.
pub(super) fn lift_limits(cluster: &mut Cluster) {
    let Thresholds { max_connections, max_pending_requests, max_requests, .. } = default_threshold(cluster);
    for limit in [max_connections, max_pending_requests, max_requests] {
        limit.get_or_insert(number(NO_LIMIT));
    }
}

/// The thresholds of the default priority; created if absent.
pub(super) fn default_threshold(cluster: &mut Cluster) -> &mut Thresholds {
    let thresholds = &mut cluster.circuit_breakers.get_or_insert_default().thresholds;
    // Priority 0 is DEFAULT.
    let at = thresholds.iter().position(|threshold| threshold.priority == 0).unwrap_or_else(|| {
        thresholds.push(Thresholds::default());
        thresholds.len() - 1
    });
    &mut thresholds[at]
}

fn apply_limits(conf: &CircuitBreakerConf, cluster: &mut Cluster) {
    if let Some(limits) = &conf.connection_limits {
        let threshold = default_threshold(cluster);
        for (field, value) in [
            (&mut threshold.max_connections, limits.max_connections),
            (&mut threshold.max_connection_pools, limits.max_connection_pools),
            (&mut threshold.max_pending_requests, limits.max_pending_requests),
            (&mut threshold.max_retries, limits.max_retries),
            (&mut threshold.max_requests, limits.max_requests),
        ] {
            *field = value.map(number).or(*field);
        }
    }
}

fn apply(conf: &CircuitBreakerConf, cluster: &mut Cluster) {
    apply_limits(conf, cluster);
    let Some(outliers) = conf.outlier_detection.as_ref().filter(|outliers| outliers.disabled != Some(true)) else {
        return;
    };
    cluster.outlier_detection = Some(outlier_detection(outliers));
    if let Some(threshold) = outliers.healthy_panic_threshold.as_ref().and_then(IntOrString::as_decimal) {
        cluster.common_lb_config.get_or_insert_default().healthy_panic_threshold = Some(Percent { value: threshold });
    }
}

fn number(value: u32) -> UInt32Value {
    UInt32Value { value }
}

/// Envoy enables some detectors by default, so detectors that are not configured must be disabled.
fn outlier_detection(conf: &Outliers) -> OutlierDetection {
    let enforced = |asked: bool| Some(number(if asked { 100 } else { 0 }));
    let span = |span: Option<GoDuration>| span.map(|span| duration(span.to_std()));
    let mut detection = OutlierDetection {
        interval: span(conf.interval),
        base_ejection_time: span(conf.base_ejection_time),
        max_ejection_percent: conf.max_ejection_percent.map(number),
        // With its default of 10 percent, Envoy would eject none of nine endpoints.
        always_eject_one_host: conf.max_ejection_percent.is_none().then_some(BoolValue { value: true }),
        split_external_local_origin_errors: conf.split_external_and_local_errors.unwrap_or_default(),
        ..Default::default()
    };
    let none = Detectors::default();
    let detectors = conf.detectors.as_ref().unwrap_or(&none);
    let consecutive = |detector: &Option<Consecutive>| detector.as_ref().and_then(|d| d.consecutive);
    let total = consecutive(&detectors.total_failures);
    let gateway = consecutive(&detectors.gateway_failures);
    let local = consecutive(&detectors.local_origin_failures);
    detection.consecutive_5xx = total.map(number);
    detection.enforcing_consecutive_5xx = enforced(total.is_some());
    detection.consecutive_gateway_failure = gateway.map(number);
    detection.enforcing_consecutive_gateway_failure = enforced(gateway.is_some());
    detection.consecutive_local_origin_failure = local.map(number);
    detection.enforcing_consecutive_local_origin_failure = enforced(local.is_some());
    if conf.detectors.is_none() {
        return detection;
    }
    detection.enforcing_success_rate = enforced(detectors.success_rate.is_some());
    detection.enforcing_local_origin_success_rate = detection.enforcing_success_rate;
    if let Some(rate) = &detectors.success_rate {
        detection.success_rate_minimum_hosts = rate.minimum_hosts.map(number);
        detection.success_rate_request_volume = rate.request_volume.map(number);
        let factor = rate.standard_deviation_factor.as_ref().and_then(IntOrString::as_decimal);
        // Envoy uses thousandths. The cast truncates and saturates.
        detection.success_rate_stdev_factor = factor.map(|factor| number((factor * 1000.0) as u32));
    }
    detection.enforcing_failure_percentage = enforced(detectors.failure_percentage.is_some());
    detection.enforcing_failure_percentage_local_origin = detection.enforcing_failure_percentage;
    if let Some(failures) = &detectors.failure_percentage {
        detection.failure_percentage_minimum_hosts = failures.minimum_hosts.map(number);
        detection.failure_percentage_request_volume = failures.request_volume.map(number);
        detection.failure_percentage_threshold = failures.threshold.map(number);
    }
    detection
}

#[cfg(test)]
mod tests;
