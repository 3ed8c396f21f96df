//! Dynamic configuration: the control plane hands data to kuma-dp as direct responses of an Envoy
//! listener on a Unix socket, and kuma-dp asks for it when Envoy has got listeners.
//!
//! Asking is Kuma's protocol; it crosses a Unix socket on this machine and, thanks to ETags, moves no
//! bytes when nothing changed. Envoy does not say when a listener takes effect, so the question is repeated with growing pauses.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use background::scale_pause;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// How long one answer may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after the first round that follows a change. Each further one is three times the time since the change.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The longest pause after a failure, and if changes are not announced.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Receives one document of the dynamic configuration. `body` is `None` when the configuration was removed.
pub trait DocumentHandler: Send + Sync {
    /// The path on the listener.
    fn path(&self) -> &'static str;

    /// Takes a new configuration.
    ///
    /// # Errors
    /// When it is unusable; it is then offered again.
    fn changed(&self, body: Option<&[u8]>) -> Result<()>;
}

/// A handler and what it has processed last.
struct Subscription {
    handler: Box<dyn DocumentHandler>,
    /// The ETag of the last configuration that was processed.
    etag: Option<String>,
    configured: bool,
}

/// Polls the listener for all handlers.
pub struct DocumentFetcher {
    http: reqwest::Client,
    /// Changes when Envoy has answered listeners. It is closed if nothing sees these answers.
    listeners: watch::Receiver<()>,
    subscriptions: Vec<Subscription>,
}

impl DocumentFetcher {
    /// A fetcher on the socket of Envoy's listener.
    ///
    /// # Errors
    /// When no HTTP client can be made.
    pub fn new(socket: &str, listeners: watch::Receiver<()>, handlers: Vec<Box<dyn DocumentHandler>>) -> Result<Self> {
        let http = machine::http::local_client_builder()
            .timeout(REQUEST_TIMEOUT)
            .unix_socket(socket)
            .build()
            .context("could not make an HTTP client for dynamic configuration")?;
        let subscription = |handler| Subscription { handler, etag: None, configured: false };
        Ok(Self { http, listeners, subscriptions: handlers.into_iter().map(subscription).collect() })
    }

    /// Asks until `stop`.
    pub async fn run(mut self, stop: CancellationToken) -> Result<()> {
        let follow = async {
            let mut changed_at = Instant::now();
            loop {
                let is_announced = self.listeners.has_changed().is_ok();
                let pause = match self.read_all().await {
                    Round::NoListener => scale_pause(changed_at, POLL_INTERVAL),
                    Round::Complete if is_announced => (3 * changed_at.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX),
                    Round::Complete | Round::Failed => POLL_INTERVAL,
                };
                tokio::select! {
                    Ok(()) = self.listeners.changed() => changed_at = Instant::now(),
                    () = sleep(pause) => {}
                }
            }
        };
        stop.run_until_cancelled(follow).await.unwrap_or(Ok(()))
    }

    async fn read_all(&mut self) -> Round {
        let mut round = Round::Complete;
        for subscription in &mut self.subscriptions {
            let Err(error) = subscription.poll(&self.http).await else { continue };
            if error.downcast_ref().is_some_and(reqwest::Error::is_connect) {
                return Round::NoListener;
            }
            (subscription.etag, round) = (None, Round::Failed);
            let path = subscription.handler.path();
            tracing::warn!(path, error = format!("{error:#}"), "could not read the dynamic configuration");
        }
        round
    }
}

/// The result of asking for all documents.
enum Round {
    Complete,
    Failed,
    /// Envoy is not up yet, or has no such listener (any more).
    NoListener,
}

impl Subscription {
    async fn poll(&mut self, http: &reqwest::Client) -> Result<()> {
        let mut request = http.get(format!("http://localhost{}", self.handler.path()));
        if let Some(etag) = &self.etag {
            request = request.header("If-None-Match", etag);
        }
        let response = request.send().await?;
        match response.status().as_u16() {
            304 => Ok(()),
            404 => {
                self.etag = None;
                if std::mem::take(&mut self.configured) { self.handler.changed(None) } else { Ok(()) }
            }
            200 => {
                let etag = response.headers().get("etag").and_then(|v| v.to_str().ok()).map(str::to_owned);
                let body = response.bytes().await?;
                self.handler.changed(Some(&body))?;
                self.etag = etag;
                self.configured = true;
                Ok(())
            }
            other => bail!("unexpected status {other}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use axum::Router;
    use axum::http::{HeaderMap, StatusCode};
    use axum::routing::get;
    use tokio::sync::watch;

    use super::*;

    struct Recorder(watch::Sender<Vec<Option<String>>>);

    impl DocumentHandler for Recorder {
        fn path(&self) -> &'static str {
            "/dns"
        }

        fn changed(&self, body: Option<&[u8]>) -> Result<()> {
            let text = body.map(|b| String::from_utf8_lossy(b).into_owned());
            self.0.send_modify(|seen| seen.push(text));
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_configuration_is_taken_once_and_its_removal_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("c.sock");
        let body = Arc::new(Mutex::new(Some("one")));
        let served = Arc::clone(&body);
        let unchanged = watch::Sender::new(0);
        let counter = unchanged.clone();
        let app = Router::new().route(
            "/dns",
            get(move |headers: HeaderMap| async move {
                let Some(body) = *served.lock().unwrap() else {
                    return (StatusCode::NOT_FOUND, HeaderMap::new(), "");
                };
                if headers.get("if-none-match").is_some_and(|v| v == body) {
                    counter.send_modify(|n| *n += 1);
                    return (StatusCode::NOT_MODIFIED, HeaderMap::new(), "");
                }
                let mut etag = HeaderMap::new();
                etag.insert("etag", body.parse().unwrap());
                (StatusCode::OK, etag, body)
            }),
        );
        let listener = tokio::net::UnixListener::bind(&socket).unwrap();
        tokio::spawn(async move { axum::serve(listener, app).await });

        let seen = watch::Sender::new(Vec::new());
        let handlers: Vec<Box<dyn DocumentHandler>> = vec![Box::new(Recorder(seen.clone()))];
        let stop = CancellationToken::new();
        let (listeners, changes) = watch::channel(());
        let fetcher = DocumentFetcher::new(socket.to_str().unwrap(), changes, handlers).unwrap();
        let running = tokio::spawn(fetcher.run(stop.clone()));

        unchanged.subscribe().wait_for(|n| *n >= 2).await.unwrap();
        assert_eq!(*seen.borrow(), [Some("one".to_owned())]);
        *body.lock().unwrap() = Some("two");
        listeners.send_replace(());
        seen.subscribe().wait_for(|s| s.len() == 2).await.unwrap();
        *body.lock().unwrap() = None;
        listeners.send_replace(());
        seen.subscribe().wait_for(|s| s.len() == 3).await.unwrap();
        assert_eq!(seen.borrow()[1..], [Some("two".to_owned()), None]);
        stop.cancel();
        running.await.unwrap().unwrap();
    }
}
