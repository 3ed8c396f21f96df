//! A control plane sends the spans of a write to an OpenTelemetry collector.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox, free_port};
use serde_json::json;
use test_support::until;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

struct SpanCollector(watch::Sender<Vec<Span>>);

#[tonic::async_trait]
impl TraceService for SpanCollector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let scopes = request.into_inner().resource_spans.into_iter().flat_map(|resource| resource.scope_spans);
        self.0.send_modify(|spans| spans.extend(scopes.flat_map(|scope| scope.spans)));
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

fn read_attribute<'a>(span: &'a Span, key: &str) -> Option<&'a Value> {
    span.attributes.iter().find(|attribute| attribute.key == key)?.value.as_ref()?.value.as_ref()
}

fn read_number(span: &Span, key: &str) -> Option<i64> {
    if let Value::IntValue(number) = read_attribute(span, key)? { Some(*number) } else { None }
}

/// Whether the spans show the request for a path, its commit, and the steps that have processed its revision.
fn is_traced(spans: &[Span], path: &str) -> Option<bool> {
    let list = |name: &'static str| spans.iter().filter(move |span| span.name == name);
    let request =
        list("request").find(|span| read_attribute(span, "path") == Some(&Value::StringValue(path.into())))?;
    let commit = list("commit").find(|span| span.parent_span_id == request.span_id)?;
    let revision = Some(read_number(commit, "revision")?);
    let covers =
        |span: &Span| read_number(span, "first_revision") <= revision && revision <= read_number(span, "revision");
    Some(list("apply_batch").any(covers) && list("update_mesh").any(covers))
}

async fn start_exporting(sandbox: &Sandbox, endpoint: String) -> Result<ControlPlaneProcess> {
    let mut settings = ControlPlaneSettings::default();
    settings.variables.push(("KUMA_TRACING_OPENTELEMETRY_ENDPOINT", endpoint));
    settings.variables.push(("OTEL_BSP_SCHEDULE_DELAY", "100".to_owned()));
    // A collector without TLS needs no CAs.
    settings.variables.extend(["SSL_CERT_FILE", "SSL_CERT_DIR"].map(|name| (name, "/nonexistent".to_owned())));
    let control_plane = ControlPlaneProcess::start(sandbox, "cp", settings).await?;
    let levels = control_plane.metrics().replace("/metrics", "/logging");
    let level = json!({"component": "store", "level": "debug"});
    sandbox::http_client().build()?.put(levels).json(&level).send().await?.error_for_status()?;
    let spec = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": "2s"}}]});
    control_plane.apply(&json!({"type": "MeshTimeout", "mesh": "default", "name": "traced", "spec": spec})).await?;
    Ok(control_plane)
}

#[tokio::test]
async fn a_write_is_traced_from_its_request_to_the_mesh() -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let endpoint = listener.local_addr()?.to_string();
    let (received, spans) = watch::channel(Vec::new());
    let service = TraceServiceServer::new(SpanCollector(received));
    tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(service, TcpListenerStream::new(listener)));

    let sandbox = Sandbox::new().await?;
    let mut control_plane = start_exporting(&sandbox, endpoint).await?;
    let read = async || anyhow::Ok(spans.borrow().clone());
    until("the spans of the write", read, |spans| {
        is_traced(spans, "/meshes/default/meshtimeouts/traced") == Some(true)
    })
    .await?;
    let log = control_plane.process().log();
    ensure!(log.contains("meshtimeouts/traced"), "the audit log lacks the write: {log}");
    ensure!(log.contains("transaction stored"), "the export has removed the debug lines: {log}");
    Ok(())
}

#[tokio::test]
async fn an_unreachable_collector_is_logged_and_stops_no_write() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut control_plane = start_exporting(&sandbox, format!("127.0.0.1:{}", free_port()?)).await?;
    let process = &*control_plane.process();
    let read = async || anyhow::Ok(process.log());
    until("an error of the exporter", read, |log| log.contains("ExportError")).await?;
    Ok(())
}
