//! Proxies that report whether their workloads answer.

use actors::{InstanceState, ProxyId};
use envoy_types::pb::envoy::config::core::v3::{HealthStatus, Node};
use envoy_types::pb::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use envoy_types::pb::envoy::service::health::v3::health_discovery_service_client::HealthDiscoveryServiceClient;
use envoy_types::pb::envoy::service::health::v3::{
    ClusterEndpointsHealth, EndpointHealth, EndpointHealthResponse, HealthCheckRequest,
    HealthCheckRequestOrEndpointHealthResponse, HealthCheckSpecifier, LocalityEndpointsHealth,
};
use envoy_types::pb::google::protobuf::{self, Struct, value::Kind};
use identity::token::{DataplaneClaims, token_id};
use model::kinds::dataplane::{Dataplane, InboundState, Registration};
use model::registry::{DATAPLANE, MESH};
use model::{Key, Labels, Spec};
use serde_json::{Value, json};
use store::{Put, StatusChange, Store, Txn};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Streaming};

use crate::admission::{RESOURCE, world_with_tokens};
use crate::grants::revoke;
use crate::world::{Proxy, TIMEOUT, World, dataplane_document, settings};

struct Reporter {
    requests: mpsc::Sender<HealthCheckRequestOrEndpointHealthResponse>,
    specifiers: Streaming<HealthCheckSpecifier>,
}

impl Reporter {
    async fn open(world: &World, node: &str, token: &str) -> Self {
        Self::for_node(world, Node { id: node.to_owned(), ..Node::default() }, token).await
    }

    async fn for_node(world: &World, node: Node, token: &str) -> Self {
        let (requests, receiver) = mpsc::channel(4);
        let first = RequestType::HealthCheckRequest(HealthCheckRequest { node: Some(node), capability: None });
        requests.send(message(first)).await.unwrap();
        let mut client = HealthDiscoveryServiceClient::new(world.channel().await);
        let mut request = Request::new(ReceiverStream::new(receiver));
        request.metadata_mut().insert("authorization", token.parse().unwrap());
        let specifiers = client.stream_health_check(request).await.unwrap().into_inner();
        Self { requests, specifiers }
    }

    /// The names of what is to be checked.
    async fn asked(&mut self) -> Vec<String> {
        let next = tokio::time::timeout(TIMEOUT, self.specifiers.message()).await;
        let specifier = next.expect("a specifier in time").expect("no error").expect("the stream goes on");
        specifier.cluster_health_checks.into_iter().map(|cluster| cluster.cluster_name).collect()
    }

    async fn report(&self, status: HealthStatus) {
        let health = EndpointHealth { health_status: status.into(), ..EndpointHealth::default() };
        let cluster = ClusterEndpointsHealth {
            cluster_name: "localhost:8080".to_owned(),
            locality_endpoints_health: vec![LocalityEndpointsHealth { locality: None, endpoints_health: vec![health] }],
        };
        let report =
            EndpointHealthResponse { cluster_endpoints_health: vec![cluster], ..EndpointHealthResponse::default() };
        self.requests.send(message(RequestType::EndpointHealthResponse(report))).await.unwrap();
    }

    /// Returns when all reports were read. An instance that enters service meanwhile gets slower checks.
    async fn close(mut self) {
        drop(self.requests);
        while self.specifiers.message().await.unwrap().is_some() {}
    }
}

fn message(request: RequestType) -> HealthCheckRequestOrEndpointHealthResponse {
    HealthCheckRequestOrEndpointHealthResponse { request_type: Some(request) }
}

fn spec(inbound: Value) -> Value {
    json!({"networking": {"address": "10.0.0.1", "inbound": [inbound]}})
}

fn state_of(state: &store::State, name: &str) -> Option<InboundState> {
    let stored = state.get(&Key::new(DATAPLANE, "default", name))?;
    Some(stored.spec::<Dataplane>()?.networking.as_ref()?.inbound.first()?.state)
}

#[tokio::test(flavor = "multi_thread")]
async fn dataplane_follows_the_reports_of_its_proxy() {
    let world = World::new().await;
    let inbound = json!({"port": 8080, "state": "NotReady", "serviceProbe": {"tcp": {}}});
    world.put(DATAPLANE, "web", spec(inbound)).await;
    let mut proxy = Reporter::open(&world, "default.web", "").await;
    assert_eq!(proxy.asked().await, ["system_envoy_admin", "localhost:8080"]);
    for (status, expected) in
        [(HealthStatus::Healthy, InboundState::Ready), (HealthStatus::Unhealthy, InboundState::NotReady)]
    {
        proxy.report(status).await;
        world.until_stored(|state| state_of(state, "web") == Some(expected)).await;
    }
}

