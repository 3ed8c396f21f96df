//! Attempts to get past the token checks and authorization services of gateways and sidecars.

use anyhow::{Result, ensure};
use axum::Router;
use axum::extract::Request;
use http_body_util::BodyExt;
use sandbox::free_ports;
use serde_json::{Value, json};
use test_support::poll;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::edge::{forward, route, rule, start_gateway, target};
use crate::application::{Application, exchange, read_head, request, start_router};
use crate::external_authorization::start_authorizer;
use crate::kumactl::Kumactl;
use crate::request_permissions::Issuer;
use crate::services::{Services, service};
use crate::status::{expect, resource};
use crate::world::SOON;

const AUTHENTICATION: &str = "MeshRequestAuthentication";

async fn expect_status(port: u16, method: &str, path: &str, status: u16) -> Result<()> {
    let response = exchange(port, &request(method, path, "")).await?;
    ensure!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{method} {path}: {response}");
    Ok(())
}

fn require_tokens(target: Value, allows_missing: bool) -> Result<Value> {
    let mut spec = Issuer::new()?.policy(allows_missing);
    spec["targetRef"] = target;
    Ok(spec)
}

fn select_app(section: &str) -> Value {
    json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "app"}, "sectionName": section})
}

#[tokio::test]
async fn smoke_no_spelling_of_a_request_avoids_the_authorization_of_its_route() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [port] = free_ports()?;
    start_gateway(&mut mesh, &json!([{"port": port, "protocol": "HTTP"}])).await?;
    // This service denies all requests, because its path is not `/check`.
    let authorizer = json!({"protocol": "HTTP", "localPort": start_authorizer().await?});
    let protect = |matched: Value| json!({"matches": [matched], "default": {"backendRefs": [service("app")], "externalAuth": authorizer}});
    let rules = [
        rule("/", forward("app")),
        protect(json!({"path": {"type": "PathPrefix", "value": "/@admin"}})),
        protect(json!({"path": {"type": "RegularExpression", "value": "/users/[a-z@]+/keys"}})),
        protect(json!({"path": {"type": "PathPrefix", "value": "/orders"}, "method": "DELETE"})),
        protect(json!({"path": {"type": "PathPrefix", "value": "/reports"}, "method": "GET"})),
        protect(json!({"headers": [{"type": "Exact", "name": "x-mode", "value": "admin"}]})),
        protect(json!({"queryParams": [{"type": "Exact", "name": "do", "value": "drop"}]})),
    ];
    mesh.apply("MeshHTTPRoute", "app", route(&[], &rules)).await?;
    let cases = [
        (403, "GET", "/@admin /@admin/a /users/a@b/keys /?do=drop"),
        (403, "DELETE", "/orders/1"),
        (400, "GET", "/%40admin /@Admin /%2540admin/a /users/a%40b/keys /users/a/keys/ /?%64o=drop /?do=a&do=drop"),
        (400, "delete", "/orders/1"),
        (200, "GET", "/ /@administrator /a%40b /orders/1 /users/a /users/a%40b/profile /?do=list"),
    ];
    for (status, method, paths) in cases {
        for path in paths.split(' ') {
            expect_status(port, method, path, status).await?;
        }
    }
    let mut upgrade = TcpStream::connect(("127.0.0.1", port)).await?;
    upgrade
        .write_all(b"OPTIONS /reports HTTP/1.1\r\nhost: app\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n")
        .await?;
    let head = read_head(&mut upgrade).await?;
    ensure!(head.starts_with("HTTP/1.1 400"), "the application would get a GET: {head}");
    exchange(port, &request("GET", "/", "x.mode: admin\r\n")).await?;
    ensure!(!application.last_request().contains("admin"), "PHP reads x.mode as x-mode");

    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let url = format!("http://shop.test:{port}/%40admin");
    let (_, explanation, error) = kumactl.run(&["explain", "request", &url], "").await?;
    ensure!(explanation.contains("answers 400"), "{explanation}{error}");
    Ok(())
}

