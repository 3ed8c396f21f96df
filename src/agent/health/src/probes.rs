//! The application probe proxy: who checks a workload from outside of the mesh asks here, and the workload
//! is asked from a source that is not redirected.
//!
//! `/<port>/<path>` is asked by HTTP, `/tcp/<port>` by a connection, `/grpc/<port>` by gRPC's health check.
//! Each answer leads the kubelet to the result that the workload's own answer would have had.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use http_body_util::Full;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use logging::RepeatFilter;
use machine::grpc::{frame, unframe};
use model::version::VERSION;
use prost::Message;
use server::http::{HttpServer, ReadBodyError, read_body};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::allowed_probes::{HOOK_HEADER, Probes};
use crate::http_probe::HttpProbe;
use crate::probe_connection::{Connection, Dialer};

/// The prefix of the headers that are for this proxy.
const PREFIX: &str = "x-kuma-probes-";
/// How much of an answer is read, in bytes.
const BODY_LEN_MAX: usize = 10 * 1024;
/// How long a probe may take that does not say.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The status of a service that works, in gRPC's health check.
const SERVING: i32 = 1;
/// The pause after which the kubelet's gRPC client connects again.
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

const HEALTHY: &str = "HEALTHY\n";
const UNHEALTHY: &str = "UNHEALTHY\n";

struct ProbeProxy {
    dialer: Dialer,
    probes: Probes,
    logged: std::sync::Mutex<RepeatFilter>,
}

/// Serves probes for the workload at `address` until the result is dropped. `None` without a port or an address.
/// `allowed` is the value of `KUMA_APPLICATION_PROBES`.
///
/// # Errors
/// When the address is invalid, or the port is taken.
pub fn start(port: u16, allowed: &str, address: Option<&str>) -> Result<Option<AbortOnDropHandle<Result<()>>>> {
    let Some(address) = address.filter(|_| port != 0) else { return Ok(None) };
    let dialer = Dialer::new(address.parse().context("the address of the Dataplane is not an IP address")?);
    // This also binds IPv6.
    let server = crate::server::bind("probes", (Ipv4Addr::UNSPECIFIED, port).into()).with_context(|| {
        format!("could not listen on port {port} for probes (KUMA_APPLICATION_PROBE_PROXY_PORT); is it taken?")
    })?;
    Ok(Some(AbortOnDropHandle::new(tokio::spawn(background::named(
        "application-probes",
        serve(server, dialer, Probes::read(allowed)),
    )))))
}

async fn serve(server: HttpServer, dialer: Dialer, probes: Probes) -> Result<()> {
    let proxy = Arc::new(ProbeProxy { dialer, probes, logged: std::sync::Mutex::default() });
    crate::server::serve(server, Router::new().fallback(answer).with_state(proxy), CancellationToken::new()).await
}

async fn answer(State(proxy): State<Arc<ProbeProxy>>, request: Request) -> Response {
    let Some(asked) = proxy.probes.admit(request.into_parts().0) else {
        return (StatusCode::FORBIDDEN, "the Pod has no such probe\n").into_response();
    };
    let seconds = probe_header(&asked.headers, "timeout").and_then(|text| text.parse().ok());
    let limit = seconds.map_or(TIMEOUT, Duration::from_secs);
    let dialer = &proxy.dialer;
    let probe = async {
        let path = asked.uri.path().trim_start_matches('/');
        let (first, rest) = path.split_once('/').unwrap_or((path, ""));
        match (first, first.parse(), rest.parse()) {
            ("tcp", _, Ok(port)) => drop(dialer.connect(port).await?),
            ("grpc", _, Ok(port)) => check_grpc_as_kubelet(dialer, port, &asked.headers).await?,
            (_, Ok(port), _) => return get(dialer, http_probe(port, rest, &asked), &asked, limit).await,
            _ => return Ok((StatusCode::SERVICE_UNAVAILABLE, "UNKNOWN\n").into_response()),
        }
        Ok(HEALTHY.into_response())
    };
    let error = match timeout(limit, probe).await {
        Ok(Ok(response)) => return response,
        Ok(Err(error)) => format!("{error:#}"),
        Err(_) => format!("no answer within {limit:?}"),
    };
    // The kubelet's event has only the status. One key, so that anonymous clients cannot fill the log.
    if proxy.logged.lock().is_ok_and(|mut logged| logged.allows("failed")) {
        tracing::info!(probe = asked.uri.path(), error, "a probe or hook of the application has failed");
    }
    if asked.headers.contains_key(HOOK_HEADER) {
        // No status fails a hook. A Location that is not a URL does, and the kubelet logs it.
        let location = format!(": {}", error.escape_default());
        return (StatusCode::FOUND, [(header::LOCATION, location)]).into_response();
    }
    (StatusCode::SERVICE_UNAVAILABLE, UNHEALTHY).into_response()
}

