//! Real Envoys ask HTTP and gRPC services about requests. Both deny `/deny`, fail for `/fail`, and never answer for `/hang`.
//! For `/user` they set `x-user` to the caller and the start of the body.

use anyhow::{Result, ensure};
use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri};
use envoy_types::pb::envoy::config::core::v3::{HeaderValue, HeaderValueOption};
use envoy_types::pb::envoy::service::auth::v3::authorization_server::{Authorization, AuthorizationServer};
use envoy_types::pb::envoy::service::auth::v3::{CheckRequest, CheckResponse, OkHttpResponse, check_response};
use envoy_types::pb::google::rpc;
use sandbox::{Proxy, ProxySettings, free_port};
use serde_json::{Value, json};
use test_support::poll;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tonic::{Code, Request, Response, Status};

use crate::application::{Application, echo, exchange, start_router, upgrade};
use crate::kumactl::Kumactl;
use crate::request_permissions::{expect, rules};
use crate::services::{Services, service};
use crate::status;
use crate::world::SOON;

const KIND: &str = "MeshExternalAuthorization";
const CLIENT: &str = "spiffe://default.default.mesh.local/workload/client";

async fn decide(path: &str, caller: &str, body: &str) -> (StatusCode, Option<String>) {
    match path {
        "/deny" => (StatusCode::FORBIDDEN, None),
        "/fail" => (StatusCode::INTERNAL_SERVER_ERROR, None),
        "/slow" => {
            tokio::time::sleep(std::time::Duration::from_millis(400)).await;
            (StatusCode::OK, None)
        }
        "/hang" => std::future::pending().await,
        _ => (StatusCode::OK, (path == "/user").then(|| format!("{caller}[{body}]"))),
    }
}

struct GrpcService;

#[tonic::async_trait]
impl Authorization for GrpcService {
    async fn check(&self, request: Request<CheckRequest>) -> Result<Response<CheckResponse>, Status> {
        let attributes = request.into_inner().attributes.unwrap_or_default();
        let caller = attributes.source.unwrap_or_default();
        let http = attributes.request.and_then(|it| it.http).unwrap_or_default();
        let (status, user) = decide(&http.path, &caller.principal, &String::from_utf8_lossy(&http.raw_body)).await;
        let code = match status {
            StatusCode::OK => Code::Ok,
            StatusCode::FORBIDDEN => Code::PermissionDenied,
            _ => return Err(Status::internal("failed")),
        };
        let http_response = user.map(|value| {
            let header = Some(HeaderValue { key: "x-user".to_owned(), value, ..Default::default() });
            let headers = vec![HeaderValueOption { header, ..Default::default() }];
            check_response::HttpResponse::OkResponse(OkHttpResponse { headers, ..Default::default() })
        });
        let status = Some(rpc::Status { code: code.into(), ..Default::default() });
        Ok(Response::new(CheckResponse { status, http_response, ..Default::default() }))
    }
}

/// Starts a server for both protocols.
pub(crate) async fn start_authorizer() -> Result<u16> {
    let answer = async |uri: Uri, headers: HeaderMap, body: String| {
        let caller = headers.get("x-kuma-caller-id").and_then(|it| it.to_str().ok()).unwrap_or_default();
        let (status, user) = decide(uri.path().strip_prefix("/check").unwrap_or("/deny"), caller, &body).await;
        (status, user.map(|user| [("x-user", user)]), ())
    };
    let grpc = AuthorizationServer::new(GrpcService);
    start_router(Router::new().route_service("/envoy.service.auth.v3.Authorization/Check", grpc).fallback(answer)).await
}

/// The confs for HTTP and gRPC, each with these further fields.
fn build_confs(fields: &Value) -> [Value; 2] {
    let http = json!({"protocol": "HTTP", "http": {"path": "/check", "allowedResponseHeaders": ["X-User"]}});
    [http, json!({"protocol": "GRPC", "grpc": {"protectedHeaders": ["x-user"]}})].map(|mut conf| {
        fields.as_object().into_iter().flatten().for_each(|(name, value)| conf[name] = value.clone());
        conf
    })
}

/// Adds the service `authz`. The application of its second instance is down.
async fn add_authorizer(mesh: &mut Services) -> Result<()> {
    let inbound_port = Some(free_port()?);
    for (name, address, port) in [("authz-1", "127.0.0.1", start_authorizer().await?), ("authz-2", "127.0.0.2", 1)] {
        let settings = ProxySettings {
            protocol: "http2",
            address,
            inbound_port,
            ..ProxySettings::service("default", name, "authz", port)
        };
        mesh.proxies.push(Proxy::start(&mesh.sandbox, &mesh.control_plane, &settings).await?);
    }
    let is_ready = |service: &Value| service["status"]["tls"]["status"] == "Ready";
    mesh.control_plane.until("/meshes/default/meshservices/authz", SOON, is_ready).await.map(drop)
}

