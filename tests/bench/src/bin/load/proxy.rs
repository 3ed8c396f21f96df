//! One simulated proxy: Envoy's side of the delta conversation.

mod wire;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result};
use envoy_model::Envoy;
use envoy_types::pb::envoy::config::core::v3::Node;
use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource};
use envoy_types::pb::google::protobuf::{ListValue, Struct, Value, value::Kind};
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Request;
use tonic::metadata::MetadataValue;

use crate::measure::{Seen, SharedBoard};
use crate::tls::Dialer;
use wire::Contents;

pub(crate) const CLUSTER: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
pub(crate) const ENDPOINT: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
pub(crate) const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
pub(crate) const SECRET: &str = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret";

/// What a proxy is.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) mesh: Arc<str>,
    pub(crate) name: String,
    pub(crate) token: Arc<str>,
    /// Its Dataplane, as JSON text.
    pub(crate) resource: String,
    /// The secrets that its listeners name.
    pub(crate) secrets: Arc<[String]>,
}

/// What a proxy has; it survives a reconnect.
#[derive(Debug)]
pub(crate) struct Memory {
    envoy: Envoy,
    contents: Contents,
    seen: Seen,
    complete: bool,
    /// What it did not answer yet, without the resources' bytes.
    unanswered: Vec<DeltaDiscoveryResponse>,
}

/// Runs one stream until it ends; what it learned stays in `memory`. A slow proxy takes so long for each
/// response.
pub(crate) async fn converse(
    dialer: &Dialer,
    identity: &Identity,
    memory: &mut Memory,
    board: &SharedBoard,
    pause: Option<Duration>,
) -> Result<()> {
    let channel = dialer.connect().await?;
    let (requests, outgoing) = mpsc::channel(16);
    let mut client = AggregatedDiscoveryServiceClient::new(channel).max_decoding_message_size(64 << 20);
    let mut request = Request::new(ReceiverStream::new(outgoing));
    let token: MetadataValue<_> = identity.token.parse().context("the token is no header")?;
    request.metadata_mut().insert("authorization", token);
    memory.unanswered.clear();
    for (i, first) in memory.envoy.connect().into_iter().enumerate() {
        let node = (i == 0).then(|| node(identity));
        requests.send(DeltaDiscoveryRequest { node, ..wire::request(first) }).await?;
    }
    let mut responses = client.delta_aggregated_resources(request).await.context("stream refused")?.into_inner();
    // A proxy that comes back is answered on both, even when it has everything.
    let mut awaited = if memory.complete { vec![CLUSTER, LISTENER] } else { Vec::new() };
    while let Some(response) = responses.message().await? {
        if let Some(pause) = pause {
            tokio::time::sleep(pause).await;
        }
        board.responses.fetch_add(1, Ordering::Relaxed);
        board.bytes.fetch_add(response.encoded_len() as u64, Ordering::Relaxed);
        board.repeated_bytes.fetch_add(memory.repeated(&response), Ordering::Relaxed);
        if !awaited.is_empty() {
            awaited.retain(|ty| *ty != response.type_url);
            if awaited.is_empty() {
                board.resumed();
            }
        }
        for request in memory.take(response) {
            let answered = request.nonce.as_deref().and_then(|nonce| memory.answered(nonce));
            if let Some(error) = &request.error {
                board.refused(&identity.name, error);
            }
            requests.send(wire::request(request)).await?;
            if let Some(response) = answered {
                board.acknowledged(&mut memory.seen, &response);
            }
        }
        if !memory.complete && memory.envoy.is_complete() {
            memory.complete = true;
            board.completed();
        }
    }
    Ok(())
}

impl Memory {
    pub(crate) fn new(identity: &Identity) -> Self {
        let contents = Contents::new(&identity.secrets);
        Self { envoy: Envoy::impatient(), contents, seen: Seen::default(), complete: false, unanswered: Vec::new() }
    }

    /// Bytes of resources that come in the version that the proxy has.
    fn repeated(&self, response: &DeltaDiscoveryResponse) -> u64 {
        let Some(ty) = wire::type_of(&response.type_url) else { return 0 };
        let is_known = |r: &&Resource| self.envoy.version(ty, &r.name) == Some(wire::version(&r.version));
        response.resources.iter().filter(is_known).map(|r| r.encoded_len() as u64).sum()
    }

    /// Takes a response in; what Envoy says to it.
    fn take(&mut self, mut response: DeltaDiscoveryResponse) -> Vec<envoy_model::Request> {
        let requests = self.contents.response(&response).map(|seen| self.envoy.receive(&seen)).unwrap_or_default();
        for resource in &mut response.resources {
            resource.resource = None;
        }
        self.unanswered.push(response);
        requests
    }

    /// The response with this number, which is being answered.
    fn answered(&mut self, nonce: &str) -> Option<DeltaDiscoveryResponse> {
        let at = self.unanswered.iter().position(|response| response.nonce == nonce)?;
        Some(self.unanswered.remove(at))
    }
}

fn text(value: &str) -> Value {
    Value { kind: Some(Kind::StringValue(value.to_owned())) }
}

/// The default memory limit of an injected sidecar.
const MEMORY_BYTES: u64 = 512 << 20;

fn node(identity: &Identity) -> Node {
    let features = ["feature-tcp-accesslog-via-named-pipe", "feature-strict-inbound-ports", "feature-reuse-port"];
    let features = ListValue { values: features.into_iter().map(text).collect() };
    let versions = |name: &str| {
        let fields = [("version".to_owned(), text(name))].into();
        Value { kind: Some(Kind::StructValue(Struct { fields })) }
    };
    let version =
        Struct { fields: [("kumaDp".to_owned(), versions("3.0.0")), ("envoy".to_owned(), versions("1.40.0"))].into() };
    let memory = Struct { fields: [("memoryBytes".to_owned(), text(&MEMORY_BYTES.to_string()))].into() };
    let fields = [
        ("dynamicMetadata".to_owned(), Value { kind: Some(Kind::StructValue(memory)) }),
        ("dataplane.resource".to_owned(), text(&identity.resource)),
        ("dataplane.proxyType".to_owned(), text("dataplane")),
        ("dataplane.admin.port".to_owned(), text("9901")),
        ("dataplane.readinessReporter.port".to_owned(), text("9902")),
        ("workdir".to_owned(), text("/tmp")),
        ("features".to_owned(), Value { kind: Some(Kind::ListValue(features)) }),
        ("version".to_owned(), Value { kind: Some(Kind::StructValue(version)) }),
    ];
    Node {
        id: format!("{}.{}", identity.mesh, identity.name),
        metadata: Some(Struct { fields: fields.into() }),
        ..Node::default()
    }
}