/// The value of a header that is for this proxy.
fn probe_header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(format!("{PREFIX}{name}"))?.to_str().ok()
}

/// The request that the kubelet would have sent to the workload.
fn http_probe(port: u16, path: &str, asked: &Parts) -> HttpProbe {
    let query = asked.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let own = asked.headers.iter().filter(|(name, _)| !name.as_str().starts_with(PREFIX) && **name != header::HOST);
    let mut headers: HeaderMap = own.map(|(name, value)| (name.clone(), value.clone())).collect();
    if let Some(host) = asked.headers.get(format!("{PREFIX}host")).filter(|host| !host.is_empty()) {
        headers.insert(header::HOST, host.clone());
    }
    let is_https = probe_header(&asked.headers, "scheme") == Some("HTTPS");
    HttpProbe { is_https, port, path: format!("/{path}{query}"), headers }
}

/// Passes on the status of the workload, and whether its body arrives, but no content.
async fn get(dialer: &Dialer, probe: HttpProbe, asked: &Parts, limit: Duration) -> Result<Response> {
    let is_hook = asked.headers.contains_key(HOOK_HEADER);
    let response = if is_hook { probe.follow_as_hook(dialer).await? } else { probe.follow(dialer).await? };
    let (status, text) = match response.status().as_u16() {
        ..200 => (StatusCode::SERVICE_UNAVAILABLE, UNHEALTHY),
        200..300 => (StatusCode::OK, HEALTHY),
        // A success, with a ProbeWarning event.
        300..400 => (StatusCode::MULTIPLE_CHOICES, HEALTHY),
        400.. => (response.status(), UNHEALTHY),
    };
    // If a body breaks off or stalls, the kubelet counts neither a success nor a failure.
    let body = async move {
        // Lets the server send the status first.
        tokio::task::yield_now().await;
        match timeout(limit, read_body(response.into_body(), BODY_LEN_MAX - 1)).await? {
            Ok(_) | Err(ReadBodyError::TooLong(_)) => anyhow::Ok(text),
            Err(error) => Err(error.into()),
        }
    };
    Ok((status, Body::from_stream(futures::stream::once(body))).into_response())
}

#[derive(Clone, PartialEq, prost::Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

/// The kubelet's client connects again until its timeout.
async fn check_grpc_as_kubelet(dialer: &Dialer, port: u16, headers: &HeaderMap) -> Result<()> {
    let stream = loop {
        match dialer.connect(port).await {
            Ok(stream) => break stream,
            Err(_) => sleep(RECONNECT_PAUSE).await,
        }
    };
    let service = probe_header(headers, "grpc-service").unwrap_or_default();
    check_grpc(stream, SocketAddr::new(dialer.address, port), service, headers).await
}

