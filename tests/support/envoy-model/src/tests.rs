//! What real Envoys were seen to do.

use super::*;

fn resource(name: &str, version: u64, content: Content) -> XdsResource {
    XdsResource { name: name.into(), version, content: Arc::new(content) }
}

fn response(ty: Type, nonce: &str, resources: Vec<XdsResource>) -> Response {
    Response { ty, nonce: nonce.to_owned(), resources, removed: Vec::new() }
}

fn with_endpoints() -> Content {
    Content { needs_endpoints: true, ..Content::default() }
}

fn at(address: u64) -> Content {
    Content { address: Some(address), ..Content::default() }
}

/// What was said: types, with the number of the response that is answered.
fn said(requests: &[Request]) -> Vec<(Type, Option<&str>)> {
    requests.iter().map(|request| (request.ty, request.nonce.as_deref())).collect()
}

fn started() -> Envoy {
    let mut envoy = Envoy::new();
    assert_eq!(said(&envoy.connect()), [(Type::Cluster, None)]);
    let requests = envoy.receive(&response(Type::Cluster, "0", Vec::new()));
    assert_eq!(said(&requests), [(Type::Listener, None), (Type::Cluster, Some("0"))]);
    envoy
}

#[test]
fn answer_to_clusters_waits_for_their_endpoints() {
    let mut envoy = started();
    let requests = envoy.receive(&response(Type::Cluster, "1", vec![resource("a", 1, with_endpoints())]));
    assert_eq!(said(&requests), [(Type::Endpoint, None)]);
    let requests = envoy.receive(&response(Type::Cluster, "2", vec![resource("b", 1, Content::default())]));
    assert_eq!(said(&requests), [], "not even another response is answered");
    let requests = envoy.receive(&response(Type::Endpoint, "3", vec![resource("a", 1, Content::default())]));
    let all = [(Type::Cluster, Some("1")), (Type::Cluster, Some("2")), (Type::Endpoint, Some("3"))];
    assert_eq!(said(&requests), all);
}

#[test]
fn changed_cluster_needs_its_endpoints_again_and_does_not_ask_for_them() {
    let mut envoy = started();
    envoy.receive(&response(Type::Cluster, "1", vec![resource("a", 1, with_endpoints())]));
    envoy.receive(&response(Type::Endpoint, "2", vec![resource("a", 1, Content::default())]));
    let requests = envoy.receive(&response(Type::Cluster, "3", vec![resource("a", 2, with_endpoints())]));
    assert_eq!((said(&requests), envoy.warming()), (vec![], vec!["a".into()]));
    let requests = envoy.receive(&response(Type::Endpoint, "4", vec![resource("a", 1, Content::default())]));
    assert_eq!(said(&requests), [(Type::Cluster, Some("3")), (Type::Endpoint, Some("4"))]);
}

#[test]
fn new_stream_begins_without_clusters_while_one_warms() {
    let mut envoy = started();
    envoy.receive(&response(Type::Cluster, "1", vec![resource("a", 1, with_endpoints())]));
    assert_eq!(said(&envoy.connect()), [(Type::Endpoint, None), (Type::Listener, None)]);
    let requests = envoy.receive(&response(Type::Endpoint, "1", vec![resource("a", 1, Content::default())]));
    assert_eq!(said(&requests), [(Type::Cluster, None), (Type::Endpoint, Some("1"))]);
}

#[test]
fn listener_is_refused_while_another_has_its_address() {
    let mut envoy = started();
    envoy.receive(&response(Type::Listener, "1", vec![resource("a", 1, at(80)), resource("b", 1, at(81))]));
    let swapped = vec![resource("a", 2, at(81)), resource("b", 2, at(80))];
    let requests = envoy.receive(&response(Type::Listener, "2", swapped.clone()));
    let refusal = requests[0].error.as_deref().unwrap_or_default();
    assert!(refusal.contains("a: error adding") && refusal.contains("b: error adding"), "{refusal}");
    let takes_over = Response { removed: vec!["a".into()], ..response(Type::Listener, "3", swapped[1..].to_vec()) };
    assert_eq!(envoy.receive(&takes_over)[0].error, None);
}

#[test]
fn listener_waits_for_its_secret_and_is_answered_at_once() {
    let mut envoy = started();
    let with_secret = Content { secrets: vec!["s".into()], ..Content::default() };
    let requests = envoy.receive(&response(Type::Listener, "1", vec![resource("a", 1, with_secret)]));
    assert_eq!(said(&requests), [(Type::Secret, None), (Type::Listener, Some("1"))]);
    assert_eq!(envoy.warming(), ["a".into()]);
    envoy.receive(&response(Type::Secret, "2", vec![resource("s", 1, Content::default())]));
    assert_eq!(envoy.warming(), Vec::<Arc<str>>::new());
}

#[test]
fn malformed_resource_refuses_its_whole_response() {
    let mut envoy = started();
    let bad = |fault| Content { fault: Some(fault), complaint: "bad".to_owned(), ..Content::default() };
    let with = |fault| vec![resource("good", 1, Content::default()), resource("x", 1, bad(fault))];
    assert!(envoy.receive(&response(Type::Cluster, "1", with(RefusalReason::Malformed)))[0].error.is_some());
    assert!(envoy.has(Type::Cluster).is_empty());
    let requests = envoy.receive(&response(Type::Cluster, "2", with(RefusalReason::Unusable)));
    assert!(requests[0].error.as_deref().is_some_and(|error| error.contains("x: bad")));
    assert_eq!(envoy.has(Type::Cluster).len(), 1);
}
