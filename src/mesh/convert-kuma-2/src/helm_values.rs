//! Converts the values of Kuma's Helm chart. Values that no step converts are kept, for the chart to check.

use serde_json::{Value, json};

use crate::input::fields::{Moves, get_mut, leaves, move_fields, put, take};
use crate::report::{Conversion, ConversionNotice, violation};

/// Values that are no longer needed, with the reason.
const OBSOLETE: &[(&str, &str)] = &[
    ("patchSystemNamespace", "the namespace needs no label"),
    ("plugins", "all kinds are always enabled"),
    ("experimental", "delta xDS and native sidecars need no setting, and eBPF was removed"),
    ("legacy", "traffic is redirected as set in transparentProxy"),
    ("controlPlane.runtime", "the control plane has no Go runtime"),
    ("controlPlane.supportGatewaySecretsInAllNamespaces", "gateways.namespaces grants the rights for Gateways"),
    ("dataPlane.dnsLogging", "kuma-dp has its own DNS server"),
    ("dataPlane.features", "unified resource naming is always on"),
    ("cni.experimental", "traffic is redirected with iptables"),
    ("hooks.ebpfCleanup", "traffic is redirected with iptables"),
    ("transparentProxy.configMap.enabled", "the ConfigMap is always used"),
];

const IMAGES: &[&str] =
    &["global.image", "controlPlane.image", "dataPlane.image", "dataPlane.initImage", "cni.image", "kumactl.image"];

const ZONE_PROXY: Moves<'_> = &[
    ("enabled", "enabled"),
    ("replicas", "replicas"),
    ("terminationGracePeriodSeconds", "terminationGracePeriodSeconds"),
    ("serviceAccountAnnotations", "serviceAccountAnnotations"),
    ("service.type", "service.type"),
    ("service.port", "service.port"),
    ("service.annotations", "service.annotations"),
    ("service.loadBalancerIP", "service.spec.loadBalancerIP"),
    ("service.loadBalancerSourceRanges", "service.spec.loadBalancerSourceRanges"),
    ("extraLabels", "deployment.labels"),
    ("deploymentAnnotations", "deployment.annotations"),
    ("nodeSelector", "deployment.podSpec.nodeSelector"),
    ("tolerations", "deployment.podSpec.tolerations"),
    ("priorityClassName", "deployment.podSpec.priorityClassName"),
    ("podSecurityContext", "deployment.podSpec.securityContext"),
    ("autoscaling.enabled", "hpa.enabled"),
    ("autoscaling.minReplicas", "hpa.minReplicas"),
    ("autoscaling.maxReplicas", "hpa.maxReplicas"),
    ("autoscaling.targetCPUUtilizationPercentage", "hpa.targetCPUUtilizationPercentage"),
    ("podDisruptionBudget", "pdb"),
];

/// Converts one map of Helm values. The result has one document, which the caller must check with the chart.
pub fn convert_values(mut values: Value) -> Conversion {
    let mut conversion = Conversion::default();
    if let Some(mode) = get_mut(&mut values, "controlPlane.mode").filter(|mode| *mode == "standalone") {
        *mode = "zone".into();
    }
    for (path, reason) in OBSOLETE {
        if take(&mut values, path).is_some() {
            conversion.warnings.push(notice(path, &format!("removed: {reason}")));
        }
    }
    for path in IMAGES.iter().flat_map(|image| [format!("{image}.registry"), format!("{image}.tag")]) {
        let is_of_kuma = |text: &str| text.ends_with("kumahq") || path.ends_with("tag") && text.starts_with("2.");
        if get_mut(&mut values, &path).is_some_and(|value| value.as_str().is_some_and(is_of_kuma)) {
            take(&mut values, &path);
            conversion.warnings.push(notice(
                &path,
                "removed, because it names Kuma's images: set global.image.registry to your registry",
            ));
        }
    }
    let mut mesh = json!({});
    for role in ["ingress", "egress"] {
        let Some(mut old) = take(&mut values, role) else { continue };
        if old["enabled"].is_null() || old["enabled"] == false {
            conversion.warnings.push(notice(role, "removed, because it is not enabled"));
            continue;
        }
        if old["service"]["enabled"] == true {
            take(&mut old, "service.enabled");
        }
        mesh[role] = move_fields(&mut old, ZONE_PROXY);
        conversion
            .warnings
            .push(notice(role, "now serves only the mesh default: add an item to meshes for each other mesh"));
        for (path, _) in leaves(role, &old).into_iter().filter(|(_, value)| !value.is_null() && **value != json!({})) {
            conversion.refusals.push(notice(
                &path,
                "has no exact successor: remove it, and see meshZoneProxyDefaults in the values of the chart",
            ));
        }
    }
    if mesh != json!({}) {
        if !values["meshes"].is_null() {
            conversion
                .refusals
                .push(notice("meshes", "is set beside ingress or egress: enable the zone proxies only in meshes"));
        }
        mesh["name"] = "default".into();
        put(&mut values, "meshes", vec![mesh]);
    }
    conversion.documents.push(values);
    conversion
}

fn notice(path: &str, message: &str) -> ConversionNotice {
    ConversionNotice::new("values", violation(path, message))
}
