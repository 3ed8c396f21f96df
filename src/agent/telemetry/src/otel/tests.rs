//! Telemetry on its way from Envoy to a collector.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use machine::grpc::frame;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use prost::Message;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::channel::Channel;
use super::config::{Plan, Signal};
use super::export::{ExportTimes, build_requests};
use super::{OtelEnvironment, Outlets, SharedPlan, grpc, run};
use crate::metrics::{Scraper, parse};
use crate::{LossReporter, MeshReceivers};

const TIMES: ExportTimes = ExportTimes { start: 2, now: 5 };

/// A collector that says what it was sent, and answers with these statuses and then with success.
async fn collector(listener: TcpListener, heard: mpsc::UnboundedSender<(String, Bytes)>, statuses: Vec<u16>) {
    let statuses = Arc::new(std::sync::Mutex::new(statuses.into_iter()));
    while let Ok((stream, _)) = listener.accept().await {
        let heard = heard.clone();
        let statuses = Arc::clone(&statuses);
        let service = service_fn(move |request: Request<Incoming>| {
            let status = statuses.lock().unwrap().next().unwrap_or_default();
            let heard = heard.clone();
            async move {
                let path = request.uri().path().to_owned();
                let body = request.into_body().collect().await.unwrap().to_bytes();
                heard.send((path, body)).unwrap();
                let trailers = HeaderMap::from_iter([(grpc::STATUS, HeaderValue::from(status))]);
                Ok::<_, Infallible>(grpc::answer(frame(b""), trailers))
            }
        });
        tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service));
    }
}

fn scraper() -> Arc<Scraper> {
    Arc::new(Scraper::new(None, "127.0.0.1", false, crate::metrics::SharedConfig::default()).unwrap())
}

fn plan(document: serde_json::Value) -> Plan {
    serde_json::from_value(document).unwrap()
}

fn build_outlets(losses: LossReporter) -> Outlets {
    Outlets { environment: OtelEnvironment::default(), receivers: MeshReceivers::default(), losses }
}

/// Sends logs to a backend once.
async fn send_logs(mut backend: serde_json::Value) -> Result<(), grpc::Failure> {
    backend["logs"] = json!({"enabled": true});
    let channel = Channel::to(&serde_json::from_value(backend).unwrap(), &build_outlets(LossReporter::new(|_, _| ())));
    channel.deliver(Signal::Logs, "lines".into(), Duration::ZERO).await
}

#[tokio::test]
async fn what_envoy_sends_is_repeated_while_the_collector_allows_it_and_a_loss_is_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let (heard, mut told) = mpsc::unbounded_channel();
    tokio::spawn(collector(listener, heard, vec![14, 0, 12]));
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("kuma-otel-main.sock");
    let document = json!({"backends": [{"name": "main", "socketPath": socket, "endpoint": endpoint, "useHTTP": false,
        "traces": {"enabled": true}, "logs": {"enabled": true, "blockedReasons": ["RequiredEnvMissing"]}}]});
    let shared = SharedPlan::default();
    let stop = CancellationToken::new();
    let (reported, losses) = std::sync::mpsc::channel();
    let reporter = LossReporter::new(move |what, why| reported.send(format!("{what}: {why}")).unwrap());
    let running = tokio::spawn(run(Arc::clone(&shared), scraper(), build_outlets(reporter), stop.clone()));
    shared.send_replace(Arc::new(plan(document)));

    let enabled = json!({"enabled": true});
    let all = json!({"traces": enabled, "logs": enabled, "metrics": enabled});
    let endpoint = ["OTEL_EXPORTER_OTLP_ENDPOINT".to_owned(), format!("unix://{}", socket.display())];
    let outlets =
        Outlets { environment: OtelEnvironment::new([endpoint]), ..build_outlets(LossReporter::new(|_, _| ())) };
    let envoy = Channel::to(&serde_json::from_value(all).unwrap(), &outlets);
    let send = async || Ok(envoy.deliver(Signal::Traces, "spans".into(), Duration::ZERO).await);
    test_support::until("the socket answers", send, Result::is_ok).await.unwrap().unwrap();
    for _ in 0..2 {
        assert_eq!(told.recv().await.unwrap(), (Signal::Traces.method().to_owned(), frame(b"spans")));
    }
    assert!(losses.try_recv().is_err());

    for (signal, why) in
        [(Signal::Traces, "gRPC status 12"), (Signal::Logs, "env.mode: Required"), (Signal::Metrics, "no policy sends")]
    {
        assert!(envoy.deliver(signal, "x".into(), Duration::ZERO).await.unwrap_err().message.contains(why), "{why}");
        let loss = losses.try_recv().unwrap();
        assert!(
            loss.starts_with(&format!("{} for the collector main: ", signal.name())) && loss.contains(why),
            "{loss}"
        );
    }
    stop.cancel();
    running.await.unwrap().unwrap();
    assert!(!socket.exists());
}