/// Stores the Dataplane `web` as if its proxy had brought it. The id of its token is removed when a user writes it.
async fn register(world: &World, inbound: Value, token_id: &str) {
    let status = StatusChange::Set(
        Spec::from_typed(Registration { token_id: token_id.to_owned(), ..Registration::default() }).unwrap(),
    );
    let key = Key::new(DATAPLANE, "default", "web");
    let spec = DATAPLANE.codec.admit(spec(inbound)).unwrap();
    let owner = Some(Key::global(MESH, "default"));
    let put = Put { key, labels: Labels::new(), spec, status, owner, times: None };
    world.store.commit(Txn::new().put_with(put)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_from_before_a_stop_notice_does_not_undo_it() {
    let world = World::new().await;
    for (reports, expected) in [(1, InboundState::NotReady), (2, InboundState::Ready)] {
        register(&world, json!({"port": 8080, "state": "NotReady", "serviceProbe": {"tcp": {}}}), "").await;
        let mut proxy = Reporter::open(&world, "default.web", "").await;
        proxy.asked().await;
        proxy.report(HealthStatus::Healthy).await;
        world.until_stored(|state| state_of(state, "web") == Some(InboundState::Ready)).await;
        world.control_plane.stops(&http::HeaderMap::new(), &ProxyId::parse("default.web").unwrap(), "").await.unwrap();
        for _ in 0..reports {
            proxy.report(HealthStatus::Healthy).await;
        }
        proxy.close().await;
        assert_eq!(state_of(&world.store.snapshot(), "web"), Some(expected), "{reports}");
    }
}

/// A `kuma-dp` process whose inline Dataplane has a probe.
fn node(agent: &str) -> Node {
    let field = |key: &str, kind| Struct { fields: [(key.to_owned(), protobuf::Value { kind: Some(kind) })].into() };
    let mut document = spec(json!({"port": 8080, "serviceProbe": {"tcp": {}}}));
    (document["type"], document["mesh"], document["name"]) = ("Dataplane".into(), "default".into(), "web".into());
    let mut metadata = field("dynamicMetadata", Kind::StructValue(field("agentId", Kind::StringValue(agent.into()))));
    metadata.fields.extend(field(RESOURCE, Kind::StringValue(document.to_string())).fields);
    Node { id: "default.web".to_owned(), metadata: Some(metadata), ..Node::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_duplicate_does_not_take_the_connected_proxy_out_of_service() {
    let world = World::new().await;
    let mut proxy = Proxy::with(world.channel().await, None, &[], &[]).await;
    proxy.node = Some(node("first"));
    proxy.begin().await;
    proxy.next_clusters().await;
    for (agent, status) in [("first", HealthStatus::Healthy), ("second", HealthStatus::Unhealthy)] {
        let mut reporter = Reporter::for_node(&world, node(agent), "").await;
        reporter.asked().await;
        reporter.report(status).await;
        reporter.close().await;
    }
    let id = ProxyId::parse("default.web").unwrap();
    for (agent, expected) in [("second", InboundState::Ready), ("first", InboundState::NotReady)] {
        assert_eq!(world.control_plane.stops(&http::HeaderMap::new(), &id, agent).await.is_ok(), agent == "first");
        assert_eq!(state_of(&world.store.snapshot(), "web"), Some(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_is_asked_once_there_is_something_to_check() {
    let world = World::new().await;
    let mut early = Reporter::open(&world, "default.web", "").await;
    world.put(DATAPLANE, "web", spec(json!({"port": 80}))).await;
    world.put(DATAPLANE, "web", spec(json!({"port": 80, "serviceProbe": {"tcp": {}}}))).await;
    assert_eq!(early.asked().await, ["system_envoy_admin", "localhost:80"]);
    world.delete(DATAPLANE, "web").await;
    let end = tokio::time::timeout(TIMEOUT, early.specifiers.message()).await.expect("an end in time");
    assert_eq!(end.unwrap_err().message(), "the dataplane is gone");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_that_stops_takes_no_new_requests_and_nobody_else_says_so() {
    let (world, issue) = world_with_tokens(settings()).await;
    world.put(DATAPLANE, "web", spec(json!({"port": 8080}))).await;
    let stops = async |token: String| {
        let headers = [(http::header::AUTHORIZATION, token.parse().unwrap())].into_iter().collect();
        world.control_plane.stops(&headers, &ProxyId::parse("default.web").unwrap(), "").await
    };
    let token = |name: &str| DataplaneClaims { name: name.into(), mesh: "default".into(), ..Default::default() };
    // Nothing would put the Dataplane of a user back into service.
    stops(issue(token("web"))).await.unwrap_err();
    assert_eq!(state_of(&world.store.snapshot(), "web"), Some(InboundState::Ready));
    world.delete(DATAPLANE, "web").await;
    register(&world, json!({"port": 8080}), "").await;
    stops(issue(token("web"))).await.unwrap_err();
    register(&world, json!({"port": 8080}), "an id").await;
    stops(issue(token("other"))).await.unwrap_err();
    assert_eq!(state_of(&world.store.snapshot(), "web"), Some(InboundState::Ready));
    stops(issue(token("web"))).await.unwrap();
    assert_eq!(state_of(&world.store.snapshot(), "web"), Some(InboundState::NotReady));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_without_a_name_reports_only_on_what_it_has_registered() {
    let (world, issue) = world_with_tokens(settings()).await;
    let [own, other] = [(); 2].map(|()| issue(DataplaneClaims { mesh: "default".into(), ..Default::default() }));
    let stops = async |node: &str, token: &str| {
        let headers = [(http::header::AUTHORIZATION, token.parse().unwrap())].into_iter().collect();
        world.control_plane.stops(&headers, &ProxyId::parse(node).unwrap(), "").await
    };
    let document = dataplane_document("web", &[]);
    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[&own]).await;
    proxy.begin().await;
    proxy.next_clusters().await;
    world.dataplane("stored").await;
    for node in ["default.web", "default.stored"] {
        assert!(stops(node, &other).await.unwrap_err().to_string().contains("was not registered with this token"));
    }
    let mut reporter = Reporter::open(&world, "default.web", &other).await;
    let end = tokio::time::timeout(TIMEOUT, reporter.specifiers.message()).await.expect("an end in time");
    assert!(end.unwrap_err().message().contains("was not registered with this token"));
    assert_eq!(state_of(&world.store.snapshot(), "web"), Some(InboundState::Ready));
    stops("default.web", &own).await.unwrap();
    assert_eq!(state_of(&world.store.snapshot(), "web"), Some(InboundState::NotReady));
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_runs_no_probes_that_another_token_has_registered() {
    let (world, issue) = world_with_tokens(settings()).await;
    let token = issue(DataplaneClaims { name: "web".into(), mesh: "default".into(), ..Default::default() });
    let probed = |port: u16| json!({"port": port, "serviceProbe": {"tcp": {}}});
    register(&world, probed(8080), &token_id(&token)).await;
    let mut proxy = Reporter::open(&world, "default.web", &token).await;
    assert_eq!(proxy.asked().await, ["system_envoy_admin", "localhost:8080"]);
    register(&world, probed(22), "thief").await;
    // The stream looks at the Dataplane again after each report, and ends after the last one.
    proxy.report(HealthStatus::Healthy).await;
    drop(proxy.requests);
    assert_eq!(proxy.specifiers.message().await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_reports_health_with_a_revoked_token() {
    let (world, issue) = world_with_tokens(settings()).await;
    world.put(DATAPLANE, "web", spec(json!({"port": 80, "serviceProbe": {"tcp": {}}}))).await;
    let token = issue(DataplaneClaims { name: "web".into(), mesh: "default".into(), ..Default::default() });
    let mut proxy = Reporter::open(&world, "default.web", &token).await;
    proxy.asked().await;
    revoke(&world, &token).await;
    let end = tokio::time::timeout(TIMEOUT, proxy.specifiers.message()).await.expect("an end in time");
    assert_eq!(end.unwrap_err().message(), "authentication failed: token is revoked");
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_reports_the_health_of_a_proxy_that_has_taken_over_the_name() {
    let (world, issue) = world_with_tokens(settings()).await;
    let put = async |workload| {
        let spec = spec(json!({"port": 80, "serviceProbe": {"tcp": {}}}));
        world.put_labelled(DATAPLANE, "web", &[("kuma.io/workload", workload)], spec).await;
    };
    put("shop").await;
    let token = issue(DataplaneClaims { workload: "shop".into(), mesh: "default".into(), ..Default::default() });
    let mut proxy = Reporter::open(&world, "default.web", &token).await;
    proxy.asked().await;
    put("payments").await;
    let end = tokio::time::timeout(TIMEOUT, proxy.specifiers.message()).await.expect("an end in time");
    assert!(end.unwrap_err().message().contains("the credential of this stream is not valid for it"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_anonymous_client_does_not_wait_for_a_dataplane() {
    let (world, _) = world_with_tokens(settings()).await;
    let mut anonymous = Reporter::open(&world, "default.gone", "no token").await;
    let end = tokio::time::timeout(TIMEOUT, anonymous.specifiers.message()).await.expect("an end in time");
    let refused = end.unwrap_err();
    assert!(refused.message().starts_with("authentication failed: could not parse token"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn flapping_health_is_not_lost() {
    let world = World::new().await;
    world.put(DATAPLANE, "web", spec(json!({"port": 8080, "state": "NotReady", "serviceProbe": {"tcp": {}}}))).await;
    let mut proxy = Reporter::open(&world, "default.web", "").await;
    proxy.asked().await;
    for status in [HealthStatus::Healthy, HealthStatus::Unhealthy].into_iter().cycle().take(33) {
        proxy.report(status).await;
    }
    proxy.close().await;
    assert_eq!(state_of(&world.store.snapshot(), "web"), Some(InboundState::Ready));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dataplane_has_few_health_streams_whatever_its_token() {
    let world = World::new().await;
    world.put(DATAPLANE, "web", spec(json!({"port": 8080, "serviceProbe": {"tcp": {}}}))).await;
    let mut open = Vec::new();
    for count in 1..=9 {
        let mut proxy = Reporter::open(&world, "default.web", "").await;
        assert_eq!(proxy.specifiers.message().await.is_ok(), count <= 8);
        open.push(proxy);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_reports_often_until_it_is_in_service() {
    let world = World::with(actors::ActorSettings { health: Some(Default::default()), ..settings() }).await;
    world.put(DATAPLANE, "web", spec(json!({"port": 8080, "state": "NotReady", "serviceProbe": {"tcp": {}}}))).await;
    let mut proxy = Reporter::open(&world, "default.web", "").await;
    for expected in [(0, 250_000_000), (5, 0)] {
        let interval = proxy.specifiers.message().await.unwrap().unwrap().interval.unwrap();
        assert_eq!((interval.seconds, interval.nanos), expected);
        proxy.report(HealthStatus::Healthy).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_is_in_service_from_its_healthy_report_until_its_stop_notice() {
    let world = World::with(actors::ActorSettings { health: Some(Default::default()), ..settings() }).await;
    let id = ProxyId::parse("default.web").unwrap();
    let headers = http::HeaderMap::new();
    let state = async |agent| {
        world.control_plane.instance_state(&headers, &id, agent, std::time::Duration::ZERO).await.unwrap()
    };
    let mut proxy = Proxy::with(world.channel().await, None, &[], &[]).await;
    proxy.node = Some(node("first"));
    proxy.begin().await;
    proxy.next_clusters().await;
    let listeners = proxy.next().await;
    proxy.answer(&listeners, None).await;
    world.until_serving("web").await;
    let unprobed = InstanceState::OutOfService(vec![("10.0.0.1".to_owned(), 8080)]);
    assert_eq!(state("first").await, unprobed);

    let mut reporter = Reporter::for_node(&world, node("first"), "").await;
    reporter.asked().await;
    reporter.report(HealthStatus::Healthy).await;
    world.until_stored(|state| state_of(state, "web") == Some(InboundState::Ready)).await;
    assert_eq!(state("first").await, InstanceState::InService);
    assert_eq!(state("restarted").await, InstanceState::OutOfService(Vec::new()));

    let mut reconnected = Reporter::for_node(&world, node("first"), "").await;
    reconnected.asked().await;
    world.control_plane.stops(&headers, &id, "first").await.unwrap();
    reconnected.report(HealthStatus::Healthy).await;
    drop(reconnected.requests);
    assert_eq!(reconnected.specifiers.message().await.unwrap(), None, "it is not asked to report more often");
    assert_eq!(state("first").await, unprobed);
}
