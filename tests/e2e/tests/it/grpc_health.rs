//! Health checks of a gRPC service.

use std::convert::Infallible;

use anyhow::{Context, Result, ensure};
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use futures::{StreamExt, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use sandbox::Proxy;
use serde_json::{Value, json};
use test_support::poll;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::services::Services;
use crate::world::SOON;

const SERVING: &[u8] = &[0, 0, 0, 0, 2, 8, 1];
const NOT_SERVING: &[u8] = &[0, 0, 0, 0, 2, 8, 2];
/// The beginning of a message of almost 4 GiB.
const ENDLESS: &[u8] = &[0, 255, 255, 255, 240];
const SENT_MIB: usize = 128;

/// What the service answers, and how many MiB of an endless answer it has sent.
type Health = (watch::Sender<&'static [u8]>, watch::Sender<usize>);

async fn check(State((answer, sent)): State<Health>, headers: HeaderMap, request: Bytes) -> Response {
    let is_grpc = headers["content-type"] == "application/grpc" && headers["te"] == "trailers";
    if !is_grpc || request != b"\0\0\0\0\x06\x0a\x04shop"[..] {
        return StatusCode::BAD_REQUEST.into_response();
    }
    let answer = *answer.borrow();
    let rest = if answer == ENDLESS {
        let more = stream::repeat(Bytes::from(vec![0; 1 << 20])).take(SENT_MIB).map(Frame::data);
        more.inspect(move |_| sent.send_modify(|mib| *mib += 1)).chain(stream::pending()).boxed()
    } else {
        let status = (HeaderName::from_static("grpc-status"), HeaderValue::from(0));
        stream::iter([Frame::trailers(HeaderMap::from_iter([status]))]).boxed()
    };
    let frames = stream::iter([Frame::data(Bytes::from_static(answer))]).chain(rest).map(Ok::<_, Infallible>);
    ([("content-type", "application/grpc")], Body::new(StreamBody::new(frames))).into_response()
}

async fn until_flags(proxy: &Proxy, flags: &str) -> Result<()> {
    let is_seen = |line: &str| line.starts_with("kri_msvc") && line.ends_with(&format!("::health_flags::{flags}"));
    let what = format!("the endpoint is {flags}");
    poll(&what, SOON, async || proxy.admin("/clusters").await, |clusters| clusters.lines().any(is_seen)).await.map(drop)
}

#[tokio::test]
async fn a_grpc_service_is_checked_and_its_answer_fills_no_memory() -> Result<()> {
    let answer = watch::Sender::new(NOT_SERVING);
    let sent = watch::Sender::new(0);
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    let app = axum::Router::new().route("/grpc.health.v1.Health/Check", post(check)).fallback(get(async || ()));
    let app = app.with_state((answer.clone(), sent.clone()));
    tokio::spawn(async move { axum::serve(listener, app).await });
    let mesh = Services::with_protocol("grpc", &[("app", port)]).await?;
    let conf =
        json!({"interval": "100ms", "noTrafficInterval": "100ms", "timeout": "60s", "grpc": {"serviceName": "shop"}});
    mesh.apply("MeshHealthCheck", "all", json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]})).await?;
    for (status, flags) in [(NOT_SERVING, "/failed_active_hc"), (SERVING, "healthy")].repeat(2) {
        answer.send_replace(status);
        until_flags(&mesh.client, flags).await?;
    }

    answer.send_replace(ENDLESS);
    timeout(SOON, sent.subscribe().wait_for(|mib| *mib >= SENT_MIB)).await??;
    let memory: Value = serde_json::from_str(&mesh.client.admin("/memory").await?)?;
    let allocated: usize = memory["allocated"].as_str().context("Envoy names its memory")?.parse()?;
    ensure!(allocated < (SENT_MIB << 20) / 2, "Envoy keeps {allocated} bytes");
    Ok(())
}
