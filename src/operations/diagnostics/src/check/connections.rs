//! Checks of proxies that are offline or stuck, and of the services that they leave without a ready instance.

use std::time::Duration;

use api_types::checks::{CheckCode, Finding};
use api_types::{Impact, Outage, PendingProxyStatus, ProxyName, UnreachablePeer};
use model::Key;
use model::kinds::dataplane::Dataplane;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH, MESH_SERVICE};
use store::State;

api_types::declare_codes! {
    pub(super) const CODES;
    SIDECAR_DISCONNECTED = Error "SidecarDisconnected":
        "the Pod is ready, but its sidecar is offline and misses changes",
        "after a restart of the control plane, wait a minute; otherwise check that NetworkPolicies let the Pod reach port 5678 of the control plane, and read the logs of `kuma-sidecar`";
    ALL_PROXIES_OFFLINE = Error "AllProxiesOffline":
        "all proxies are offline",
        "check that they can reach port 5678, and read the logs of `kuma-dp`";
    PROXY_OFFLINE = Warning "ProxyOffline":
        "the proxy is offline",
        "read the logs of `kuma-dp`, or delete the Dataplane if it is no longer used";
    MESH_OFFLINE = Error "MeshOffline":
        "the mesh has services, but no connected proxy",
        "start the proxies, or delete the MeshServices that are no longer used";
    SERVICE_UNAVAILABLE = Error "ServiceUnavailable":
        "the service has instances, but no ready instance",
        "check that its applications answer, its proxies are online and its `targetPort` is right";
    SERVICE_EMPTY = Warning "ServiceEmpty":
        "the service selects no instance, so requests to it fail",
        "unless it is scaled to zero, check its selector";
    PROXY_STUCK = Error "ProxyStuck":
        "the proxy has not acknowledged its configuration for over a minute",
        "read the logs of `kuma-dp`, and check its CPU and memory";
}

/// A proxy that has not acknowledged its configuration for longer is an error. Warming clusters takes less.
const STUCK_MS: u64 = 60_000;

pub(super) fn check_connections(impact: &Impact, pending: &[PendingProxyStatus], state: &State) -> Vec<Finding> {
    let mut findings = Vec::new();
    for proxy in &impact.disconnected_pods {
        findings.push(report_offline(SIDECAR_DISCONNECTED, proxy, state));
    }
    for proxy in impact.offline.difference(&impact.disconnected_pods) {
        let code = if impact.online == 0 { ALL_PROXIES_OFFLINE } else { PROXY_OFFLINE };
        findings.push(report_offline(code, proxy, state));
    }
    // The remedy of this code would be wrong for Pods that run.
    for Outage { zone, mesh, .. } in
        impact.outages.offline_meshes.iter().filter(|_| impact.disconnected_pods.is_empty())
    {
        findings.push(Finding::from(MESH_OFFLINE).in_zone(zone).about(MESH, "", mesh));
    }
    for Outage { zone, mesh, name, has_instances } in &impact.outages.unavailable_services {
        let code = if *has_instances { SERVICE_UNAVAILABLE } else { SERVICE_EMPTY };
        findings.push(Finding::from(code).in_zone(zone).about(MESH_SERVICE, mesh, name));
    }
    for proxy in pending.iter().filter(|proxy| proxy.for_ms > STUCK_MS) {
        let start = clock::now().checked_sub(Duration::from_millis(proxy.for_ms)).ok();
        let finding = Finding::from(PROXY_STUCK).in_zone(&proxy.zone).about(DATAPLANE, &proxy.mesh, &proxy.name);
        findings.push(finding.since(start));
    }
    findings
}

fn report_offline(code: CheckCode, ProxyName { zone, mesh, name }: &ProxyName, state: &State) -> Finding {
    let insight: Option<&DataplaneInsight> = state.spec(&Key::new(DATAPLANE_INSIGHT, mesh, name));
    let disconnect_time = insight.and_then(|insight| Some(insight.last_subscription()?.disconnect_time?.0));
    Finding::from(code).in_zone(zone).about(DATAPLANE, mesh, name).since(disconnect_time)
}

