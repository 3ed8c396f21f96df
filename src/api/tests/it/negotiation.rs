//! Requests that are refused before a handler runs.

use api::Connection;
use axum::body::Body;
use http::Request;
use serde_json::json;
use tower::ServiceExt;

use crate::server::Server;

#[tokio::test]
async fn unknown_paths_and_methods_are_refused_in_plain_text() {
    let server = Server::new();
    for (request, status, text, allow) in [
        ("GET /nothing", 404, "404: Page Not Found", None),
        ("GET /meshes/default/nothings", 404, "404: Page Not Found", None),
        ("POST /meshes/default", 405, "405: Method Not Allowed", Some("GET, PUT, DELETE")),
        // A response to HEAD has no body.
        ("HEAD /meshes", 405, "", Some("GET")),
        ("PUT /meshes/default/dataplanes", 405, "405: Method Not Allowed", Some("GET")),
    ] {
        let answer = server.local(request, None).await;
        assert_eq!((answer.status, &*answer.text), (status, text), "{request}");
        assert_eq!(answer.headers.get("allow").map(|v| v.to_str().unwrap()), allow, "{request}");
        assert_eq!(answer.headers["content-type"], "text/plain");
        assert_eq!(answer.headers["x-content-type-options"], "nosniff");
    }
}

#[tokio::test]
async fn fixed_segments_win_and_parameters_are_decoded() {
    let server = Server::new();
    server.mesh("default").await;
    server.dataplane("default", "dp").await;
    for (path, field) in [
        ("/meshes/default/dataplanes/_overview", "items"),
        ("//meshes/default//dataplanes/dp/", "networking"),
        ("/meshes/default/dataplanes/d%70", "networking"),
        ("/_kri/kri%5Fm____default_", "kri"),
    ] {
        let answer = server.local(&format!("GET {path}"), None).await;
        assert!(answer.json().get(field).is_some(), "{path}: {}", answer.text);
    }
    assert_eq!(server.local("GET /meshes/default/dataplanes/dp/_hostnames", None).await.status, 400);
    assert_eq!(server.local("GET /meshes/%ff", None).await.status, 404);
}

