//! Applies the examples of the page "Coming from nginx", and tries each feature.

use anyhow::{Result, ensure};
use axum::Router;
use axum::body::Bytes;
use axum::extract::DefaultBodyLimit;
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect};
use axum::routing::{any, get};
use http::{HeaderMap, StatusCode, Uri};
use sandbox::manual::code_blocks;
use sandbox::{JoinRole, Proxy, free_ports};
use serde_json::json;
use test_support::poll;

use super::edge::{TestCa, curl, expect, forward, route, rule, secret, start_gateway};
use crate::application::{Application, echo, exchange, request, start_router, upgrade};
use crate::kumactl::Kumactl;
use crate::services::Services;
use crate::world::SOON;

const PAGE: &str = include_str!("../../../../../docs/tasks/gateway/nginx.md");
/// The user `ada` with the password `secret`.
const USERS: &str = "ada:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n";

/// The arguments of `curl` after the start of the URL, and a text in its output.
const SHOP_REQUESTS: [(&str, &str); 20] = [
    ("/", "strict-transport-security: max-age=31536000"),
    ("/", "set-cookie: sticky="),
    ("/ --tls-max 1.2", "alert protocol version"),
    ("/ --cert client.pem", r#""x-forwarded-client-subject": "CN=client""#),
    ("/ -H x-forwarded-for:198.51.100.7", " 403 "),
    ("/ --http1.1 --data-binary @2mib", " 413 "),
    ("/page --compressed", "content-encoding: gzip"),
    ("/cookies", "set-cookie: large=x"),
    ("/broken", "<h1>We will be back soon</h1>"),
    ("/api/a?b --data-binary @2mib", "/v2/a?b with 2097152 bytes"),
    ("/api -H origin:https://app.example.com", "access-control-allow-origin: https://app.example.com"),
    ("/api/never -H origin:https://app.example.com", "access-control-allow-origin: https://app.example.com"),
    ("/admin -H x-forwarded-for:192.0.2.9:4711", "without a port"),
    ("/%6cogin", " 400 "),
    ("/users/7/avatar?size=2", "/avatars/7.png?size=2 with"),
    ("/admin/a -H x-forwarded-for:192.0.2.9", " 200 "),
    ("/admin/a -H x-forwarded-for:192.0.2.9 --interface 127.0.0.2", " 403 "),
    ("/%61dmin/a", " 400 "),
    ("/metrics", "Not found"),
    ("/Metrics/", " 400 "),
];

fn build_shop() -> Router {
    let describe =
        async |uri: Uri, headers: HeaderMap, body: Bytes| format!("{uri} with {} bytes {headers:?}", body.len());
    Router::new()
        .route("/page", get(Html("a".repeat(2000))))
        .route("/cookies", get(AppendHeaders([("set-cookie", format!("large={}", "x".repeat(16_000)))])))
        .route("/broken", get((StatusCode::BAD_GATEWAY, "a stack trace")))
        .route("/v2/never", get(std::future::pending::<()>))
        .fallback(describe)
        .layer(DefaultBodyLimit::disable())
}

/// Answers like oauth2-proxy.
fn build_sign_in() -> Router {
    Router::new().fallback(any(async |headers: HeaderMap| {
        if headers.contains_key("cookie") {
            AppendHeaders([("x-auth-request-user", "ada"), ("set-cookie", "session=renewed")]).into_response()
        } else {
            Redirect::to(&format!("https://provider.test{}", headers["x-forwarded-uri"].to_str().unwrap_or_default()))
                .into_response()
        }
    }))
}

#[tokio::test]
async fn the_examples_of_the_manual_work_together() -> Result<()> {
    let applications =
        [("orders", start_router(build_shop()).await?), ("oauth2-proxy", start_router(build_sign_in()).await?)];
    let mut mesh = Services::with_protocol("http", &applications).await?;
    let legacy = Application::start("legacy", None).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let ca = TestCa::new(&mesh.sandbox)?;
    ca.store(&mesh, "shop-tls", "*.example.com").await?;
    ca.issue("client", "client.test")?;
    std::fs::write(mesh.sandbox.dir().join("2mib"), vec![0; 2 << 20])?;
    mesh.control_plane.apply(&secret("clients-ca", &ca.pem())).await?;
    mesh.control_plane.apply(&secret("staging-users", USERS)).await?;
    let [plain, secure] = free_ports()?;
    let examples = code_blocks(PAGE, "yaml")
        .join("\n---\n")
        .replace("port: 80, protocol: HTTP}", &format!("port: {plain}, protocol: HTTP}}"))
        .replace("port: 443", &format!("port: {secure}"))
        .replace("address: 10.1.0.5, port: 8080", &format!("address: 127.0.0.1, port: {}", legacy.port()));
    kumactl.ok(&["apply", "-f", "-"], &examples).await?;
    mesh.proxies.push(Proxy::join(&mesh.sandbox, &mesh.control_plane, "edge-1", JoinRole::Gateway("127.0.0.1")).await?);
    kumactl.ok(&["check"], "").await?;

    let url = |host: &str, rest: &str| format!("https://{host}.example.com:{secure}{rest}");
    for (rest, text) in SHOP_REQUESTS {
        expect(&mesh, &url("shop", rest), text).await?;
    }
    for (host, rest, text) in [
        ("staging", "/a/b", r#"www-authenticate: Basic realm="Restricted""#),
        ("staging", "/ -u ada:wrong", " 401 "),
        ("staging", "/ -u ada:secret -H x-forwarded-user:root", r#""x-forwarded-user": "ada""#),
        ("reports", "/a?b", "location: https://provider.test/a?b"),
        ("reports", "/ -b session=old", "< set-cookie: session=renewed"),
        ("reports", "/ -b session=old -H x_auth_request_user:root", r#""x-auth-request-user": "ada""#),
        ("old", "/a", "legacy: GET /a "),
    ] {
        expect(&mesh, &url(host, rest), text).await?;
    }
    expect(&mesh, &format!("staging.example.com:{plain}"), "location: https://staging.example.com").await?;
    for (client, status) in [(1, 200); 5].into_iter().chain([(1, 429), (2, 200)]) {
        let arguments = url("shop", &format!("/login -H x-forwarded-for:192.0.2.{client}"));
        expect(&mesh, &arguments, &format!("HTTP/2 {status} ")).await?;
    }

    for (host, rest, text) in [
        ("staging", "/", "needs a password"),
        ("shop", "/metrics", "answers 404 with its directResponse"),
        ("shop", "/%61dmin", "the gateway answers 400"),
        ("old", "/", "allowed by directGateways"),
    ] {
        let (_, explanation, error) = kumactl.run(&["explain", "request", &url(host, rest)], "").await?;
        ensure!(explanation.contains(text), "{host}{rest}: {explanation}{error}");
    }
    let dump = kumactl.ok(&["inspect", "dataplane", "edge-1", "--type", "config"], "").await?;
    ensure!(
        dump.contains("basic_auth") && !dump.contains("YWRhOntTSEF9") && !dump.contains("{SHA}"),
        "hashes are shown"
    );
    let (_, _, refusal) =
        kumactl.run(&["apply", "-f", "-"], &secret("staging-users", "ada:$apr1$a$b").to_string()).await?;
    ensure!(refusal.contains("htpasswd -s"), "no remedy in {refusal:?}");
    let renamed = secret("staging-users", &USERS.replace("ada", "bob")).to_string();
    kumactl.ok(&["apply", "--wait", "-f", "-"], &renamed).await?;
    let call = async || curl(&mesh.sandbox, &url("staging", "/ -u ada:secret")).await;
    poll("a removed user is refused", SOON, call, |output| output.contains(" 401 ")).await.map(drop)
}

#[tokio::test]
async fn limits_spare_upgrades_and_refusals_are_explained() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let mut of_sidecar = upgrade(mesh.port(0)?, "/", "websocket").await?;
    let [port] = free_ports()?;
    start_gateway(&mut mesh, &json!([{"port": port, "protocol": "HTTP"}])).await?;
    let mut of_office = rule("/office", forward("app"));
    of_office["matches"][0]["headers"] = json!([{"name": "x-real-ip", "value": "127.0.0.2"}]);
    let mut spec = route(&[], &[rule("/public", forward("app")), of_office]);
    spec["to"][0]["default"] = json!({"maxBodySize": 8});
    mesh.apply("MeshHTTPRoute", "app", spec).await?;
    echo(&mut of_sidecar, "the sidecar has kept its connections").await?;
    for protocol in ["websocket", "tailscale-control-protocol"] {
        echo(&mut upgrade(port, "/public", protocol).await?, "more than eight bytes").await?;
    }
    expect(&mesh, &format!("a:{port}/public -H transfer-encoding:chunked -d 123456789"), " 413 ").await?;
    expect(&mesh, &format!("a:{port}/office -H x-real-ip:127.0.0.2"), " 404 ").await?;
    expect(&mesh, &format!("a:{port}/office --interface 127.0.0.2"), " 200 ").await?;

    let check = async || {
        for path in ["/public", "/public/../private"].repeat(10) {
            exchange(port, &request("GET", path, "")).await?;
        }
        Ok(kumactl.run(&["check"], "").await?.1)
    };
    poll("check names the reason", SOON, check, |it| {
        it.contains("GatewayRefusesRequests") && it.contains("ambiguous path")
    })
    .await?;

    drop(application);
    let output = curl(&mesh.sandbox, &format!("a:{port}/public")).await?;
    ensure!(output.contains(" 503 ") && output.contains("Try again later") && !output.contains("upstream"), "{output}");
    Ok(())
}
