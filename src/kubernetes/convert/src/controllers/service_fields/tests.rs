//! Tests of the fields of Services.

use model::Labels;
use model::labels::topology::{SESSION_AFFINITY, node_label_value, node_of};
use serde_json::{Value, from_value, json};

use super::refusals::{OutsideCall, RefusalFacts, StrictPorts, pod_refusal, service_refusals};
use super::routing::{set_node_label, set_service_labels};
use super::warnings::{ServiceWarningFacts, service_warnings};
use crate::objects::{CallerKind, PodView, PortRef, ServiceView};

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
    let permissive = json!([{"port": 81}]);
    let excluded = json!([{"port": 82}]);
    let facts = ServiceWarningFacts {
        pod: Some(&pod),
        inbound_ports: [8080, 81].into(),
        services: &[service(&json!({}))],
        node_labels_to_copy: &[],
    };
    for (fields, expected) in [
        (json!({"sessionAffinity": "None", "internalTrafficPolicy": "Local"}), ""),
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

/// A Pod with these annotations. It declares the ports 8080 and 9090.
fn annotated_pod(annotations: &Value) -> PodView {
    let container = json!({"name": "web", "ports": [{"containerPort": 8080}, {"containerPort": 9090}]});
    from_value(json!({"metadata": {"annotations": annotations}, "spec": {"containers": [container]}})).unwrap()
}

/// Only port 81 is permissive.
fn strict(pod: &PodView) -> RefusalFacts<'_> {
    let strict = StrictPorts { listeners: [(8080, true), (81, false)].into(), others: true };
    RefusalFacts { pod, strict, has_meshed_prometheus: false }
}

#[test]
fn only_calls_to_strict_ports_of_a_service_are_refused() {
    use CallerKind::{ApiService, Ingress, MutatingWebhook};
    let number = PortRef::Number(80);
    let name = PortRef::Name("http".to_owned());
    let inbound = |settings: &str| json!({"traffic.kuma.io/transparent-proxy-config": format!("redirect: {{inbound: {settings}}}")});
    let none = json!({});
    let permissive = json!({"ports": [{"port": 80, "targetPort": 81}]});
    for (fields, of_pod, call, expected) in [
        (&none, &none, None, ""),
        (&json!({"type": "NodePort"}), &none, None, "ExternalTrafficRefused"),
        (&json!({"externalIPs": ["192.0.2.1"]}), &none, None, "ExternalTrafficRefused"),
        (&json!({"type": "LoadBalancer", "ports": [{"port": 81}]}), &none, None, ""),
        (&none, &none, Some((MutatingWebhook, &number)), "ApiServerRefused"),
        (&permissive, &none, Some((ApiService, &number)), ""),
        (&none, &json!({"traffic.kuma.io/exclude-inbound-ports": "8080"}), Some((ApiService, &number)), ""),
        (&none, &inbound("{excludePorts: [8080]}"), Some((ApiService, &number)), ""),
        (&none, &inbound("{includePorts: [81]}"), Some((ApiService, &number)), ""),
        (&none, &inbound("{enabled: false}"), Some((ApiService, &number)), ""),
        (&none, &inbound("{excludePortsForIPs: [10.0.0.9]}"), Some((ApiService, &number)), ""),
        (&none, &inbound("{excludePorts: [81]}"), Some((ApiService, &number)), "ApiServerRefused"),
        (&none, &none, Some((Ingress, &number)), "IngressRefused"),
        (&none, &none, Some((Ingress, &name)), ""),
        (&json!({"ports": [{"port": 70, "name": "http"}]}), &none, Some((Ingress, &name)), "IngressRefused"),
        (&json!({"prometheus.io/scrape": "true"}), &none, None, "ScrapeRefused"),
        (&json!({"prometheus.io/scrape": "true", "prometheus.io/port": "81"}), &none, None, ""),
    ] {
        let calls = Vec::from_iter(call.map(|(kind, port)| OutsideCall { kind, name: "a", port }));
        let refusals = service_refusals(&service(fields), &calls, &strict(&annotated_pod(of_pod)));
        assert_eq!(
            String::from_iter(refusals.iter().map(|it| it.reason.name())),
            expected,
            "{fields} {of_pod} {call:?}"
        );
    }
}

#[test]
fn a_note_names_the_objects_and_the_port_of_the_pods() {
    let port = PortRef::Number(80);
    let pod = annotated_pod(&json!({}));
    let calls = ["a", "a", "b", "c", "d"].map(|name| OutsideCall { kind: CallerKind::ApiService, name, port: &port });
    assert_eq!(
        service_refusals(&service(&json!({})), &calls, &strict(&pod))[0].note,
        "APIService a, APIService b, APIService c and 1 more: the API server does not use mTLS, so the sidecars refuse its \
         calls. Apply a MeshTLS with mode Permissive to the Pods, or add 8080 to the annotation \
         traffic.kuma.io/exclude-inbound-ports of the Pods"
    );
}

#[test]
fn a_scrape_of_a_pod_is_refused_unless_prometheus_can_reach_a_port() {
    let scrape = "prometheus.io/scrape";
    let port = "prometheus.io/port";
    for (annotations, has_meshed_prometheus, expected) in [
        (json!({scrape: "true", port: "7070"}), false, Some("add 7070 to")),
        (json!({"prometheus.io/scrape-slow": "true"}), false, Some("add 8080,9090 to")),
        (json!({scrape: "true", port: "7070"}), true, None),
        (json!({scrape: "true", port: "81"}), false, None),
        (json!({scrape: "false", port: "7070"}), false, None),
        (json!({scrape: "true", "traffic.kuma.io/exclude-inbound-ports": "9090"}), false, None),
    ] {
        let pod = annotated_pod(&annotations);
        let note = pod_refusal(&RefusalFacts { has_meshed_prometheus, ..strict(&pod) }).map(|it| it.note);
        assert_eq!(note.is_some(), expected.is_some(), "{annotations}");
        assert!(note.unwrap_or_default().contains(expected.unwrap_or_default()), "{annotations}");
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
