//! The ports of a Pod whose traffic bypasses its sidecar.

use std::collections::{BTreeMap, BTreeSet};

use transparent_proxy::{DirectionConfig, PortList, TproxySettings};

use super::ObjectWarning;
use crate::annotations::{Annotations, EXCLUDE_INBOUND_PORTS, PROBE_PROXY_PORT, TRANSPARENT_PROXY_CONFIG};
use crate::injector::SIDECAR;
use crate::objects::{PodView, PortRef};

/// Each port is sent to all callers. The address of a Pod with more is called like one outside the mesh, and it gets an event.
const LISTED_PORTS_MAX: usize = 1024;

/// The ports on which the sidecar gets no traffic, whether the Pod or the operator has excluded them.
pub(super) fn excluded_ports(pod: &PodView) -> BTreeSet<u16> {
    let annotated = || pod.metadata.annotations.get(EXCLUDE_INBOUND_PORTS)?.parse::<PortList>().ok();
    redirection(pod).map(|inbound| inbound.exclude_ports).or_else(annotated).into_iter().flat_map(|it| it.0).collect()
}

/// Keeps the ports on which calls from other Pods reach the sidecar.
pub(super) fn retain_redirected(pod: &PodView, ports: &mut BTreeSet<u16>) {
    let inbound = redirection(pod);
    let excluded = excluded_ports(pod);
    let is_included = |port: &u16| {
        inbound
            .as_ref()
            .is_none_or(|it| it.enabled && (it.include_ports.is_empty() || it.include_ports.0.contains(port)))
    };
    ports.retain(|port| is_included(port) && !excluded.contains(port));
}

/// Whether calls from some addresses bypass the sidecar.
pub(super) fn excludes_callers(pod: &PodView) -> bool {
    redirection(pod).is_some_and(|inbound| !inbound.exclude_ports_for_ips.is_empty())
}

/// [`excluded_ports`] for many Pods. It parses YAML, which the replicas of a workload share.
#[derive(Default)]
pub(super) struct ExcludedPortsCache<'a>(BTreeMap<[Option<&'a String>; 2], BTreeSet<u16>>);

impl<'a> ExcludedPortsCache<'a> {
    pub(super) fn for_pod(&mut self, pod: &'a PodView) -> &BTreeSet<u16> {
        let key = [TRANSPARENT_PROXY_CONFIG, EXCLUDE_INBOUND_PORTS].map(|name| pod.metadata.annotations.get(name));
        self.0.entry(key).or_insert_with(|| excluded_ports(pod))
    }
}

/// `excludedInboundPorts` of a Dataplane, from the settings that the Pod was injected with. The ports that every sidecar has for
/// the kubelet are left out.
pub(super) fn for_dataplane(pod: &PodView) -> Vec<u16> {
    let annotations = Annotations(&pod.metadata.annotations);
    let Some(inbound) = redirection(pod) else { return Vec::new() };
    let sidecar = pod.container(SIDECAR);
    let readiness = sidecar.and_then(|it| Some(&it.readiness_probe.as_ref()?.http_get.as_ref()?.port));
    let probes: Option<u16> = annotations.text(PROBE_PROXY_PORT).and_then(|port| port.parse().ok());
    let mut ports = inbound.exclude_ports.0;
    ports.retain(|port| *port > 0 && probes != Some(*port) && readiness != Some(&PortRef::Number(*port)));
    if inbound.enabled && ports.len() <= LISTED_PORTS_MAX { ports } else { vec![0] }
}

/// The warning for a Pod that excludes more ports than are published to its callers.
pub fn too_many_excluded_ports(pod: &PodView) -> Option<ObjectWarning> {
    (for_dataplane(pod) == [0] && redirection(pod)?.enabled).then(|| ObjectWarning {
        reason: "TooManyExcludedPorts",
        note: format!(
            "{EXCLUDE_INBOUND_PORTS}: with more than {LISTED_PORTS_MAX} ports, calls to the address of this Pod use no mTLS, \
             and its strict ports refuse them. Exclude fewer ports, or call it through a Service"
        ),
    })
}

fn redirection(pod: &PodView) -> Option<DirectionConfig> {
    let text = pod.metadata.annotations.get(TRANSPARENT_PROXY_CONFIG)?;
    let mut merged = transparent_proxy::defaults();
    transparent_proxy::merge(&mut merged, model::yaml::read(text).ok()?);
    Some(TproxySettings::read(&merged).ok()?.redirect.inbound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_port_too_many_is_reported() {
        for (count, is_reported) in [(LISTED_PORTS_MAX, false), (LISTED_PORTS_MAX + 1, true)] {
            let ports: Vec<_> = (1..=count).collect();
            let config = format!("redirect: {{inbound: {{excludePorts: {ports:?}}}}}");
            let mut pod = PodView::default();
            pod.metadata.annotations.insert(TRANSPARENT_PROXY_CONFIG.to_owned(), config);
            assert_eq!(too_many_excluded_ports(&pod).is_some(), is_reported);
        }
    }
}
