//! Checks of the proxies that report calls: those that are lost or overloaded, drop data, or see other problems.

use std::collections::BTreeSet;
use std::sync::Arc;

use analysis::traffic::TrafficClock;
use api_types::checks::Finding;
use api_types::checks::codes::{DATA_DROPPED, PROXY_OVERLOADED};
use call_stats::{DroppedData, NoticeKind, ProxyEvent, ProxyNotice};
use model::Kri;
use model::registry::DATAPLANE;

api_types::declare_codes! {
    pub(crate) const CODES;
    PROXY_LOST = Warning "ProxyLost" [reveals_calls]:
        "a proxy with calls has crashed or lost its network, so all calls of its application may fail unseen",
        "check its machine, and start `kuma-dp`; if it was replaced, this warning ends after 15 minutes";
    TELEMETRY_DROPPED = Warning "TelemetryDropped":
        "a proxy drops logs, traces or metrics, because their receiver refuses them or cannot be reached",
        "check the receiver, and its address, port and protocol; a receiver in the mesh needs a MeshTrafficPermission, and the name and the port of its service, or else its name is not found; this warning ends three minutes after the last loss",
        "tasks/telemetry.md#when-a-receiver-fails";
    HEALTH_CHECKS_FAIL = Warning "AllHealthChecksFail":
        "no instance of a service passes its MeshHealthCheck, so callers cannot avoid the sick ones",
        "if the service works, correct the path, the expected status or the `host` header of the MeshHealthCheck; this warning ends about a minute after the repair",
        "tasks/failover.md";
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
    pub(super) notices: Vec<(Arc<str>, ProxyEvent, ProxyNotice)>,
}

impl ProxyEvents {
    pub(super) fn check(&self, clock: TrafficClock) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (zone, ProxyEvent { mesh, name, time }) in &self.lost {
            let age_s = clock.now.saturating_sub(*time);
            let message = format!("proxy {mesh}/{name} had calls, and disconnected {age_s}s ago without being stopped");
            let start = Some(clock.to_timestamp(*time));
            findings.push(Finding::new(PROXY_LOST, message).in_zone(zone).about(DATAPLANE, mesh, name).since(start));
        }
        for (zone, ProxyEvent { mesh, name, .. }) in &self.overloaded {
            let message =
                format!("proxy {mesh}/{name} is short of memory, so it resets the largest streams or refuses clients");
            findings.push(Finding::new(PROXY_OVERLOADED, message).in_zone(zone).about(DATAPLANE, mesh, name));
        }
        for (zone, DroppedData { proxy: ProxyEvent { mesh, name, time }, port, client }) in &self.dropping {
            let age_s = clock.now.saturating_sub(*time);
            let message = format!(
                "port {port} of proxy {mesh}/{name} has dropped data of {client}, which closes right after sending, last {age_s}s ago"
            );
            findings.push(Finding::new(DATA_DROPPED, message).in_zone(zone).about(DATAPLANE, mesh, name));
        }
        let mut checked = BTreeSet::new();
        for (zone, ProxyEvent { mesh, name, time }, notice @ ProxyNotice { subject, detail, .. }) in &self.notices {
            let age_s = clock.now.saturating_sub(*time);
            let finding = match notice.kind() {
                NoticeKind::TelemetryLoss => {
                    let message = format!("proxy {mesh}/{name} drops {subject}: {detail} (last {age_s}s ago)");
                    Some(Finding::new(TELEMETRY_DROPPED, message).about(DATAPLANE, mesh, name))
                }
                // Each caller reports the same service.
                NoticeKind::FailedHealthChecks => Kri::parse(subject)
                    .filter(|port| port.mesh == *mesh && checked.insert((zone, subject)))
                    .map(|port| {
                        let message = format!(
                            "no instance of {}:{} passes the health checks of proxy {mesh}/{name} (last {age_s}s ago)",
                            port.name, port.section
                        );
                        Finding::new(HEALTH_CHECKS_FAIL, message).about(port.kind, mesh, &port.name)
                    }),
            };
            findings.extend(finding.map(|it| it.in_zone(zone)));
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
            notices: vec![("east".into(), proxy.clone(), ProxyNotice::new(NoticeKind::TelemetryLoss, "logs", "full"))],
            dropping: vec![("east".into(), DroppedData { proxy, port: 80, client: [10, 0, 0, 1].into() })],
        };
        let findings = events.check(TrafficClock { now: 100, system: Timestamp::constant(1000, 0) });
        assert_eq!(
            Vec::from_iter(findings.iter().map(|it| it.code)),
            [PROXY_LOST, PROXY_OVERLOADED, DATA_DROPPED, TELEMETRY_DROPPED]
        );
        assert!(findings.iter().all(|it| it.subject.zone == "east" && it.subject.mesh == "m"));
        assert!(findings.iter().all(|it| it.subject.origins[0].name == "web"));
        assert_eq!(findings[0].evidence.since, Some(Timestamp::constant(970, 0)));
    }
}
