//! Telemetry reaches receivers that require mTLS, or TLS and a token.

use std::ffi::OsStr;
use std::path::Path;

use anyhow::{Context, Result};
use sandbox::{Process, Proxy, ProxySettings, free_port};
use serde_json::{Value, json};
use test_support::until;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;

use crate::collector::Collector;
use crate::status::resource;
use crate::world::{SOON, World};

/// Puts a proxy before the server at `port`. Returns it with the name and the port of its service, once that requires mTLS.
async fn join(world: &World, name: &str, protocol: &'static str, port: u16) -> Result<(Proxy, String, u16)> {
    let settings = ProxySettings { protocol, ..ProxySettings::service("default", name, name, port) };
    let proxy = Proxy::start(&world.sandbox, &world.control_plane, &settings).await?;
    let is_ready = |it: &Value| it["status"]["tls"]["status"] == "Ready" && it["status"]["addresses"][0].is_object();
    let service = world.control_plane.until(&format!("/meshes/default/meshservices/{name}"), SOON, is_ready).await?;
    let hostname = service["status"]["addresses"][0]["hostname"].as_str().context("no hostname")?;
    let port = proxy.inbound_port();
    Ok((proxy, hostname.to_owned(), port))
}

/// Lets the client send each signal to a backend.
async fn apply_backends(world: &World, backends: &[(&str, Value)]) -> Result<()> {
    for (kind, backend) in backends {
        let conf = json!({"backends": [backend]});
        let mut spec = match *kind {
            "MeshAccessLog" => json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]}),
            _ => json!({"default": conf}),
        };
        spec["targetRef"] = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "client"}});
        world.control_plane.apply(&resource(kind, "telemetry", spec)).await?;
    }
    Ok(())
}

#[tokio::test]
async fn zipkin_and_a_tcp_backend_can_be_services_with_mtls() -> Result<()> {
    let world = World::permitted("24h").await?;
    let zipkin = Collector::start().await?;
    let mut url = reqwest::Url::parse(&zipkin.zipkin_url)?;
    let (_zipkin_proxy, host, port) = join(&world, "zipkin", "http", url.port().context("no port")?).await?;
    url.set_host(Some(&host))?;
    url.set_port(Some(port)).ok().context("no host")?;
    let logs = TcpListener::bind("127.0.0.1:0").await?;
    let (_logs_proxy, host, port) = join(&world, "logs", "tcp", logs.local_addr()?.port()).await?;
    let lines = tokio::spawn(async move {
        loop {
            // The proxy also opens connections to see whether the port is served.
            let mut connection = BufReader::new(logs.accept().await?.0).lines();
            if let Some(line) = connection.next_line().await? {
                return anyhow::Ok((line, connection));
            }
        }
    });
    let tracer = json!({"type": "Zipkin", "zipkin": {"url": url.as_str()}});
    let logger = json!({"type": "Tcp", "tcp": {"address": format!("{host}:{port}")}});
    apply_backends(&world, &[("MeshTrace", tracer), ("MeshAccessLog", logger)]).await?;

    let call = async || Ok((world.client.call("/pay").await?, zipkin.spans()?.len(), lines.is_finished()));
    until("a span and a line", call, |(_, spans, has_line)| *spans > 0 && *has_line).await?;
    // The connection stays open, because a receiver that closes it loses the next lines.
    let (line, _connection) = lines.await??;
    assert!(line.contains("GET /pay"));
    let report = world.control_plane.get("/check").await?;
    assert!(!report.to_string().contains("TelemetryDropped"), "{report:#}");
    Ok(())
}

/// The OTLP receiver of the OpenTelemetry Collector, from `tests/e2e/collector`.
fn start_receiver(world: &World, protocols: &Value, token: &str) -> Result<Process> {
    let arguments = [json!({"protocols": protocols}).to_string()];
    let log = world.sandbox.dir().join("otlp-receiver.log");
    Process::start("otlp-receiver", Path::new("otlp-receiver"), &arguments, &[("TOKEN", token.to_owned())], log)
}

