//! What runs in the Pods: a server that says who called it, and a client that never stops calling.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::State;
use axum::http::HeaderMap;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

/// The header in which Envoy tells who the client is.
const CLIENT_HEADER: &str = "x-forwarded-client-cert";

/// How long a client waits after each request.
const PAUSE: Duration = Duration::from_millis(20);

/// How the requests of a client went.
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
    /// Why the last one that failed did.
    pub(crate) last_failure: String,
}

/// Answers `NAME saw CLIENT` until it is told to end; requests that it has taken are answered before.
pub(crate) async fn serve(port: u16) -> Result<()> {
    let name = std::env::var("HOSTNAME").unwrap_or_default();
    let answer = async move |headers: HeaderMap| {
        let client = headers.get(CLIENT_HEADER).and_then(|value| value.to_str().ok());
        let id = client.and_then(|text| text.split(';').find_map(|part| part.strip_prefix("URI=")));
        format!("{name} saw {}", id.unwrap_or("nobody"))
    };
    listen(port, Router::new().fallback(answer)).await
}

/// Makes one request and prints its answer.
pub(crate) async fn fetch(url: &str) -> Result<()> {
    let answer = answer(&client()?, url).await.map_err(anyhow::Error::msg)?;
    println!("{answer}");
    Ok(())
}

/// Calls an address, and answers with the [`Tally`] of these calls.
pub(crate) async fn call(url: String, port: u16) -> Result<()> {
    let client = client()?;
    let tally = Arc::new(Mutex::new(Tally::default()));
    let calls = tally.clone();
    tokio::spawn(async move {
        loop {
            let answer = answer(&client, &url).await;
            {
                let mut tally = calls.lock().unwrap_or_else(PoisonError::into_inner);
                tally.in_a_row = if answer.is_ok() { tally.in_a_row + 1 } else { 0 };
                match answer {
                    Ok(text) => (tally.answered, tally.last) = (tally.answered + 1, text),
                    Err(text) => {
                        (tally.failed, tally.last, tally.last_failure) = (tally.failed + 1, text.clone(), text);
                    }
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    });
    let tell = async |State(tally): State<Arc<Mutex<Tally>>>| {
        serde_json::json!(*tally.lock().unwrap_or_else(PoisonError::into_inner)).to_string()
    };
    listen(port, Router::new().fallback(tell).with_state(tally)).await
}

/// Each request gets a connection of its own.
fn client() -> Result<reqwest::Client> {
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(10)).pool_max_idle_per_host(0);
    client.build().context("could not make an HTTP client")
}

async fn answer(client: &reqwest::Client, url: &str) -> Result<String, String> {
    let answer = client.get(url).send().await.map_err(|error| format!("{error:?}"))?;
    let status = answer.status();
    let text = answer.text().await.map_err(|error| format!("{error:?}"))?;
    if status.as_u16() == 200 { Ok(text) } else { Err(format!("{status}: {text}")) }
}

async fn listen(port: u16, router: Router) -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await.with_context(|| format!("could not listen on {port}"))?;
    let mut terminate = signal(SignalKind::terminate()).context("could not wait for signals")?;
    let end = async move {
        terminate.recv().await;
    };
    axum::serve(listener, router).with_graceful_shutdown(end).await.context("the server failed")
}