/// Asks the workload by gRPC's health check. Of the `headers`, only the user agent is sent.
pub(crate) async fn check_grpc(
    stream: Connection,
    authority: SocketAddr,
    service: &str,
    headers: &HeaderMap,
) -> Result<()> {
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let message = frame(&HealthCheckRequest { service: service.to_owned() }.encode_to_vec());
    let mut request =
        http::Request::post(format!("http://{authority}/grpc.health.v1.Health/Check")).body(Full::new(message))?;
    let agent = HeaderValue::from_str(&format!("kube-probe/{VERSION}"))?;
    for (name, value) in [
        (header::CONTENT_TYPE, HeaderValue::from_static("application/grpc")),
        (header::TE, HeaderValue::from_static("trailers")),
        (header::USER_AGENT, headers.get(header::USER_AGENT).cloned().unwrap_or(agent)),
    ] {
        request.headers_mut().insert(name, value);
    }
    let answer = sender.send_request(request).await?;
    let body = read_body(answer.into_body(), BODY_LEN_MAX).await?;
    let message = unframe(&body)?;
    ensure!(HealthCheckResponse::decode(message)?.status == SERVING, "the status is not SERVING");
    Ok(())
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;

    /// A proxy in front of a workload that answers some paths; both on loopback.
    async fn proxy(probes: impl FnOnce(u16) -> String) -> (String, u16) {
        let workload = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = workload.local_addr().unwrap().port();
        let app = Router::new()
            .route(
                "/ok",
                get(async |headers: HeaderMap| {
                    let seen = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
                    assert_eq!(seen("host").as_deref(), Some("app.example"));
                    assert_eq!((seen("x-mine").as_deref(), seen("x-kuma-probes-host")), (Some("1"), None));
                    StatusCode::NO_CONTENT
                }),
            )
            .route("/to", get(async |uri: http::Uri| axum::response::Redirect::to(uri.query().unwrap_or("/to"))))
            .route("/bad", get(async || StatusCode::IM_A_TEAPOT));
        tokio::spawn(async move { axum::serve(workload, app).await });
        let server = crate::server::bind("probes", ([127, 0, 0, 1], 0).into()).unwrap();
        let base = format!("http://{}", server.address().unwrap());
        tokio::spawn(serve(server, Dialer::new(Ipv4Addr::LOCALHOST.into()), Probes::read(&probes(port))));
        (base, port)
    }

    async fn ask(url: String) -> (u16, String) {
        let http = machine::http::client_builder().build().unwrap();
        let request = http.get(url).header("x-kuma-probes-host", "app.example").header("x-mine", "1");
        let answer = request.header("x-kuma-probes-timeout", "20").send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    }

    #[tokio::test]
    async fn workloads_are_asked_as_the_path_says() {
        let (base, port) = proxy(|_| "*".to_owned()).await;
        let closed = sandbox::free_port().unwrap();
        for (path, status, body) in [
            (format!("/{port}/ok?x=1"), 200, "HEALTHY\n"),
            (format!("/{port}/bad"), 418, UNHEALTHY),
            (format!("/{port}/to?/ok"), 200, HEALTHY),
            (format!("/{port}/to?bad"), 418, UNHEALTHY),
            (format!("/{port}/to?http://127.0.0.1:{closed}/"), 503, UNHEALTHY),
            (format!("/{port}/to?http://localhost:{port}/bad"), 300, HEALTHY),
            (format!("/{port}/to"), 503, UNHEALTHY),
            (format!("/{closed}/ok"), 503, UNHEALTHY),
            (format!("/tcp/{port}"), 200, "HEALTHY\n"),
            (format!("/tcp/{closed}"), 503, UNHEALTHY),
            (format!("/grpc/{port}"), 503, UNHEALTHY),
            ("/nothing".to_owned(), 503, "UNKNOWN\n"),
            ("/99999999/ok".to_owned(), 503, "UNKNOWN\n"),
        ] {
            assert_eq!(ask(format!("{base}{path}")).await, (status, body.to_owned()), "{path}");
        }
    }

    #[tokio::test]
    async fn only_probes_of_the_pod_are_answered() {
        let headers = "X-Kuma-Probes-Host: app.example\tX-Mine: 1\tX-Kuma-Probes-Timeout: 20";
        let (base, port) = proxy(|port| format!("/{port}/ok?x=1\t{headers}\n/{port}/a b\t{headers}")).await;
        for (path, status) in [
            (format!("/{port}/ok?x=1"), 200),
            (format!("/{port}/ok?x=2"), 403),
            (format!("/{port}/ok%3Fx=1"), 403),
            (format!("/{port}/ok?x%3D1"), 403),
            (format!("/{port}%2Fok?x=1"), 403),
            (format!("/{port}/a%20b"), 404),
            (format!("/{port}/bad"), 403),
            (format!("/{port}/ok/../bad"), 403),
            (format!("/tcp/{port}"), 403),
            (format!("/grpc/{port}"), 403),
        ] {
            assert_eq!(ask(format!("{base}{path}")).await.0, status, "{path}");
        }
        assert_eq!(Probes::read(""), Probes::Of([].into()), "a Pod without probes");
    }
}
