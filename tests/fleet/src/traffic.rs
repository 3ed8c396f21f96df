//! The application on a machine: a server that answers with the machine's name, and clients that count failures.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use futures::{StreamExt, stream};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, MissedTickBehavior};

use crate::machine::FleetMachine;
use crate::wait::{seconds, until, within};

const CALL_INTERVAL: Duration = Duration::from_millis(200);
/// The deadline of a client. It allows for the connect timeouts of several silent endpoints.
const CALL_TIMEOUT: Duration = seconds(20);
const PROBE_TIMEOUT: Duration = seconds(3);
const INSTANCE_HEADER: &str = "x-instance";
const GRPC: &str = "application/grpc";
/// Servers answer this path with [`stream_name`].
pub const STREAM_PATH: &str = "/stream";
const STREAM_PARTS: usize = 10;
const STREAM_INTERVAL: Duration = Duration::from_millis(300);

/// What a client sends. Each call has its own connection, so a call to a `tcp` port tests a new TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// An HTTP/1.1 request that may be retried.
    Get,
    /// An HTTP/1.1 request that is not idempotent.
    Post,
    /// A gRPC call with an empty message.
    Grpc,
    /// A POST whose response is streamed for three seconds.
    Stream,
}

/// Five calls a second, however long each takes, until it is dropped.
#[derive(Debug)]
pub struct CallTraffic {
    calls: watch::Receiver<Vec<Call>>,
    task: AbortHandle,
}

/// The results of the calls that started in a period.
#[derive(Clone, Debug, Default)]
pub struct CallResults {
    /// Successful calls, by the machine that answered.
    pub answered: BTreeMap<String, usize>,
    /// Failed calls, by error.
    pub failed: BTreeMap<String, usize>,
    /// When the last failed call started, from the start of the period.
    pub last_failure: Option<Duration>,
    /// The duration of the slowest successful call.
    pub slowest: Duration,
}

#[derive(Debug)]
struct Call {
    started: Instant,
    finished: Option<(Duration, Result<String, String>)>,
}

impl FleetMachine {
    /// Serves HTTP/1.1, HTTP/2 and gRPC at `ip:port`. The server survives a power failure; the handle closes its port.
    pub fn serve(&self, address: &'static str) -> AbortHandle {
        let name = self.name().to_owned();
        let respond = async move |request: Request| {
            let is_grpc = request.headers().get(CONTENT_TYPE).is_some_and(|value| value == GRPC);
            let is_stream = request.uri().path() == STREAM_PATH;
            axum::body::to_bytes(request.into_body(), usize::MAX).await.ok();
            if is_stream {
                stream_name(name).into_response()
            } else if is_grpc {
                [("content-type", GRPC), ("grpc-status", "0"), (INSTANCE_HEADER, &name)].into_response()
            } else {
                ([(INSTANCE_HEADER, name.clone())], name).into_response()
            }
        };
        self.serve_routes(address, axum::Router::new().fallback(respond))
    }

    /// Like [`Self::serve`], for another application.
    pub fn serve_routes(&self, address: &'static str, routes: axum::Router) -> AbortHandle {
        let listener = self.namespace.enter(TcpListener::bind(address)).expect("the port is free");
        let server = axum::serve(listener, routes);
        self.namespace.spawn(async move { server.await.expect("the server runs") })
    }

    /// Sends one GET to an outbound. Returns the name of the machine that answered, or the error.
    pub fn call(&self, port: u16) -> Result<String, String> {
        self.namespace.enter(call(CallKind::Get, port, PROBE_TIMEOUT))
    }