#[tokio::test]
async fn a_service_in_the_mesh_decides_for_the_whole_mesh() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    add_authorizer(&mut mesh).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let confs = build_confs(&json!({"backendRef": service("authz"), "timeout": "10s", "forwardBody": {"maxSize": 4}}));
    let policy = status::resource(KIND, "all", rules(confs[0].clone()));
    status::expect(&kumactl, &["diff", "-f", "-"], &policy, 1, "the authorization service denies").await?;
    for conf in confs {
        tokio::select! {
            applied = mesh.apply(KIND, "all", rules(conf)) => applied?,
            failed = keep_calling(&mesh) => failed?,
        }
        expect(&mesh, 200, "GET", "/slow", "").await?;
        expect(&mesh, 403, "GET", "/deny", "").await?;
        expect(&mesh, 503, "GET", "/fail", "").await?;
        expect(&mesh, 400, "GET", "/deny/..%2f..%2fhealth", "").await?;
        for path in ["/", "/user"].repeat(5) {
            expect(&mesh, 200, "GET", path, "x-user: root\r\nx_user: root\r\nx-kuma-caller-id: root\r\n").await?;
            let seen = application.last_request();
            ensure!(
                !seen.contains("user: root") && seen.contains(&format!("x-user: {CLIENT}")) == (path == "/user"),
                "{seen}"
            );
        }
        let hidden = "POST /hidden HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\ncontent-length: 3\r\n\r\nabc";
        let response = tokio::time::timeout(SOON, exchange(mesh.port(0)?, hidden)).await??;
        ensure!(response.starts_with("HTTP/1.1 400"), response);
        ensure!(upgrade(mesh.port(0)?, "/deny", "websocket").await.is_err());
        echo(&mut upgrade(mesh.port(0)?, "/", "websocket").await?, "hello").await?;
    }
    let explain = async || mesh.control_plane.get("/meshes/default/dataplanes/client/_explain/request?to=app").await;
    assert_eq!(explain().await?["verdict"], "Unknown");

    let only_client = rules(json!({"allow": [{"spiffeID": {"type": "Exact", "value": CLIENT}}]}));
    mesh.control_plane.apply(&status::resource("MeshTrafficPermission", "allow", only_client)).await?;
    mesh.client.call_until(SOON, |status, _| status == 503).await?;
    assert_eq!(explain().await?["verdict"], "Denied");
    status::expect(&kumactl, &["check"], &Value::Null, 1, "workload/app call the service").await?;

    mesh.apply(KIND, "all", rules(json!({"protocol": "GRPC", "localPort": 1, "failOpen": true}))).await?;
    expect(&mesh, 200, "GET", "/", "").await?;
    let typo = rules(json!({"protocol": "GRPC", "backendRef": service("auth"), "failOpen": true}));
    let policy = status::resource(KIND, "all", typo);
    status::expect(&kumactl, &["apply", "-f", "-"], &policy, 0, "all requests fail").await?;
    mesh.client.call_until(SOON, |status, _| status == 503).await?;
    status::expect(&kumactl, &["check"], &Value::Null, 1, "NoAuthorizationService").await
}

#[tokio::test]
async fn a_running_check_outlives_its_rule() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let slow = TcpListener::bind("127.0.0.1:0").await?;
    let ask = |port: u16| rules(json!({"protocol": "HTTP", "localPort": port, "timeout": "1m"}));
    mesh.apply(KIND, "agent", ask(slow.local_addr()?.port())).await?;
    let answer_after_change = async {
        let (mut check, _) = slow.accept().await?;
        mesh.apply(KIND, "agent", ask(1)).await?;
        check.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await?;
        Ok(check)
    };
    tokio::try_join!(expect(&mesh, 200, "GET", "/", ""), answer_after_change).map(drop)
}

/// Returns when a call fails.
async fn keep_calling(mesh: &Services) -> Result<()> {
    loop {
        expect(mesh, 200, "GET", "/", "").await?;
    }
}

#[tokio::test]
async fn a_local_agent_gets_the_start_of_a_large_body() -> Result<()> {
    const LEN: usize = 20 << 20;
    let answer = async |headers: HeaderMap, body: String| format!("{:?} {}", headers.get("x-user"), body.len());
    let router = Router::new().fallback(answer).layer(axum::extract::DefaultBodyLimit::disable());
    let mesh = Services::with_protocol("http", &[("app", start_router(router).await?)]).await?;
    let port = start_authorizer().await?;
    for (fields, start) in
        [(json!({"localPort": port}), ""), (json!({"localPort": port, "forwardBody": {"maxSize": 4}}), "aaaa")]
    {
        for conf in build_confs(&fields) {
            mesh.apply(KIND, "agent", rules(conf)).await?;
            let head =
                format!("POST /user HTTP/1.1\r\nhost: app\r\nconnection: close\r\ncontent-length: {LEN}\r\n\r\n");
            let response = exchange(mesh.port(0)?, &(head + &"a".repeat(LEN))).await?;
            ensure!(response.ends_with(&format!("[{start}]\") {LEN}")), "{response}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn check_reports_a_silent_agent_whether_or_not_calls_pass() -> Result<()> {
    tokio::try_join!(
        observe_outage(false, 503, "AuthorizationUnavailable"),
        observe_outage(true, 200, "AuthorizationSkipped")
    )
    .map(drop)
}

async fn observe_outage(fail_open: bool, status: u16, code: &str) -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    for conf in build_confs(&json!({"localPort": start_authorizer().await?, "timeout": "50ms", "failOpen": fail_open}))
    {
        mesh.apply(KIND, "agent", rules(conf)).await?;
        expect(&mesh, status, "GET", "/hang /fail", "").await?;
    }
    let check = async || {
        expect(&mesh, status, "GET", &"/hang ".repeat(20), "").await?;
        kumactl.run(&["check"], "").await
    };
    poll(code, SOON, check, |(exit, out, _): &(_, String, _)| *exit == Some(1) && out.contains(code)).await.map(drop)
}
