//! What proxies and their agents send: discovery requests and bootstrap requests.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use actors::{ActorSettings, Authentication, ControlPlane};
use bytes::{BufMut, BytesMut};
use envoy_types::pb::envoy::config::core::v3::Node;
use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use envoy_types::pb::google::protobuf::{Struct, Value, value::Kind};
use http_body_util::{BodyExt, Full};
use model::document::Submission;
use model::kinds::dataplane::Dataplane;
use model::registry::{DATAPLANE, MESH};
use model::{Key, Labels, yaml};
use prost::Message;
use serde_json::json;
use store::{MemoryStore, Store, Txn};
use tokio::runtime::Runtime;
use tower::ServiceExt;
use xds::bootstrap::{BootstrapDataplane, BootstrapParams, BootstrapRequest, generate};

const DELTA: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const CLUSTER: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";

/// How long a stream may take to end once the proxy has sent everything.
const END_TIMEOUT: Duration = Duration::from_secs(120);

/// A control plane that lets everybody in.
static CONTROL_PLANE: LazyLock<(Runtime, ControlPlane)> = LazyLock::new(|| {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.expect("there are threads");
    let store = Arc::new(MemoryStore::new());
    let settings = ActorSettings {
        authentication: Authentication::None,
        deregistration_delay: Duration::ZERO,
        arbiters: Some(1),
        ..ActorSettings::default()
    };
    let control_plane = runtime.block_on(async {
        let mesh = MESH.codec.admit(json!({})).expect("an empty mesh");
        let txn = Txn::new().put(Key::global(MESH, "default"), Labels::new(), mesh);
        store.commit(txn).await.expect("the memory takes it");
        ControlPlane::start(store, settings)
    });
    (runtime, control_plane.expect("there are threads"))
});

/// A stream of discovery requests, each with its length in two bytes before it.
pub(crate) fn discover(data: &[u8]) {
    let (runtime, control_plane) = &*CONTROL_PLANE;
    let mut rest = data;
    let mut body = BytesMut::new();
    while let Some((length, after)) = rest.split_first_chunk() {
        let (message, after) = after.split_at(after.len().min(usize::from(u16::from_le_bytes(*length))));
        body.put_u8(0);
        body.put_u32(u32::try_from(message.len()).unwrap_or_default());
        body.put_slice(message);
        rest = after;
    }
    let request = http::Request::post(DELTA).body(Full::new(body.freeze())).expect("a request");
    let ended = async {
        let response = control_plane.ads().oneshot(request).await.unwrap_or_else(|never| match never {});
        drop(response.into_body().collect().await);
    };
    // The timer must be made inside of the runtime.
    runtime.block_on(async { tokio::time::timeout(END_TIMEOUT, ended).await }).expect("the stream ends");
}

pub(crate) fn requests() -> Vec<Vec<u8>> {
    let text = |text: &str| Value { kind: Some(Kind::StringValue(text.to_owned())) };
    let dataplane = json!({"type": "Dataplane", "mesh": "default", "name": "web", "networking":
        {"address": "10.0.0.1", "inbound": [{"port": 80, "protocol": "http"}]}});
    let fields = [("dataplane.resource", dataplane.to_string()), ("dataplane.proxyType", "dataplane".to_owned())];
    let fields = fields.iter().map(|(name, value)| ((*name).to_owned(), text(value))).collect();
    let node = Node { id: "default.web".to_owned(), metadata: Some(Struct { fields }), ..Node::default() };
    let first = DeltaDiscoveryRequest { node: Some(node), type_url: CLUSTER.to_owned(), ..Default::default() };
    let second = DeltaDiscoveryRequest {
        type_url: CLUSTER.to_owned(),
        resource_names_subscribe: vec!["*".to_owned(), "a".to_owned()],
        resource_names_unsubscribe: vec!["b".to_owned()],
        initial_resource_versions: [("a".to_owned(), "1".to_owned())].into(),
        response_nonce: "1".to_owned(),
        ..Default::default()
    };
    let framed = |message: &DeltaDiscoveryRequest| {
        let bytes = message.encode_to_vec();
        let length = u16::try_from(bytes.len()).expect("a short message");
        [length.to_le_bytes().as_slice(), &bytes].concat()
    };
    vec![framed(&first), [framed(&first), framed(&second)].concat()]
}

/// A bootstrap request, up to Envoy's configuration.
pub(crate) fn bootstrap(data: &[u8]) {
    let Ok(request) = serde_json::from_slice::<BootstrapRequest>(data) else { return };
    let document = yaml::read(&request.dataplane_resource).ok();
    let submission = document.and_then(|document| Submission::read(DATAPLANE, document).ok());
    let dataplane = submission.and_then(|submission| submission.spec.get::<Dataplane>().cloned()).unwrap_or_default();
    let proxy =
        BootstrapDataplane { dataplane: &dataplane, workload: None, resource: Some(&request.dataplane_resource) };
    let params = BootstrapParams {
        admin_address: "127.0.0.1".to_owned(),
        admin_port: 9901,
        admin_unix_socket: true,
        admin_access_log_path: "/dev/null".to_owned(),
        xds_host: "localhost".to_owned(),
        xds_port: 5678,
        xds_connect_timeout_ms: 1000,
        xds_grpc_max_receive_message_bytes: 4_194_304,
        xds_host_is_ipv4_only: false,
        hds_enabled: true,
        reloadable_tokens: false,
        ca_pem: String::new(),
    };
    let bootstrap = generate(&request, &proxy, &params);
    let written = yaml::to_string(&bootstrap);
    assert_eq!(yaml::read(&written).ok(), Some(bootstrap), "Envoy reads what was generated: {written}");
}

pub(crate) fn bootstrap_requests() -> Vec<Vec<u8>> {
    let dataplane = "type: Dataplane\nmesh: default\nname: web\nnetworking: {address: 10.0.0.1, inbound: [{port: 80}]}";
    let request = json!({
        "mesh": "default", "name": "web", "proxyType": "dataplane", "dataplaneToken": "t", "dataplaneTokenPath": "/t",
        "dataplaneResource": dataplane, "version": {"kumaDp": {"version": "3.0.0"}, "envoy": {"version": "1.36.0"}},
        "caCert": "", "dynamicMetadata": {"HOST_IP": "10.0.0.2"}, "dnsPort": 15053, "readinessPort": 9902,
        "features": ["feature-reuse-port", "feature-spire"], "resources": {"maxHeapSizeBytes": 1}, "workdir": "/tmp/x",
        "metricsResources": {"certPath": "", "keyPath": ""}, "systemCaPath": "/ca", "ipv6Enabled": true,
        "dataplaneConfig": {"ipFamilyMode": "dualstack", "redirect": {"dns": {"enabled": true, "port": 15053}}},
    });
    vec![request.to_string().into_bytes()]
}