    /// Waits until a call to the outbound succeeds, and then starts calling it.
    #[track_caller]
    pub fn traffic(&self, kind: CallKind, port: u16) -> CallTraffic {
        let first = if kind == CallKind::Stream { CallKind::Post } else { kind };
        until("the first call succeeds", || self.namespace.enter(call(first, port, PROBE_TIMEOUT)).is_ok());
        let (sender, calls) = watch::channel(Vec::new());
        let task = self.namespace.spawn(async move {
            let mut ticks = tokio::time::interval(CALL_INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            for index in 0_usize.. {
                ticks.tick().await;
                let sender = sender.clone();
                let started = Instant::now();
                sender.send_modify(|calls| calls.push(Call { started, finished: None }));
                tokio::spawn(async move {
                    let result = call(kind, port, CALL_TIMEOUT).await;
                    sender.send_modify(|calls| calls[index].finished = Some((started.elapsed(), result)));
                });
            }
        });
        CallTraffic { calls, task }
    }
}

impl CallTraffic {
    /// Waits until all calls that start in the period are over, and counts them.
    pub fn tally(&self, from: Instant, length: Duration) -> CallResults {
        let period = from..from + length;
        let timeout = period.end.saturating_duration_since(Instant::now()) + 2 * CALL_TIMEOUT;
        within(timeout, "the calls are over", || {
            let calls = self.calls.borrow();
            calls.last().is_some_and(|call| call.started >= period.end)
                && calls.iter().all(|call| call.finished.is_some() || !period.contains(&call.started))
        });
        let mut tally = CallResults::default();
        for call in self.calls.borrow().iter().filter(|call| period.contains(&call.started)) {
            match call.finished.clone().expect("the calls of the period are over") {
                (duration, Ok(instance)) => {
                    *tally.answered.entry(instance).or_default() += 1;
                    tally.slowest = tally.slowest.max(duration);
                }
                (_, Err(error)) => {
                    *tally.failed.entry(error).or_default() += 1;
                    tally.last_failure = Some(call.started - from);
                }
            }
        }
        tally
    }

    /// Like [`Self::tally`], but panics if a call failed or none was made.
    #[track_caller]
    pub fn assert_lossless(&self, what: &str, from: Instant, length: Duration) -> CallResults {
        let tally = self.tally(from, length);
        println!("{what}: {tally:?}");
        assert!(tally.failed.is_empty() && !tally.answered.is_empty(), "{what}: {tally:?}");
        tally
    }
}

impl Drop for CallTraffic {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A body that takes three seconds, and ends with the name of a server.
pub fn stream_name(name: String) -> Body {
    let parts = stream::repeat(String::from(" ")).take(STREAM_PARTS - 1).chain(stream::iter([name]));
    Body::from_stream(parts.then(async |part| {
        tokio::time::sleep(STREAM_INTERVAL).await;
        Ok::<_, std::convert::Infallible>(part)
    }))
}

/// A client without TLS roots, which take long to load.
pub(crate) fn http_client(timeout: Duration) -> reqwest::ClientBuilder {
    sandbox::http_client().timeout(timeout)
}

async fn call(kind: CallKind, port: u16, timeout: Duration) -> Result<String, String> {
    let client = http_client(timeout);
    let client = if kind == CallKind::Grpc { client.http2_prior_knowledge() } else { client };
    let client = client.build().expect("an HTTP client can be created");
    let url = format!("http://127.0.0.1:{port}/orders.Orders/List");
    let request = match kind {
        CallKind::Get => client.get(url),
        CallKind::Post => client.post(url).body("order"),
        CallKind::Stream => client.post(format!("http://127.0.0.1:{port}{STREAM_PATH}")).body("order"),
        CallKind::Grpc => client.post(url).header(CONTENT_TYPE, GRPC).header("te", "trailers").body(vec![0; 5]),
    };
    let response = request.send().await.map_err(|error| if error.is_timeout() { "timeout" } else { "no response" })?;
    let header = |name| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
    match (header(INSTANCE_HEADER), header("grpc-message")) {
        (Some(instance), _) => Ok(instance),
        (None, Some(message)) => Err(message),
        // Streams and the servers in Pods have the name in the body.
        (None, None) if kind != CallKind::Grpc && response.status().is_success() => {
            response.text().await.map(|body| body.trim().to_owned()).map_err(|_| "incomplete body".to_owned())
        }
        (None, None) => Err(format!("{} {}", response.status().as_u16(), response.text().await.unwrap_or_default())),
    }
}