#[tokio::test]
async fn a_collector_that_speaks_http_gets_the_bare_message() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let (heard, mut told) = mpsc::unbounded_channel();
    let app = axum::Router::new().route(
        "/base/v1/logs",
        axum::routing::post(async move |body: Bytes| {
            heard.send(body).unwrap();
            (axum::http::StatusCode::TOO_MANY_REQUESTS, "slow down")
        }),
    );
    tokio::spawn(async move { axum::serve(listener, app).await });
    let failure = send_logs(json!({"endpoint": endpoint, "useHTTP": true, "path": "/base/"})).await.unwrap_err();
    assert_eq!(failure.message, "collector returned status 429: slow down");
    assert_eq!(told.recv().await.unwrap(), "lines");
}

#[tokio::test]
async fn a_collector_that_answers_at_length_is_cut_off() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let app = axum::Router::new().fallback(async || (axum::http::StatusCode::BAD_GATEWAY, "x".repeat(1 << 20)));
    tokio::spawn(async move { axum::serve(listener, app).await });
    for (uses_http, expected) in [(true, "x".repeat(1024)), (false, "is longer than 65536 bytes".to_owned())] {
        let failure = send_logs(json!({"endpoint": endpoint, "useHTTP": uses_http})).await.unwrap_err();
        assert!(failure.message.ends_with(&expected), "{}", failure.message);
    }
}

#[test]
fn the_control_plane_learns_which_variables_are_set() {
    let variables = ["HEADERS", "LOGS_CLIENT_KEY"].map(|it| [format!("OTEL_EXPORTER_OTLP_{it}"), "secret".to_owned()]);
    let expected = json!({"pipeEnabled": true, "shared": {"signal": "shared", "headersPresent": true},
        "logs": {"signal": "logs", "clientKeyPresent": true, "overrideKinds": ["clientKey"]}});
    assert_eq!(OtelEnvironment::new(variables).build_inventory(), expected);
}

#[test]
fn families_become_messages() {
    let text = "# TYPE h histogram
h_bucket{le=\"10\"} 3
h_bucket{le=\"+Inf\"} 4
h_bucket{le=\"0.5\"} 1
h_sum 20.5
h_count 4
\
        # TYPE c counter
c{b=\"2\",a=\"1\"} 7
u 1
# TYPE s summary
s{quantile=\"0.5\"} 2
s_sum 7
s_count 3
";
    let [request] = &build_requests(parse(text).unwrap(), TIMES)[..] else { panic!("not one request") };
    let metrics = Vec::from_iter(request.resource_metrics[0].scope_metrics[0].metrics.iter().flat_map(|it| &it.data));
    let [Data::Histogram(histogram), Data::Sum(sum), Data::Gauge(_), Data::Summary(summary)] = &metrics[..] else {
        panic!("{metrics:?}")
    };
    let point = &histogram.data_points[0];
    assert_eq!((point.count, point.sum, point.start_time_unix_nano, point.time_unix_nano), (4, Some(20.5), 2, 5));
    assert_eq!((&*point.explicit_bounds, &*point.bucket_counts), (&[0.5, 10.0][..], &[1, 2, 1][..]));
    let keys: Vec<_> = sum.data_points[0].attributes.iter().map(|attribute| attribute.key.as_str()).collect();
    assert_eq!((sum.is_monotonic, sum.data_points[0].start_time_unix_nano, keys), (true, 2, vec!["a", "b"]));
    let point = &summary.data_points[0];
    assert_eq!((point.count, point.sum, point.quantile_values[0].value), (3, 7.0, 2.0));
}

#[tokio::test]
async fn the_connection_of_a_collector_that_does_not_answer_is_closed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let backend = json!({"endpoint": listener.local_addr().unwrap().to_string()});
    let collector = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        tokio::io::AsyncReadExt::read_u8(&mut stream).await.unwrap();
        tokio::time::pause();
        drop(tokio::io::copy(&mut stream, &mut tokio::io::sink()).await);
    };
    let (sent, ()) = tokio::join!(send_logs(backend), collector);
    assert_eq!(sent.unwrap_err().message, "the collector did not answer in time");
}

#[test]
fn many_series_are_sent_in_requests_that_a_collector_takes() {
    let samples: String = (0..10_000)
        .map(|number| {
            format!(
                "up{{path=\"{number:0900}\"}} 1
"
            )
        })
        .collect();
    let text = format!(
        "# HELP up {}
# TYPE up gauge
{samples}",
        "a".repeat(1 << 20)
    );
    let requests = build_requests(parse(&text).unwrap(), TIMES);
    assert!(requests.len() <= 5 && requests.iter().all(|it| it.encoded_len() < 4 << 20), "{}", requests.len());
    let metrics = requests.iter().flat_map(|it| &it.resource_metrics[0].scope_metrics[0].metrics);
    let count = |data: &Data| if let Data::Gauge(gauge) = data { gauge.data_points.len() } else { 0 };
    assert_eq!(metrics.flat_map(|it| &it.data).map(count).sum::<usize>(), 10_000);
}
