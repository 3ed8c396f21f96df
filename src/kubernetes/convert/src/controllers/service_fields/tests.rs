//! Tests of the fields of Services.

use model::Labels;
use model::labels::topology::{SESSION_AFFINITY, node_label_value, node_of};
use serde_json::{Value, from_value, json};

use super::routing::{set_node_label, set_service_labels};
use super::warnings::{ServiceWarningFacts, service_warnings};
use crate::objects::{PodView, ServiceView};

/// An HTTP Service with these fields instead. Keys with a slash are annotations.
fn service(fields: &Value) -> ServiceView {
    let port = json!({"port": 80, "targetPort": 8080, "appProtocol": "http"});
    let mut object = json!({"spec": {"clusterIP": "10.0.0.1", "selector": {"app": "web"}, "ports": [port]}});
    for (key, value) in fields.as_object().unwrap() {
        let parent = if key.contains('/') { &mut object["metadata"]["annotations"] } else { &mut object["spec"] };
        parent[key] = value.clone();
    }
    from_value(object).unwrap()
}

#[test]
fn only_fields_that_sidecars_change_get_a_warning() {
    let pod: PodView = from_value(json!({"metadata": {"labels": {"app": "web"}}})).unwrap();
    let (permissive, excluded) = (json!([{"port": 81}]), json!([{"port": 82}]));
    let facts = ServiceWarningFacts {
        pod: Some(&pod),
        requires_mtls: [(8080, true), (81, false)].into(),
        services: &[service(&json!({}))],
        node_labels_to_copy: &[],
    };
    for (fields, expected) in [
        (json!({"sessionAffinity": "None", "internalTrafficPolicy": "Local"}), ""),
        (json!({"type": "NodePort"}), "ExternalTrafficRefused"),
        (json!({"externalIPs": ["192.0.2.1"]}), "ExternalTrafficRefused"),
        (json!({"type": "LoadBalancer", "ports": permissive}), ""),
        (json!({"type": "NodePort", "externalTrafficPolicy": "Local", "ports": excluded}), ""),
        (
            json!({"type": "NodePort", "externalTrafficPolicy": "Local", "ports": permissive}),
            "ClientAddressNotPreserved",
        ),
        (json!({"sessionAffinity": "ClientIP"}), "SessionAffinityByHash"),
        (json!({"sessionAffinity": "ClientIP", "clusterIP": "None"}), ""),
        (json!({"trafficDistribution": "PreferClose"}), "TrafficDistributionIgnored"),
        (json!({"ports": [{"port": 53, "protocol": "SCTP"}]}), "PortOutsideMesh"),
        (json!({"ports": [{"port": 53, "protocol": "UDP"}]}), "PortOutsideMeshDnsRedirected"),
        (json!({"80.service.kuma.io/protocol": "HTTP"}), ""),
        (json!({"80.service.kuma.io/protocol": "htpp"}), "IgnoredKumaAnnotation"),
        (json!({"80.service.kuma.io/protocol": "grpc"}), "IgnoredKumaAnnotation"),
        (json!({"8080.service.kuma.io/protocol": "http"}), "IgnoredKumaAnnotation"),
        (json!({"ports": [{"port": 8080}, {"port": 81, "appProtocol": "postgresql"}]}), ""),
        (json!({"ports": [{"port": 8080, "appProtocol": "kubernetes.io/ws"}]}), ""),
        (json!({"ports": [{"port": 8080, "appProtocol": "https"}]}), "ConflictingProtocols"),
        (json!({"ports": [{"port": 8080, "appProtocol": "grpc"}]}), "ConflictingProtocols"),
    ] {
        let reasons: String = service_warnings(&service(&fields), &facts).iter().map(|it| it.reason).collect();
        assert_eq!(reasons, expected, "{fields}");
    }
}

#[test]
fn labels_follow_the_spec() {
    let mut labels = Labels::new();
    set_service_labels(&mut labels, &service(&json!({"sessionAffinity": "ClientIP"})).spec);
    assert_eq!(labels.keys().collect::<Vec<_>>(), [SESSION_AFFINITY]);
    set_service_labels(&mut labels, &service(&json!({})).spec);
    assert!(labels.is_empty());
}

#[test]
fn a_node_is_known_whatever_its_hostname() {
    for (node, count) in [("a", 1), ("a.example.com", 2), (&"a".repeat(253), 2)] {
        let mut labels = Labels::from([("kubernetes.io/hostname".to_owned(), "a".to_owned())]);
        set_node_label(&mut labels, node);
        assert_eq!((node_of(&labels), labels.len()), (Some(&*node_label_value(node)), count));
        assert!(labels.values().all(|value| value.len() <= 63));
    }
}

#[test]
fn a_dual_stack_service_has_both_addresses() {
    let addresses = |fields| service(&fields).spec.addresses().collect::<Vec<_>>().join(" ");
    assert_eq!(addresses(json!({"clusterIPs": ["10.0.0.1", "fd00::1"]})), "10.0.0.1 fd00::1");
    assert_eq!(addresses(json!({"clusterIP": "None", "clusterIPs": ["None"]})), "");
}
