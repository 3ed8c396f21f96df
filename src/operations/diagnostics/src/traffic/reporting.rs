//! Checks of the proxies that report calls: those that are lost or overloaded, and those that drop data.

use std::sync::Arc;

use analysis::traffic::TrafficClock;
use api_types::checks::Finding;
use api_types::checks::codes::{DATA_DROPPED, PROXY_OVERLOADED};
use call_stats::{DroppedData, ProxyEvent};

api_types::declare_codes! {
    pub(crate) const CODES;
    PROXY_LOST = Warning "ProxyLost" [reveals_calls]:
        "a proxy with calls has crashed or lost its network, so all calls of its application may fail unseen",
        "check its machine, and start `kuma-dp`; if it was replaced, this warning ends after 15 minutes";
    TRAFFIC_UNKNOWN = Warning "TrafficUnknown" [affects_all_meshes]:
        "it is not known whether all calls work",
        "do not rely on this check for those calls: upgrade or reconnect what it names, or repeat it 15 seconds after a restart",
        "reference/traffic.md#partial-answers";
}

/// The last events of proxies, each with its zone.
#[derive(Default)]
pub(super) struct ProxyEvents {
    pub(super) lost: Vec<(Arc<str>, ProxyEvent)>,
    pub(super) overloaded: Vec<(Arc<str>, ProxyEvent)>,
    pub(super) dropping: Vec<(Arc<str>, DroppedData)>,
}

impl ProxyEvents {
    pub(super) fn check(&self, clock: TrafficClock) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (zone, ProxyEvent { mesh, name, time }) in &self.lost {
            let age_s = clock.now.saturating_sub(*time);
            let message = format!("proxy {mesh}/{name} had calls, and disconnected {age_s}s ago without being stopped");
            let start = Some(clock.to_timestamp(*time));
            findings.push(Finding::new(PROXY_LOST, message).in_zone(zone).in_mesh(mesh).since(start));
        }
        for (zone, ProxyEvent { mesh, name, .. }) in &self.overloaded {
            let message =
                format!("proxy {mesh}/{name} is short of memory, so it resets the largest streams or refuses clients");
            findings.push(Finding::new(PROXY_OVERLOADED, message).in_zone(zone).in_mesh(mesh));
        }
        for (zone, DroppedData { proxy: ProxyEvent { mesh, name, time }, port, client }) in &self.dropping {
            let age_s = clock.now.saturating_sub(*time);
            let message = format!(
                "port {port} of proxy {mesh}/{name} has dropped data of {client}, which closes right after sending, last {age_s}s ago"
            );
            findings.push(Finding::new(DATA_DROPPED, message).in_zone(zone).in_mesh(mesh));
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;

    use super::*;

    #[test]
    fn each_event_of_a_proxy_is_a_finding_in_its_mesh() {
        let proxy = ProxyEvent { mesh: "m".into(), name: "web".into(), time: 70 };
        let events = ProxyEvents {
            lost: vec![("east".into(), proxy.clone())],
            overloaded: vec![("east".into(), proxy.clone())],
            dropping: vec![("east".into(), DroppedData { proxy, port: 80, client: [10, 0, 0, 1].into() })],
        };
        let findings = events.check(TrafficClock { now: 100, system: Timestamp::constant(1000, 0) });
        assert_eq!(Vec::from_iter(findings.iter().map(|it| it.code)), [PROXY_LOST, PROXY_OVERLOADED, DATA_DROPPED]);
        assert!(findings.iter().all(|it| it.subject.zone == "east" && it.subject.mesh == "m"));
        assert_eq!(findings[0].evidence.since, Some(Timestamp::constant(970, 0)));
    }
}
