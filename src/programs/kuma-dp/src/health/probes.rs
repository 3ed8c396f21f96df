//! The application probe proxy: who checks a workload from outside of the mesh asks here, and the workload
//! is asked from a source that is not redirected.
//!
//! `/<port>/<path>` is asked by HTTP, `/tcp/<port>` by a connection, `/grpc/<port>` by gRPC's health check.
//! Beside Kuma, the host that a probe names is really sent, and redirects are not followed.
//!
//! Everybody who reaches the port can ask, without a certificate of the mesh. So only the Pod's own probes are answered.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use identity::client_tls::{Trust, client_config};
use prost::Message;
use server::http::HttpServer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

use super::probe_connection::{Connection, Dialer};
use crate::machine::is_ipv6;
use crate::version::VERSION;

/// What the names of headers begin with that are for this proxy.
const PREFIX: &str = "x-kuma-probes-";
/// How much of an answer is read, in bytes.
const BODY_LEN_MAX: usize = 10 * 1024;
/// How long a probe may take that does not say.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The status of a service that works, in gRPC's health check.
const SERVING: i32 = 1;

type Answer = (StatusCode, &'static str);
const HEALTHY: Answer = (StatusCode::OK, "HEALTHY\n");
const UNHEALTHY: &str = "UNHEALTHY\n";
const UNKNOWN: Answer = (StatusCode::SERVICE_UNAVAILABLE, "UNKNOWN\n");
const NOT_OF_THE_POD: Answer = (StatusCode::FORBIDDEN, "the Pod has no such probe\n");

/// Where workloads are asked.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    /// Address of the workload.
    pub(crate) address: IpAddr,
    /// The source of what is asked.
    pub(crate) source: IpAddr,
    /// What may be asked.
    pub(crate) probes: Probes,
    dialer: Dialer,
}

/// Which probes are answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Probes {
    /// All, when the injector did not say which ones the Pod has.
    All,
    /// Those with one of these paths and queries, decoded, with the names and values of their headers.
    Of(BTreeMap<Vec<Vec<u8>>, Vec<(String, String)>>),
}

impl Probes {
    /// Reads `KUMA_APPLICATION_PROBES`: `*`, or on each line a path with its query, and its headers after tabs.
    pub(crate) fn read(text: &str) -> Self {
        if text == "*" {
            return Self::All;
        }
        let mut probes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for line in text.lines() {
            let (path, headers) = line.split_once('\t').unwrap_or((line, ""));
            let headers = headers.split('\t').filter_map(|header| header.split_once(':'));
            let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()));
            probes.entry(decoded(path)).or_default().extend(headers);
        }
        Self::Of(probes)
    }

    /// The request with only the headers that the kubelet would send; `None` when the Pod has no such probe.
    fn admit(&self, mut asked: Parts) -> Option<Parts> {
        let Self::Of(probes) = self else { return Some(asked) };
        let own = probes.get(&decoded(asked.uri.path_and_query()?.as_str()))?;
        let is_sent = |(name, value): &(&HeaderName, &HeaderValue)| {
            let version = value.as_bytes().strip_prefix(b"kube-probe/").filter(|_| *name == header::USER_AGENT);
            version.is_some_and(|version| version.iter().all(|byte| b"0123456789.+".contains(byte)))
                || *name == header::ACCEPT && *value == "*/*"
                || own.iter().any(|own| own.0 == name.as_str() && own.1.as_bytes() == value.as_bytes())
        };
        asked.headers =
            asked.headers.iter().filter(is_sent).map(|(name, value)| (name.clone(), value.clone())).collect();
        Some(asked)
    }
}

/// The delimiters of a path and its query, and then the parts between them. The kubelet encodes only these parts: an
/// encoded delimiter would ask the workload for something else.
fn decoded(path: &str) -> Vec<Vec<u8>> {
    const DELIMITERS: [char; 6] = ['/', '?', '&', '=', ';', '+'];
    let parts = path.split(DELIMITERS).map(|part| percent_encoding::percent_decode_str(part).collect());
    std::iter::once(path.matches(DELIMITERS).flat_map(str::bytes).collect()).chain(parts).collect()
}

impl Target {
    /// The workload of a dataplane, asked from the source that is not redirected.
    ///
    /// # Errors
    /// When the address is none.
    pub(crate) fn of(dataplane_address: &str, probes: Probes) -> Result<Self> {
        let address = dataplane_address.parse().context("the address of the dataplane")?;
        let source = if is_ipv6(dataplane_address) {
            Ipv6Addr::new(0, 0, 0, 0, 0, 0, 0, 6).into()
        } else {
            Ipv4Addr::new(127, 0, 0, 6).into()
        };
        Ok(Self { address, source, probes, dialer: Dialer::default() })
    }

    async fn connect(&self, port: u16) -> std::io::Result<Connection> {
        self.dialer.connect(self.source, SocketAddr::new(self.address, port)).await
    }
}

/// Serves probes until `stop`.
pub(crate) async fn serve(server: HttpServer, target: Target, stop: CancellationToken) {
    server.run(Router::new().fallback(answer).with_state(Arc::new(target)), stop).await;
}

