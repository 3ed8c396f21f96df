//! The servers and clients that run in Pods, where this program has the name `workload`.

mod probed;

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use clap::{Args, Parser};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::{TcpListener, UdpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// The header in which Envoy tells who the client is.
const CLIENT_HEADER: &str = "x-forwarded-client-cert";

/// How long a client waits after each request.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug, Parser)]
enum Workload {
    /// Serves HTTP/1 and h2c until SIGTERM
    Serve { ports: Vec<u16> },
    /// Sends requests continuously, and serves their tally on a port
    Call {
        #[command(flatten)]
        requests: Requests,
        port: u16,
    },
    /// Sends requests until its input is closed, and prints their tally for each line of input
    Load(Requests),
    /// Answers probes in many ways, at this address only
    Probed { address: std::net::IpAddr },
    /// Sends one request
    Fetch(Requests),
    /// Returns UDP datagrams to their sender
    UdpEcho { port: u16 },
    /// Sends one datagram to HOST:PORT, and prints the answer
    UdpSend { address: String },
}

#[derive(Debug, Args)]
struct Requests {
    url: String,
    /// POST, which proxies do not retry
    #[arg(long)]
    post: bool,
    /// Reuse connections
    #[arg(long)]
    keep_alive: bool,
}

/// The results of a client's requests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// How many were answered with 200.
    pub(crate) answered: u64,
    /// How many were not.
    pub(crate) failed: u64,
    /// How many were answered since the last failure.
    pub(crate) in_a_row: u64,
    /// The last answer, or why there was none.
    pub(crate) last: String,
    /// The reason of the last failure; empty if there was none.
    pub(crate) last_failure: String,
    /// How often each answer or failure occurred.
    pub(crate) counts: BTreeMap<String, u64>,
}

impl Tally {
    fn record(&mut self, answer: Result<String, String>) {
        match answer {
            Ok(text) => (self.answered, self.in_a_row, self.last) = (self.answered + 1, self.in_a_row + 1, text),
            Err(text) => {
                self.last_failure.clone_from(&text);
                (self.failed, self.in_a_row, self.last) = (self.failed + 1, 0, text);
            }
        }
        *self.counts.entry(self.last.clone()).or_default() += 1;
    }
}

pub(crate) async fn run() -> Result<()> {
    match Workload::parse() {
        Workload::Serve { ports } => {
            let router = Router::new().fallback(respond).with_state(Arc::default());
            futures::future::try_join_all(ports.into_iter().map(|port| listen(port, router.clone()))).await?;
        }
        Workload::Call { requests, port } => {
            let tally = requests.repeat()?;
            listen(port, Router::new().fallback(async move || json!(*tally.borrow()).to_string())).await?;
        }
        Workload::Probed { address } => probed::serve(address).await?,
        Workload::Load(requests) => {
            let tally = requests.repeat()?;
            let mut lines = BufReader::new(tokio::io::stdin()).lines();
            while lines.next_line().await?.is_some() {
                println!("{}", json!(*tally.borrow()));
            }
        }
        Workload::UdpEcho { port } => {
            let socket = UdpSocket::bind(("0.0.0.0", port)).await?;
            let mut data = [0; 64];
            loop {
                let (len, sender) = socket.recv_from(&mut data).await?;
                socket.send_to(&data[..len], sender).await?;
            }
        }
        Workload::UdpSend { address } => {
            let socket = UdpSocket::bind("0.0.0.0:0").await?;
            let mut data = [0; 64];
            socket.send_to(b"hello", address).await?;
            let len = tokio::time::timeout(Duration::from_secs(2), socket.recv(&mut data)).await??;
            println!("{}", String::from_utf8_lossy(&data[..len]));
        }
        Workload::Fetch(requests) => {
            println!("{}", requests.send(&requests.client()?).await.map_err(anyhow::Error::msg)?)
        }
    }
    Ok(())
}

/// Answers with the name of the Pod, unless the path asks for something else.
async fn respond(State(counted): State<Arc<AtomicU64>>, request: Request) -> Response {
    let name = std::env::var("HOSTNAME").unwrap_or_default();
    let query = request.uri().query().unwrap_or_default().to_owned();
    let headers = request.headers().iter().map(|(key, value)| (key.as_str(), value.to_str().unwrap_or_default()));
    let headers: HashMap<_, _> = headers.collect();
    match request.uri().path() {
        "/identity" => {
            let parts = headers.get(CLIENT_HEADER).into_iter().flat_map(|text| text.split(';'));
            let id = parts.filter_map(|part| part.strip_prefix("URI=")).next_back();
            let close = Path::new("/tmp/stopping").exists().then_some([("connection", "close")]);
            (close, format!("{name} saw {}", id.unwrap_or("nobody"))).into_response()
        }
        "/ready" if Path::new("/tmp/unready").exists() => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        "/status" => {
            counted.fetch_add(1, Ordering::Relaxed);
            (query.parse().unwrap_or(StatusCode::BAD_REQUEST), name).into_response()
        }
        "/redirect" => (StatusCode::FOUND, [("location", query)]).into_response(),
        "/header" => headers.get(query.as_str()).copied().unwrap_or_default().to_owned().into_response(),
        "/version" => format!("{:?}", request.version()).into_response(),
        fleet::STREAM_PATH => fleet::stream_name(name).into_response(),
        "/echo" => request.into_body().into_response(),
        "/count" => counted.load(Ordering::Relaxed).to_string().into_response(),
        "/counted" => {
            counted.fetch_add(1, Ordering::Relaxed);
            name.into_response()
        }
        "/sleep" => {
            tokio::time::sleep(Duration::from_secs_f64(query.parse().unwrap_or_default())).await;
            name.into_response()
        }
        _ => name.into_response(),
    }
}

impl Requests {
    fn repeat(self) -> Result<watch::Receiver<Tally>> {
        let client = self.client()?;
        let (sender, receiver) = watch::channel(Tally::default());
        tokio::spawn(async move {
            loop {
                let answer = self.send(&client).await;
                sender.send_modify(|tally| tally.record(answer));
                tokio::time::sleep(PAUSE).await;
            }
        });
        Ok(receiver)
    }

    fn client(&self) -> Result<reqwest::Client> {
        let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(10));
        client.pool_max_idle_per_host(self.keep_alive.into()).build().context("could not create an HTTP client")
    }

    async fn send(&self, client: &reqwest::Client) -> Result<String, String> {
        let method = if self.post { Method::POST } else { Method::GET };
        let answer = client.request(method, &self.url).send().await.map_err(|error| format!("{error:?}"))?;
        let status = answer.status();
        let text = answer.text().await.map_err(|error| format!("{error:?}"))?;
        if status == StatusCode::OK { Ok(text) } else { Err(format!("{status}: {text}")) }
    }
}

async fn listen(port: u16, router: Router) -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await.with_context(|| format!("could not listen on {port}"))?;
    let mut terminate = signal(SignalKind::terminate()).context("could not wait for signals")?;
    let end = async move {
        terminate.recv().await;
    };
    axum::serve(listener, router).with_graceful_shutdown(end).await.context("the server failed")
}
