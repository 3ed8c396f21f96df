//! The part of `kuma-dp` that talks to the control plane: the xDS stream with its reports, and the notice before a stop.

use std::cell::{Cell, RefCell};
use std::future::ready;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;

use actors::{ControlPlane, InstanceState, ProxyId};
use anyhow::{Result, bail};
use bytes::{Bytes, BytesMut};
use call_stats::{CallReport, PENDING_INTERVAL_S, ReportEnvelope, ReportRequest};
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::{Stream, StreamExt, stream};
use http::{HeaderMap, header};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use prost::Message;
use tokio::time::{interval, sleep};
use tokio_util::codec::{Decoder, LengthDelimitedCodec};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use xds::bootstrap::Feature;
use xds::envoy::core::Node;
use xds::envoy::value::Kind;
use xds::envoy::{Value, string_struct};

use crate::call_log::CallLog;
use crate::link::Link;
use crate::sidecar::Sidecar;

const DELTA: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);
/// A gRPC message begins with a flag for compression, and its length in four bytes.
const PREFIX_LEN: usize = 5;

/// A machine with its proxy.
#[derive(Debug)]
pub(crate) struct Agent {
    pub(crate) id: ProxyId,
    pub(crate) address: IpAddr,
    /// The services that it may call, in the order of their ports.
    pub(crate) outbounds: Vec<&'static str>,
    pub(crate) link: Link,
    pub(crate) sidecar: RefCell<Sidecar>,
    pub(crate) log: RefCell<CallLog>,
    /// The Dataplane that it registers, in JSON.
    pub(crate) dataplane: RefCell<serde_json::Value>,
    pub(crate) token: String,
    pub(crate) control_plane: ControlPlane,
    /// Cancelled to end the stream in order.
    pub(crate) exit: CancellationToken,
}

impl Agent {
    /// Keeps a stream open until [`Self::exit`], and reconnects when its link was cut.
    ///
    /// # Errors
    /// When the control plane ends the stream, or Envoy would reject a response.
    pub(crate) async fn run(&self) -> Result<()> {
        loop {
            self.link.wait_until_cut(false).await;
            tokio::select! {
                ended = Box::pin(self.run_stream()) => return ended,
                () = self.link.wait_until_cut(true) => sleep(RECONNECT_PAUSE).await,
            }
        }
    }

    /// Whether the proxy has its configuration, and callers are told of it.
    pub(crate) async fn is_in_service(&self) -> Result<bool> {
        if !self.sidecar.borrow().envoy.is_complete() {
            return Ok(false);
        }
        let state =
            self.control_plane.instance_state(&self.build_headers()?, &self.id, &self.id.name, Duration::ZERO).await?;
        Ok(state == InstanceState::InService)
    }

    pub(crate) async fn announce_stop(&self) -> Result<()> {
        self.link.pass().await;
        Ok(self.control_plane.stops(&self.build_headers()?, &self.id, &self.id.name).await?)
    }

    fn build_headers(&self) -> Result<HeaderMap> {
        Ok(HeaderMap::from_iter([(header::AUTHORIZATION, self.token.parse()?)]))
    }

    fn build_node(&self) -> Node {
        let flags = [Feature::SplitListeners, Feature::CallReports].map(Feature::flag);
        let flags = flags.map(|flag| Value { kind: Some(Kind::StringValue(flag.to_owned())) }).into();
        let mut metadata = string_struct([
            ("dataplane.proxyType", "dataplane"),
            ("dataplane.resource", &*self.dataplane.borrow().to_string()),
            ("dataplane.admin.port", "9901"),
            ("dataplane.readinessReporter.port", "9902"),
            ("workdir", "/tmp"),
        ]);
        let nested = [
            ("features", Kind::ListValue(envoy_types::pb::google::protobuf::ListValue { values: flags })),
            ("dynamicMetadata", Kind::StructValue(string_struct([("agentId", &*self.id.name)]))),
        ];
        metadata.fields.extend(nested.map(|(key, kind)| (key.to_owned(), Value { kind: Some(kind) })));
        Node { id: self.id.to_string(), metadata: Some(metadata), ..Node::default() }
    }