/// Answers with all headers and trailers.
async fn list_fields(request: Request) -> String {
    let (head, body) = request.into_parts();
    let trailers = body.collect().await.ok().and_then(|body| body.trailers().cloned());
    format!("{:?} {trailers:?}", head.headers)
}

#[tokio::test]
async fn no_client_forges_an_identity_with_a_trailer_or_another_separator() -> Result<()> {
    let application = start_router(Router::new().fallback(list_fields)).await?;
    let mut mesh = Services::with_protocol("http", &[("app", application)]).await?;
    let [port] = free_ports()?;
    start_gateway(&mut mesh, &json!([{"port": port, "protocol": "HTTP"}])).await?;
    mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/", forward("app"))])).await?;
    let of_sidecar = "x-user x.user x~user x-forwarded-client-cert x.forwarded-client-cert x.kuma.caller.address";
    let of_gateway = format!("{of_sidecar} x-forwarded-client-subject x-forwarded-for x.real.ip");
    for (target, port, names) in [(select_app(""), mesh.port(0)?, of_sidecar), (target(""), port, &of_gateway)] {
        mesh.apply(AUTHENTICATION, "login", require_tokens(target, true)?).await?;
        let forged = String::from_iter(names.split(' ').map(|name| format!("{name}: forged\r\n")));
        let head = "POST / HTTP/1.1\r\nhost: app\r\nconnection: close\r\ntransfer-encoding: chunked\r\n";
        let response =
            exchange(port, &format!("{head}{forged}\r\n1\r\na\r\n0\r\n{forged}x-checksum: 1\r\n\r\n")).await?;
        ensure!(response.contains("x-checksum") && !response.contains("forged"), "{response}");
    }
    Ok(())
}

#[tokio::test]
async fn a_listener_is_renamed_only_together_with_its_token_policy() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [port] = free_ports()?;
    let listeners = |name: &str| json!([{"name": name, "port": port, "protocol": "HTTP"}]);
    start_gateway(&mut mesh, &listeners("api")).await?;
    mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/", forward("app"))])).await?;
    mesh.apply(AUTHENTICATION, "login", require_tokens(target("api"), false)?).await?;

    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let renamed = resource("MeshGateway", "edge", json!({"conf": {"listeners": listeners("public")}}));
    let (code, output, error) = kumactl.run(&["apply", "-f", "-"], &renamed.to_string()).await?;
    ensure!(code != Some(0) && error.contains("default/login"), "{output}{error}");
    ensure!(mesh.control_plane.apply(&renamed).await.is_err(), "PUT has detached the policy");
    let policy = resource(AUTHENTICATION, "login", require_tokens(target("public"), false)?);
    kumactl.ok(&["apply", "--wait", "-f", "-"], &format!("{renamed}\n---\n{policy}")).await?;
    expect_status(port, "GET", "/", 401).await
}

#[tokio::test]
async fn a_token_policy_that_protects_nothing_is_an_error_and_closes_the_tcp_port_that_it_names() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::with_protocol("tcp", &[("app", application.port())]).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    for (section, message, is_open) in [
        ("renamed", "has no port", true),
        (sandbox::INBOUND, "all its connections are closed", false),
        ("", "selects only TCP ports", true),
    ] {
        let policy = resource(AUTHENTICATION, "login", require_tokens(select_app(section), false)?);
        expect(&kumactl, &["apply", "--wait", "-f", "-"], &policy, 2, message).await?;
        expect(&kumactl, &["check"], &Value::Null, 1, message).await?;
        let call = async || Ok(mesh.client.call("/").await.is_ok());
        poll(message, SOON, call, |works| *works == is_open).await?;
        let explained = mesh.control_plane.get("/meshes/default/dataplanes/client/_explain/request?to=app").await?;
        assert_eq!(explained["verdict"] == "Allowed", is_open, "{explained}");
    }
    Ok(())
}