/// Removes the drained instances from the offline proxies, because maintenance often includes stopping the proxy.
pub(super) fn excuse_drained(impact: &mut Impact, state: &State) {
    impact.offline.retain(|proxy| {
        state.spec(&Key::new(DATAPLANE, &proxy.mesh, &proxy.name)).and_then(Dataplane::drain).is_none()
    });
}

/// Removes the offline proxies that may be connected to a replica that did not answer. That replica has its own finding.
pub(super) fn excuse_unknown(impact: &mut Impact, unknown: &[UnreachablePeer], state: &State) {
    impact.offline.retain(|proxy| {
        let has_silent_replica = unknown.iter().any(|peer| peer.zone() == proxy.zone);
        !(has_silent_replica && state.is_proxy_online(&Key::new(DATAPLANE, &proxy.mesh, &proxy.name)))
    });
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::check::tests::{build_state, list_codes};

    #[test]
    fn the_code_of_an_outage_says_how_bad_it_is() {
        let web = json!([{"mesh": "default", "name": "web"}]);
        let services = json!([{"mesh": "m", "name": "a"}, {"mesh": "m", "hasInstances": true}]);
        for (impact, for_ms, expected) in [
            (json!({"online": 1}), 60_000, ""),
            (json!({"online": 1}), 60_001, "ProxyStuck"),
            (json!({"online": 1, "offline": web}), 0, "ProxyOffline"),
            (json!({"offline": web, "offlineMeshes": web}), 0, "AllProxiesOffline MeshOffline"),
            (json!({"offline": web, "offlineMeshes": web, "disconnectedPods": web}), 0, "SidecarDisconnected"),
            (json!({"unavailableServices": services}), 0, "ServiceUnavailable ServiceEmpty"),
        ] {
            let pending = from_value(json!({"mesh": "default", "name": "slow", "forMs": for_ms})).unwrap();
            let mut fields = json!(Impact::default());
            fields.as_object_mut().unwrap().extend(impact.as_object().unwrap().clone());
            let findings = check_connections(&from_value(fields).unwrap(), &[pending], &State::new());
            assert_eq!(list_codes(findings), expected);
        }
    }

    #[test]
    fn a_proxy_is_offline_since_its_last_stream_ended() {
        let end = "2020-01-02T00:00:00Z";
        let insight = json!({"subscriptions": [{"connectTime": "2020-01-01T00:00:00Z", "disconnectTime": end}]});
        let state = build_state([(Key::new(DATAPLANE_INSIGHT, "m", "web"), insight)]);
        let impact = Impact { offline: [ProxyName::new("m", "web")].into(), ..Impact::default() };
        assert_eq!(check_connections(&impact, &[], &state)[0].evidence.since, Some(end.parse().unwrap()));
    }

    #[test]
    fn a_proxy_that_may_be_at_a_silent_replica_is_not_called_offline() {
        let insight = json!({"subscriptions": [{"connectTime": "2020-01-01T00:00:00Z"}]});
        let state = build_state([(Key::new(DATAPLANE_INSIGHT, "m", "connected"), insight)]);
        for (silent_zone, expected) in [("", &["down"][..]), ("east", &["connected", "down"])] {
            let offline = ["connected", "down"].map(|name| ProxyName::new("m", name)).into();
            let mut impact = Impact { offline, ..Impact::default() };
            let zone = silent_zone.to_owned();
            let address = String::new();
            let why = String::new();
            excuse_unknown(&mut impact, &[UnreachablePeer::Replica { zone, id: 2, address, why }], &state);
            assert_eq!(Vec::from_iter(impact.offline.iter().map(|it| &it.name)), expected);
        }
    }
}
