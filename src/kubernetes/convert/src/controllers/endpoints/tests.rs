//! From EndpointSlices to the list in a MeshService.

use model::kinds::mesh_service::{PodEndpoint, ServiceEndpoints};
use serde_json::{Value, json};

use super::handover::next_step;
use super::slices::{Listed, Pods, within_limit};
use crate::objects::{EndpointSliceView, PodView, read};

/// Pod `N` has the addresses `10.0.0.N` and `fd00::N`. Pod 3 has no sidecar, 4 excludes port 8080, and 5 is not ready.
fn pods() -> Vec<PodView> {
    let pod = |n: u8| {
        let excluded = if n == 4 { "8080" } else { "1" };
        json!({"metadata": {"name": n.to_string(), "annotations": {"traffic.kuma.io/exclude-inbound-ports": excluded}},
            "spec": {"initContainers": [{"name": if n == 3 { "other" } else { "kuma-sidecar" }}]},
            "status": {"podIP": format!("10.0.0.{n}"), "podIPs": [{"ip": format!("fd00::{n}")}],
                "conditions": [{"type": "Ready", "status": if n == 5 { "False" } else { "True" }}]}})
    };
    read(&(1..=5).map(pod).collect()).unwrap()
}

fn by_name(pods: &[PodView]) -> Pods<'_> {
    pods.iter().map(|pod| (&*pod.metadata.name, pod)).collect()
}

/// Parses words of the form `POD:PORT:STATE`, which end with `:plain` if there is no sidecar.
fn endpoints(text: &str) -> Vec<PodEndpoint> {
    let endpoint = |word: &str| {
        let parts: Vec<_> = word.split(':').collect();
        json!({"name": format!("{}.shop", parts[0]), "address": format!("10.0.0.{}", parts[0]),
            "ports": {"80": parts[1].parse::<u16>().unwrap()}, "state": parts[2], "withoutSidecar": parts.contains(&"plain"),
            "terminating": parts.contains(&"leaving")})
    };
    read(&text.split_whitespace().map(endpoint).collect()).unwrap()
}

#[test]
fn slices_give_the_state_and_the_port_of_each_pod() {
    let service = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"ports": [{"port": 80}]}});
    let slice = |port: u16, address: &str, mut endpoint: Value| {
        endpoint["addresses"] = json!([address]);
        json!({"metadata": {"labels": {"kubernetes.io/service-name": "web"}}, "ports": [{"port": port}], "endpoints": [endpoint]})
    };
    let at = |address| slice(8080, address, json!({}));
    let with = |conditions: Value| slice(8080, "10.0.0.1", json!({"conditions": conditions}));
    let naming = |namespace: &str, name: &str| {
        slice(8080, "10.9.9.9", json!({"targetRef": {"kind": "Pod", "namespace": namespace, "name": name}}))
    };
    for (slices, expected, foreign) in [
        (vec![with(json!({"ready": false}))], "1:8080:NotReady", 0),
        (vec![with(json!({"ready": true, "serving": false}))], "1:8080:Ready", 0),
        (vec![with(json!({"ready": false, "serving": true, "terminating": true}))], "1:8080:Terminating:leaving", 0),
        (vec![with(json!({"ready": false, "serving": false, "terminating": true}))], "1:8080:NotReady:leaving", 0),
        (vec![with(json!({"ready": false})), at("fd00::1"), at("10.0.0.1")], "1:8080:Ready", 0),
        (vec![slice(9090, "10.0.0.2", json!({})), at("10.0.0.1")], "1:8080:Ready 2:9090:Ready", 0),
        (vec![at("10.0.0.3"), at("10.0.0.4")], "3:8080:Ready:plain 4:8080:Ready:plain", 0),
        (vec![naming("shop", "3"), naming("shop", "late")], "", 0),
        (vec![naming("bank", "3"), at("192.0.2.1")], "", 2),
    ] {
        let views: Vec<EndpointSliceView> = read(&json!(slices)).unwrap();
        let pods = pods();
        let listed = Listed::read(&read(&service).unwrap(), &Vec::from_iter(&views), &by_name(&pods));
        let found: Vec<_> = listed.by_pod.into_values().flatten().collect();
        assert_eq!((found, listed.foreign.len()), (endpoints(expected), foreign), "{slices:?}");
    }
}

#[test]
fn replaced_pods_keep_the_calls_while_others_join() {
    for (case, stored, wanted, expected) in [
        ("a switch", "1:1:Ready", "2:1:Ready", "2:1:Joining 1:1:Ready"),
        ("it waits", "1:1:Ready 2:1:Joining", "2:1:Ready", "2:1:Joining 1:1:Ready"),
        ("it is acknowledged", "1:1:Ready 2:1:Ready", "2:1:Ready", "2:1:Ready"),
        ("it is undone", "1:1:Ready 2:1:Joining", "1:1:Ready", "1:1:Ready"),
        ("another target port", "1:1:Ready", "1:2:Ready", "1:2:Joining 1:1:Ready"),
        ("old Pods are unready or gone", "5:1:Ready 6:1:Ready", "2:1:Ready", "2:1:Joining"),
        ("an old Pod is still listed", "1:1:Ready", "1:1:NotReady 2:1:Ready", "1:1:NotReady 2:1:Joining"),
        ("a Pod gets ready", "1:1:Ready 2:1:NotReady", "1:1:Ready 2:1:Ready", "1:1:Ready 2:1:Ready"),
        ("the first Pod", "", "1:1:Ready", "1:1:Ready"),
        ("a switch to nothing", "1:1:Ready", "", ""),
    ] {
        let stored = ServiceEndpoints { pods: endpoints(stored), ..Default::default() };
        assert_eq!(next_step(&stored, endpoints(wanted), &by_name(&pods())), endpoints(expected), "{case}");
    }
}

#[test]
fn a_long_list_keeps_the_pods_that_the_selector_cannot_find() {
    let pods = |count| endpoints(&("1:1:Ready ".repeat(count) + "3:1:Ready:plain"));
    assert_eq!(within_limit(pods(1000), true), (ServiceEndpoints { pods: pods(1000), ..Default::default() }, false));
    assert_eq!(
        within_limit(pods(5000), true),
        (ServiceEndpoints { pods: pods(0), partial: true, ..Default::default() }, true)
    );
    let (cut, is_too_long) = within_limit(pods(5000), false);
    assert!(is_too_long && !cut.partial && (1000..5000).contains(&cut.pods.len()));
}
