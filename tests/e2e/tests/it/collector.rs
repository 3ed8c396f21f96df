//! Receives access logs over TCP, and spans in the JSON format of Zipkin.

use std::net::Ipv4Addr;

use anyhow::Result;
use axum::Router;
use axum::http::StatusCode;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A running collector; it ends when it is dropped.
pub(crate) struct Collector {
    pub(crate) log_address: String,
    pub(crate) zipkin_url: String,
    lines: watch::Receiver<Vec<String>>,
    span_batches: watch::Receiver<Vec<String>>,
    _servers: JoinSet<std::io::Result<()>>,
}

impl Collector {
    /// Starts a collector on free ports of loopback.
    pub(crate) async fn start() -> Result<Self> {
        let mut servers = JoinSet::new();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let log_address = listener.local_addr()?.to_string();
        let (received, lines) = watch::channel(Vec::new());
        servers.spawn(receive_logs(listener, received));

        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let zipkin_url = format!("http://{}/api/v2/spans", listener.local_addr()?);
        let (received, span_batches) = watch::channel(Vec::new());
        let zipkin = Router::new().fallback(move |batch: String| {
            received.send_modify(|batches| batches.push(batch));
            std::future::ready(StatusCode::ACCEPTED)
        });
        servers.spawn(axum::serve(listener, zipkin).into_future());
        Ok(Self { log_address, zipkin_url, lines, span_batches, _servers: servers })
    }

    /// All log lines so far.
    pub(crate) fn logs(&self) -> String {
        self.lines.borrow().join("\n")
    }

    /// All spans so far.
    pub(crate) fn spans(&self) -> Result<Vec<Value>> {
        let mut spans = Vec::new();
        for batch in self.span_batches.borrow().iter() {
            spans.extend(serde_json::from_str::<Vec<Value>>(batch)?);
        }
        Ok(spans)
    }
}

async fn receive_logs(listener: TcpListener, received: watch::Sender<Vec<String>>) -> std::io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let mut lines = BufReader::new(listener.accept().await?.0).lines();
        let received = received.clone();
        connections.spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                received.send_modify(|all| all.push(line));
            }
        });
    }
}