async fn send_all_signals(world: &World, backend: Value) -> Result<()> {
    world.control_plane.apply(&resource("MeshOpenTelemetryBackend", "otel", backend)).await?;
    let reference = json!({"kind": "MeshOpenTelemetryBackend", "labels": {"kuma.io/display-name": "otel"}});
    let export = json!({"type": "OpenTelemetry", "openTelemetry": {"backendRef": reference}});
    let mut metrics = export.clone();
    metrics["openTelemetry"]["refreshInterval"] = "2s".into();
    apply_backends(world, &[("MeshTrace", export.clone()), ("MeshAccessLog", export), ("MeshMetric", metrics)]).await
}

async fn until_all_signals_arrive(world: &World, receiver: &Process) -> Result<()> {
    let list_missing = async || {
        world.client.call("/pay").await?;
        let log = receiver.log();
        Ok(["resourceSpans", "resourceLogs", "resourceMetrics"].map(|key| (!log.contains(key)).then_some(key)))
    };
    until("all signals", list_missing, |missing| *missing == [None; 3]).await.map(drop)
}

#[tokio::test]
#[ignore = "long"]
async fn the_collector_can_be_a_service_with_mtls() -> Result<()> {
    for (protocol, declared) in [("grpc", "grpc"), ("http", "http"), ("grpc", "tcp")] {
        let world = World::permitted("24h").await?;
        let own_port = free_port()?;
        let receiver = start_receiver(&world, &json!({protocol: {"endpoint": format!("127.0.0.1:{own_port}")}}), "")?;
        let (_proxy, address, port) = join(&world, "otel", declared, own_port).await?;
        send_all_signals(&world, json!({"protocol": protocol, "endpoint": {"address": address, "port": port}})).await?;
        until_all_signals_arrive(&world, &receiver)
            .await
            .with_context(|| format!("{protocol} at a {declared} port"))?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn variables_lead_to_a_collector_with_tls_a_client_certificate_and_a_token() -> Result<()> {
    for (protocol, name) in [("grpc", "grpc"), ("http", "http/protobuf")] {
        let mut world = World::permitted("24h").await?;
        let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        let [certificate, key] = ["tls.crt", "tls.key"].map(|file| world.sandbox.dir().join(file));
        std::fs::write(&certificate, pair.cert.pem())?;
        std::fs::write(&key, pair.signing_key.serialize_pem())?;
        let address = format!("127.0.0.1:{}", free_port()?);
        let tls = json!({"cert_file": certificate, "key_file": key, "client_ca_file": certificate});
        let server = json!({"endpoint": address, "tls": tls, "include_metadata": true});
        let receiver = start_receiver(&world, &json!({protocol: server}), "hunter2")?;

        send_all_signals(&world, json!({"env": {"mode": "Required"}})).await?;
        let is_named = |report: &Value| report.to_string().contains("has no variables OTEL_EXPORTER_OTLP_");
        world.control_plane.until("/check", SOON, is_named).await?;

        let endpoint = format!("https://{address}");
        world.client.process().stop().await?;
        world.client.process().respawn(&[
            ("OTEL_EXPORTER_OTLP_ENDPOINT", OsStr::new(&endpoint)),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", OsStr::new(name)),
            ("OTEL_EXPORTER_OTLP_HEADERS", OsStr::new("authorization=Bearer%20hunter2")),
            ("OTEL_EXPORTER_OTLP_LOGS_COMPRESSION", OsStr::new("gzip")),
            ("OTEL_EXPORTER_OTLP_CERTIFICATE", certificate.as_os_str()),
            ("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", certificate.as_os_str()),
            ("OTEL_EXPORTER_OTLP_CLIENT_KEY", key.as_os_str()),
        ])?;
        world.client.ready().await?;
        until_all_signals_arrive(&world, &receiver).await.context(protocol)?;
        let dump = world.client.admin("/config_dump").await?;
        assert!(!dump.contains("hunter2") && !world.client.process().log().contains("hunter2"));
    }
    Ok(())
}
