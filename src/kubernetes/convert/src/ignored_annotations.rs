//! Finds the annotations of a Pod that look like Kuma's, but have no effect.

use model::input::{Successors, hint};
use model::labels::MESH;

use crate::annotations::SIDECAR_INJECTION;
use crate::objects::ObjectMeta;

/// Maximum number of warnings for a Pod.
const WARNINGS_MAX: usize = 16;

/// The annotations that users or the injector set on Pods.
const KNOWN: &[&str] = &[
    "k8s.kuma.io/spire-support",
    "kuma.io/application-probe-proxy-port",
    "kuma.io/container-patches",
    "kuma.io/direct-access-services",
    "kuma.io/envoy-admin-port",
    "kuma.io/envoy-component-log-level",
    "kuma.io/envoy-log-level",
    "kuma.io/field-warnings",
    "kuma.io/init-first",
    "kuma.io/probe-warnings",
    "kuma.io/reachable-backends",
    "kuma.io/service-account-token-volume",
    "kuma.io/sidecar-drain-time",
    "kuma.io/sidecar-env-vars",
    "kuma.io/sidecar-injected",
    "kuma.io/sidecar-proxy-concurrency",
    "kuma.io/sidecar-uid",
    "kuma.io/transparent-proxying-ip-family-mode",
    "kuma.io/wait-for-dataplane-ready",
    "traffic.kuma.io/drop-invalid-packets",
    "traffic.kuma.io/exclude-inbound-ips",
    "traffic.kuma.io/exclude-inbound-ports",
    "traffic.kuma.io/exclude-outbound-ips",
    "traffic.kuma.io/exclude-outbound-ports",
    "traffic.kuma.io/exclude-outbound-ports-for-uids",
    "traffic.kuma.io/iptables-logs",
    "traffic.kuma.io/preserve-source-address",
    "traffic.kuma.io/transparent-proxy-config",
    "traffic.kuma.io/transparent-proxy-configmap-name",
];

#[rustfmt::skip]
const REMOVED: Successors = Successors(&[
    ("kuma.io/gateway", "list the gateway's ports in traffic.kuma.io/exclude-inbound-ports, and set kuma.io/ignore on its Service"),
    ("kuma.io/ingress-public-*", "use a MeshZoneAddress"),
    ("kuma.io/ingress kuma.io/egress", "use the Helm values meshes[].ingress and meshes[].egress"),
    ("kuma.io/tags", "use the labels of the Pod"),
    ("kuma.io/virtual-probes*", "use kuma.io/application-probe-proxy-port"),
    ("kuma.io/builtin-dns*", "use the setting runtime.kubernetes.injector.builtinDNS"),
    ("kuma.io/transparent-proxying-reachable-services", "use kuma.io/reachable-backends"),
    ("kuma.io/transparent-proxying-ebpf*", "traffic is redirected with iptables"),
    ("kuma.io/transparent-proxying kuma.io/transparent-proxying-inbound-* kuma.io/transparent-proxying-outbound-*", "use the Helm value transparentProxy.configMap.config"),
    ("traffic.kuma.io/exclude-outbound-tcp-* traffic.kuma.io/exclude-outbound-udp-*", "use traffic.kuma.io/exclude-outbound-ports-for-uids"),
    ("kuma.io/xds-transport-protocol-variant", "delta xDS is always used"),
    ("prometheus.metrics.kuma.io/*", "use MeshMetric"),
]);

/// A warning for each annotation without effect.
pub fn warnings(pod: &ObjectMeta) -> Vec<String> {
    let unknown = pod.annotations.iter().filter(|(key, _)| key.contains("kuma.io/") && !KNOWN.contains(&key.as_str()));
    let warnings = unknown.filter_map(|(key, value)| {
        let hint = match key.as_str() {
            MESH | SIDECAR_INJECTION if pod.labels.get(key) == Some(value) => return None,
            MESH | SIDECAR_INJECTION => ": set it as a label".to_owned(),
            _ => hint(key, REMOVED.find(key), KNOWN.iter().copied()),
        };
        Some(format!("annotation {key:.320} has no effect{hint}"))
    });
    warnings.take(WARNINGS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_without_effect_name_a_remedy() {
        let of = |key: &str| {
            warnings(&ObjectMeta { annotations: [(key.to_owned(), "a".to_owned())].into(), ..ObjectMeta::default() })
                .concat()
        };
        assert_eq!(of("kuma.io/init-first") + &of("example.com/a"), "");
        assert!(of("kuma.io/mesh").contains("as a label"));
        assert!(of("prometheus.metrics.kuma.io/port").contains("MeshMetric"));
        assert!(of("kuma.io/reachable-backend").contains("kuma.io/reachable-backends"));
    }
}