async fn answer(State(target): State<Arc<Target>>, request: Request) -> Answer {
    let Some(asked) = target.probes.admit(request.into_parts().0) else { return NOT_OF_THE_POD };
    let seconds = probe_header(&asked.headers, "timeout").and_then(|text| text.parse().ok());
    let timeout = seconds.map_or(TIMEOUT, Duration::from_secs);
    let probe = async {
        let path = asked.uri.path().trim_start_matches('/').to_owned();
        let (first, rest) = path.split_once('/').unwrap_or((&path, ""));
        match (first, first.parse(), rest.parse()) {
            ("tcp", _, Ok(port)) => Some(verdict(target.connect(port).await.is_ok())),
            ("grpc", _, Ok(port)) => Some(verdict(serves(&target, port, &asked.headers).await.unwrap_or(false))),
            (_, Ok(port), _) => Some(get(&target, port, rest, &asked).await),
            _ => None,
        }
    };
    match tokio::time::timeout(timeout, probe).await {
        Ok(Some(answer)) => answer,
        Ok(None) => UNKNOWN,
        Err(_) => verdict(false),
    }
}

fn verdict(is_healthy: bool) -> Answer {
    if is_healthy { HEALTHY } else { (StatusCode::SERVICE_UNAVAILABLE, UNHEALTHY) }
}

/// The value of a header that is for this proxy.
fn probe_header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(format!("{PREFIX}{name}"))?.to_str().ok()
}

async fn get(target: &Target, port: u16, path: &str, probe: &Parts) -> Answer {
    match status(target, port, path, probe).await {
        Ok(status) if (200..400).contains(&status.as_u16()) => HEALTHY,
        Ok(status) => (status, UNHEALTHY),
        Err(error) => {
            tracing::debug!(port, error = format!("{error:#}"), "the workload does not answer");
            verdict(false)
        }
    }
}

/// Asks the workload by HTTP.
async fn status(target: &Target, port: u16, path: &str, probe: &Parts) -> Result<StatusCode> {
    let query = probe.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut asked = http::Request::get(format!("/{path}{query}")).body(Full::<Bytes>::default())?;
    let own = |name: &&HeaderName| !name.as_str().starts_with(PREFIX) && **name != header::HOST;
    for name in probe.headers.keys().filter(own) {
        for value in probe.headers.get_all(name) {
            asked.headers_mut().append(name.clone(), value.clone());
        }
    }
    let default_agent = HeaderValue::from_str(&format!("kuma-probe/{VERSION}"))?;
    asked.headers_mut().entry(header::USER_AGENT).or_insert(default_agent);
    asked.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    let host = SocketAddr::new(target.address, port).to_string();
    let host = probe_header(&probe.headers, "host").unwrap_or(&host);
    asked.headers_mut().insert(header::HOST, HeaderValue::from_str(host)?);
    let stream = target.connect(port).await?;
    if probe_header(&probe.headers, "scheme") != Some("HTTPS") {
        return send(stream, asked).await;
    }
    // Whoever probes wants to know whether the workload answers, not who it is.
    let connector = TlsConnector::from(Arc::new(client_config(&Trust::InsecureSkipVerify, None)?));
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_matches(['[', ']']).to_owned();
    send(connector.connect(name.try_into()?, stream).await?, asked).await
}

async fn send<S>(stream: S, request: http::Request<Full<Bytes>>) -> Result<StatusCode>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let answer = sender.send_request(request).await?;
    let status = answer.status();
    // A longer answer is as good: what counts is the status.
    drop(server::http::read_body(answer.into_body(), BODY_LEN_MAX).await);
    Ok(status)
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

/// Asks the workload by gRPC's health check.
async fn serves(target: &Target, port: u16, headers: &HeaderMap) -> Result<bool> {
    let stream = target.connect(port).await?;
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let service = probe_header(headers, "grpc-service").unwrap_or_default().to_owned();
    let message = crate::otel::frame(&HealthCheckRequest { service }.encode_to_vec());
    let authority = SocketAddr::new(target.address, port);
    let mut request =
        http::Request::post(format!("http://{authority}/grpc.health.v1.Health/Check")).body(Full::new(message))?;
    let agent = HeaderValue::from_str(&format!("kube-probe/{VERSION}"))?;
    for (name, value) in [
        (header::CONTENT_TYPE, HeaderValue::from_static("application/grpc")),
        (header::TE, HeaderValue::from_static("trailers")),
        (header::USER_AGENT, agent),
    ] {
        request.headers_mut().insert(name, value);
    }
    let answer = sender.send_request(request).await?;
    let body = server::http::read_body(answer.into_body(), BODY_LEN_MAX).await?;
    let message = crate::otel::unframe(&body)?;
    Ok(HealthCheckResponse::decode(message)?.status == SERVING)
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
            .route("/bad", get(async || StatusCode::IM_A_TEAPOT));
        tokio::spawn(async move { axum::serve(workload, app).await });
        let server = crate::health::server::bind("probes", ([127, 0, 0, 1], 0).into()).await.unwrap();
        let base = format!("http://{}", server.address().unwrap());
        let target = Target::of("127.0.0.1", Probes::read(&probes(port))).unwrap();
        tokio::spawn(serve(server, target, CancellationToken::new()));
        (base, port)
    }

    async fn ask(url: String) -> (u16, String) {
        let http = crate::http::client_builder().no_proxy().build().unwrap();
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
        assert_eq!(Probes::read(""), Probes::Of(BTreeMap::new()), "a Pod without probes");
    }

    #[test]
    fn a_probe_has_no_headers_of_anonymous_clients() {
        let request = http::Request::get("/80/").header("user-agent", "kube-probe/1.33+").header("x-mine", "1");
        let request = request.header("x-mine", "2").header("x-forwarded-client-cert", "URI=spiffe://a/admin");
        let admitted = Probes::read("/80/\tX-Mine: 1").admit(request.body(()).unwrap().into_parts().0).unwrap();
        assert_eq!(admitted.headers.values().collect::<Vec<_>>(), ["kube-probe/1.33+", "1"]);
    }
}
