//! Envoy's admin API through the control plane, over the socket of a proxy on the same machine.

use std::path::Path;
use std::sync::Arc;

use api::{ApiState, Connection, Settings};
use axum::body::Body;
use diagnostics::{DirectAdmin, InspectorSettings};
use http::Request;
use http_body_util::BodyExt;
use model::{Key, Labels, registry};
use serde_json::{Value, json};
use status::StatusService;
use store::{MemoryStore, Store, Txn};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixListener;
use tower::ServiceExt;

async fn serve_socket(listener: UnixListener) {
    while let Ok((stream, _)) = listener.accept().await {
        answer(stream).await;
    }
}

async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut request = vec![0; 4096];
    let read = stream.read(&mut request).await.unwrap();
    let request = String::from_utf8_lossy(&request[..read]).into_owned();
    let path = request.split_whitespace().nth(1).unwrap();
    let credential = json!({ "key": "authorization", "value": "token-of-the-proxy" });
    let body = json!({ "asked": path, "header": credential, "node": { "id": "default.dp" } }).to_string();
    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
    stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
}

async fn put(store: &MemoryStore, key: Key, spec: Value) {
    let spec = key.kind.codec.admit(spec).unwrap();
    store.commit(Txn::new().put(key, Labels::new(), spec)).await.unwrap();
}

async fn ask(router: &axum::Router, name: &str, what: &str) -> (u16, String, String) {
    let mut request = Request::get(format!("/meshes/default/dataplanes/{name}/{what}"))
        .header("host", "localhost")
        .body(Body::empty())
        .unwrap();
    request.extensions_mut().insert(Connection {
        peer: ([127, 0, 0, 1], 1).into(),
        tls: false,
        is_owner_trusted: true,
    });
    let response = router.clone().oneshot(request).await.unwrap();
    let media = response.headers()["content-type"].to_str().unwrap().to_owned();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, media, String::from_utf8(body.to_vec()).unwrap())
}

/// A control plane with one dataplane on loopback whose proxy reported this admin socket.
async fn control_plane_with_socket(name: &str, socket: &Path) -> axum::Router {
    let store = Arc::new(MemoryStore::new());
    put(&store, Key::global(registry::MESH, "default"), json!({})).await;
    let dataplane = json!({ "networking": { "address": "127.0.0.1", "inbound": [{ "port": 80 }] } });
    put(&store, Key::new(registry::DATAPLANE, "default", name), dataplane).await;
    let insight = json!({ "metadata": { "dataplane.admin.socketPath": socket } });
    put(&store, Key::new(registry::DATAPLANE_INSIGHT, "default", name), insight).await;
    let settings = Settings::default();
    let status = StatusService::new(settings.new_components(Arc::clone(&store) as Arc<dyn Store>));
    let mut inspection = InspectorSettings::new(&settings.site);
    inspection.envoy_admin = Some(Arc::new(DirectAdmin::new(store, 9901)));
    api::router(ApiState::with_inspection(Arc::new(status), inspection, settings))
}

#[tokio::test]
async fn a_proxy_on_loopback_is_asked_at_its_socket() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("kuma-envoy-admin.sock");
    tokio::spawn(serve_socket(UnixListener::bind(&socket).unwrap()));
    let router = control_plane_with_socket("dp", &socket).await;
    for (what, media, asked) in [
        ("xds?include_eds=true", "application/json", "/config_dump?include_eds=true"),
        ("stats", "text/plain", "/stats?usedonly="),
        ("clusters?format=json", "application/json", "/clusters?format=json"),
    ] {
        let (status, seen, body) = ask(&router, "dp", what).await;
        assert_eq!((status, &*seen), (200, media), "{what}: {body}");
        assert!(body.contains(&format!("\"asked\":\"{asked}\"")), "{what}: {body}");
        let is_hidden = !body.contains("token-of-the-proxy");
        assert_eq!(is_hidden, what.starts_with("xds"), "only the dump holds the proxy's token");
    }
}

#[tokio::test]
async fn a_proxy_cannot_choose_which_socket_is_asked() {
    let dir = tempfile::tempdir().unwrap();
    let other = dir.path().join("other.sock");
    tokio::spawn(serve_socket(UnixListener::bind(&other).unwrap()));
    let (status, _, body) = ask(&control_plane_with_socket("dp", &other).await, "dp", "clusters").await;
    assert_eq!(status, 503, "a socket of another name: {body}");

    let of_dp = dir.path().join("kuma-envoy-admin.sock");
    tokio::spawn(serve_socket(UnixListener::bind(&of_dp).unwrap()));
    let (status, _, body) = ask(&control_plane_with_socket("thief", &of_dp).await, "thief", "clusters").await;
    assert_eq!(status, 503, "the socket of another proxy: {body}");
}

#[tokio::test]
async fn the_error_for_an_unreachable_proxy_has_a_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let router = control_plane_with_socket("dp", &dir.path().join("kuma-envoy-admin.sock")).await;
    let (status, _, body) = ask(&router, "dp", "stats").await;
    assert!(status == 503 && body.contains("Check that kuma-dp runs"), "{body}");
}