    async fn run_stream(&self) -> Result<()> {
        let (sender, sent) = unbounded();
        let (delivered, request_body) = unbounded();
        let mut node = Some(self.build_node());
        for request in self.sidecar.borrow_mut().envoy.connect() {
            send(&sender, &DeltaDiscoveryRequest { node: node.take(), ..request.into() });
        }
        self.link.pass().await;
        // A stream that ends without an exit is reset, as on a link that is cut.
        let exit = self.exit.clone();
        let reset = stream::iter([ErrorKind::ConnectionReset]).filter(move |_| ready(!exit.is_cancelled()));
        let frames = request_body.map(|bytes| Ok(Frame::data(bytes))).chain(reset.map(|it| Err(io::Error::from(it))));
        let request_body = StreamBody::new(frames);
        let mut request = http::Request::post(DELTA).body(request_body)?;
        *request.headers_mut() = self.build_headers()?;
        let response = self.control_plane.ads().oneshot(request).await?;
        let responses = self.link.carry(BodyStream::new(response.into_body()));
        let report_request = Cell::new(None);
        let say_goodbye = async {
            self.exit.cancelled().await;
            let report = CallReport { is_stopping: true, ..self.log.borrow_mut().take_report() };
            send(&sender, &ReportEnvelope { report: Some(report), request: None });
            sender.close_channel();
            std::future::pending().await
        };
        tokio::select! {
            biased;
            _ = self.link.carry(sent).map(Ok).forward(delivered) => {}
            ended = self.answer(responses, &sender, &report_request) => ended?,
            () = self.report_calls(&sender, &report_request) => {}
            () = say_goodbye => {}
        }
        anyhow::ensure!(self.exit.is_cancelled(), "the control plane has closed the stream");
        Ok(())
    }

    async fn answer<E: std::error::Error + Send + Sync + 'static>(
        &self,
        responses: impl Stream<Item = Result<Frame<Bytes>, E>>,
        sender: &UnboundedSender<Bytes>,
        report_request: &Cell<Option<ReportRequest>>,
    ) -> Result<()> {
        let mut codec = LengthDelimitedCodec::builder().length_field_offset(1).num_skip(PREFIX_LEN).new_codec();
        let mut buffer = BytesMut::new();
        let mut responses = pin!(responses);
        while let Some(frame) = responses.next().await {
            match frame?.into_data() {
                Ok(bytes) => buffer.extend_from_slice(&bytes),
                Err(trailers) => bail!("the control plane has ended the stream: {trailers:?}"),
            }
            while let Some(message) = codec.decode(&mut buffer)? {
                if let Some(request) = ReportRequest::from_response(&message) {
                    report_request.set(Some(request));
                    continue;
                }
                for request in self.sidecar.borrow_mut().receive(DeltaDiscoveryResponse::decode(message)?)? {
                    send(sender, &DeltaDiscoveryRequest::from(request));
                }
            }
        }
        Ok(())
    }

    /// Never returns.
    async fn report_calls(&self, sender: &UnboundedSender<Bytes>, request: &Cell<Option<ReportRequest>>) {
        let mut ticks = interval(Duration::from_secs(1));
        for second in 0u32.. {
            ticks.tick().await;
            let mut log = self.log.borrow_mut();
            if second.is_multiple_of(PENDING_INTERVAL_S) {
                log.sample_connections();
            }
            if request.get().is_some_and(|request| second.is_multiple_of(request.interval_s.max(1))) {
                let report = log.take_report();
                if report != CallReport::default() {
                    send(sender, &ReportEnvelope { report: Some(report), request: None });
                }
            }
        }
    }
}

/// Messages after the end of the stream are dropped.
fn send(sender: &UnboundedSender<Bytes>, message: &impl Message) {
    let bytes = message.encode_to_vec();
    drop(sender.unbounded_send([&[0][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat().into()));
}
