//! MeshHealthCheck: active health checks of endpoints.
//! Resource: Kuma `MeshHealthCheck`. Touches: Cluster.health_checks,
//! Cluster.common_lb_config.zone_aware_lb_config.

mod checker;

use model::kinds::mesh_health_check::HealthCheckConf;
use model::registry;

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::cluster::common_lb_config::{LocalityConfigSpecifier, ZoneAwareLbConfig};
use crate::generators::zone_proxy::egress::{find_host_name, list_endpoints_mut};

pub(super) const POLICY: PolicyPlugin =
    PolicyPlugin { kind: registry::MESH_HEALTH_CHECK, edits: &[(Part::Outbound, &[Reads::DestinationRules])], edit };

fn edit(edit: &mut Edit<'_>) {
    for (destination, cluster) in edit.set.destination_clusters_mut() {
        let Some(conf) = edit.unapplied.to::<HealthCheckConf>(edit.rules.to.compute(&destination)) else { continue };
        // Envoy would send the name of the cluster, which is no valid host name.
        if let Some(check) = checker::health_check(&conf, cluster.protocol, &destination.name) {
            cluster.cluster.health_checks.push(check);
            if checker::find_written_host(&conf, cluster.protocol).is_none() {
                check_by_own_names(&mut cluster.cluster);
            }
        }
        if let Some(fail) = conf.fail_traffic_on_panic {
            fail_traffic_on_panic(&mut cluster.cluster, fail);
        }
    }
}

/// The endpoints of an external service get the same `Host` in checks as in calls.
fn check_by_own_names(cluster: &mut Cluster) {
    for endpoint in cluster.load_assignment.iter_mut().flat_map(list_endpoints_mut) {
        if let Some(name) = find_host_name(endpoint).map(str::to_owned) {
            endpoint.health_check_config.get_or_insert_default().hostname = name;
        }
    }
}

/// Locality-weighted load balancing does not support this setting and is kept.
fn fail_traffic_on_panic(cluster: &mut Cluster, fail: bool) {
    let specifier = &mut cluster.common_lb_config.get_or_insert_default().locality_config_specifier;
    if matches!(specifier, Some(LocalityConfigSpecifier::LocalityWeightedLbConfig(_))) {
        return;
    }
    let config = ZoneAwareLbConfig { fail_traffic_on_panic: fail, ..Default::default() };
    *specifier = Some(LocalityConfigSpecifier::ZoneAwareLbConfig(config));
}

#[cfg(test)]
mod tests;