#[tokio::test]
async fn only_json_is_taken_and_given() {
    let server = Server::with_open_reads();
    let put = |content_type: Option<&str>| {
        let local = Connection { peer: ([127, 0, 0, 1], 40000).into(), tls: false, is_owner_trusted: true };
        let mut request = Request::put("/meshes/m").header("host", "localhost").extension(local);
        if let Some(content_type) = content_type {
            request = request.header("content-type", content_type);
        }
        request.body(Body::from(r#"{"type":"Mesh","name":"m"}"#)).unwrap()
    };
    for (content_type, status) in
        [(None, 415), (Some("application/yaml"), 415), (Some("application/json; charset=utf-8"), 201)]
    {
        assert_eq!(server.raw(put(content_type)).await.status, status, "{content_type:?}");
    }
    for (accept, status) in [("text/html", 406), ("text/html, */*;q=0.8", 200), ("application/json", 200)] {
        let answer = server.remote("GET /meshes", None, &[("accept", accept)]).await;
        assert_eq!(answer.status, status, "{accept}");
    }
    let answer = server.remote("GET /meshes", None, &[("accept", "text/html")]).await;
    assert_eq!(answer.text, "406: Not Acceptable\n\nAvailable representations: application/json");
}

#[tokio::test]
async fn answers_are_compressed_for_those_who_ask() {
    let server = Server::with_open_reads();
    let get = async |path: &str, encoding: &str| {
        let request = Request::get(path).header("accept-encoding", encoding).body(Body::empty()).unwrap();
        let (parts, body) = server.router.clone().oneshot(request).await.unwrap().into_parts();
        (parts.headers.contains_key("content-encoding"), axum::body::to_bytes(body, usize::MAX).await.unwrap())
    };
    let page = server.local("GET /gui/", None).await.text;
    let style = page.split(['"', '/']).find(|name| name.contains(".css")).unwrap();
    for (path, is_static) in [("/_resources", false), ("/openapi.json", true), (&format!("/gui/assets/{style}"), true)]
    {
        let [plain, first, second] =
            [get(path, "br, gzip;q=0").await, get(path, "gzip").await, get(path, "br, gzip; q=0.5").await];
        assert_eq!([plain.0, first.0, second.0], [false, true, true], "{path}");
        assert!(std::io::read_to_string(flate2::read::GzDecoder::new(&*first.1)).unwrap() == plain.1, "{path}");
        assert_eq!(first.1.as_ptr() == second.1.as_ptr(), is_static, "{path}");
    }
}

#[tokio::test]
async fn a_short_body_that_needs_much_memory_is_refused() {
    let mesh = json!({ "type": "Mesh", "name": "m", "x": vec![json!({}); 120_000] });
    let answer = Server::new().local("PUT /meshes/m", Some(mesh)).await;
    assert!(answer.status == 400 && answer.text.contains("expected fewer fields and items"), "{}", answer.text);
}

#[tokio::test]
async fn what_is_copied_for_each_endpoint_or_service_is_short() {
    let server = Server::new();
    server.mesh("m").await;
    let external = |count| json!({"match": {"port": 80, "protocol": "tcp"}, "endpoints": vec![json!({"address": "10.0.0.1", "port": 80}); count]});
    let collector =
        json!({"backendRef": {"kind": "MeshOpenTelemetryBackend", "labels": {"a": "b"}}, "body": vec![0; 257]});
    let backends = json!([{"type": "OpenTelemetry", "openTelemetry": collector}]);
    let log = json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"backends": backends}}]});
    for (kind, labels, spec, expected) in [
        ("MeshExternalService", 129, external(1), "must be at most 128"),
        ("MeshExternalService", 1, external(257), "must have at most 256 items"),
        ("MeshAccessLog", 1, log, "must not have more than 256 fields and items"),
    ] {
        let labels: serde_json::Map<_, _> = (0..labels).map(|n| (format!("label-{n}"), json!("a"))).collect();
        let body = json!({"type": kind, "mesh": "m", "name": "a", "labels": labels, "spec": spec});
        let answer = server.local(&format!("PUT /meshes/m/{}s/a", kind.to_lowercase()), Some(body)).await;
        assert!(answer.status == 400 && answer.text.contains(expected), "{}", answer.text);
    }
}

#[tokio::test]
async fn a_body_without_end_is_cut_off() {
    let server = Server::new();
    let huge = json!({ "type": "Mesh", "name": "m", "x": "a".repeat(17 << 20) });
    assert_eq!(server.local("PUT /meshes/m", Some(huge)).await.status, 413);
}

#[tokio::test]
async fn a_request_that_names_two_hosts_is_refused() {
    let request = Request::get("/meshes").header("host", "localhost").header("host", "evil.example");
    assert_eq!(Server::new().raw(request.body(Body::empty()).unwrap()).await.status, 400);
}

#[tokio::test]
async fn the_base_path_stands_before_everything_but_user_tokens() {
    let server = Server::with(api::Settings { base_path: "kuma/".to_owned(), ..api::Settings::default() });
    assert_eq!(server.local("GET /kuma/meshes", None).await.status, 200);
    assert_eq!(server.local("GET /kuma", None).await.status, 200);
    assert_eq!(server.local("GET /meshes", None).await.status, 404);
    assert_eq!(server.local("GET /kumameshes", None).await.status, 404);
    assert_ne!(server.local("POST /tokens/user", Some(json!({}))).await.status, 404);
}

#[tokio::test]
async fn answers_are_indented_by_one_space_and_end_with_a_newline() {
    let answer = Server::new().local("GET /meshes", None).await;
    assert_eq!(answer.text, "{\n \"total\": 0,\n \"items\": [],\n \"next\": null\n}\n");
    assert_eq!(answer.headers["content-type"], "application/json");
}
