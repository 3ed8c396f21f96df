//! HTTP clients, and series of requests that show what a workload sees while something changes.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior};

/// How long an answer may take.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// A builder of clients that ignore proxy variables and trust no CA until one is added.
///
/// A default client reads all CAs of the system when it is built, which costs more than dozens of requests.
pub fn http_client() -> reqwest::ClientBuilder {
    // An error means that this process has already chosen its TLS implementation.
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    reqwest::Client::builder().no_proxy().tls_certs_only([])
}

/// One request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// When its answer came.
    pub at: Instant,
    /// The body of the answer; why there was none, or one with another status than 200.
    pub answer: Result<String, String>,
}

impl Call {
    /// Whether a workload of this name answered.
    pub fn is_from(&self, workload: &str) -> bool {
        self.answer.as_ref().is_ok_and(|body| body.starts_with(workload))
    }
}

/// Requests to one port of loopback, each on a connection of its own, until they are finished.
#[derive(Debug)]
pub struct Calls {
    made: watch::Receiver<Vec<Call>>,
    task: JoinHandle<()>,
}

impl Calls {
    /// Starts the requests. Each begins at least `pause` after the one before.
    ///
    /// # Errors
    /// When there is no HTTP client.
    pub fn start(port: u16, pause: Duration) -> Result<Self> {
        let http = http_client().timeout(ANSWER_LIMIT).pool_max_idle_per_host(0).build();
        let http = http.context("could not make an HTTP client")?;
        let (sender, made) = watch::channel(Vec::new());
        let task = tokio::spawn(async move {
            let mut pace = tokio::time::interval(pause);
            pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                pace.tick().await;
                let answer = call(&http, port).await;
                sender.send_modify(|made: &mut Vec<Call>| made.push(Call { at: Instant::now(), answer }));
            }
        });
        Ok(Self { made, task })
    }

    /// Waits until the requests so far are as wanted.
    ///
    /// # Errors
    /// When they are not within `limit`; with the last one.
    pub async fn until(&mut self, limit: Duration, wanted: impl FnMut(&Vec<Call>) -> bool) -> Result<()> {
        let waited = tokio::time::timeout(limit, self.made.wait_for(wanted)).await.map(|waited| waited.map(drop));
        match waited {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => bail!("nobody sends requests any more"),
            Err(_) => bail!("after {limit:?} the last request is {:?}", self.made.borrow().last()),
        }
    }

    /// Waits until so many further requests are over.
    ///
    /// # Errors
    /// When they are not within `limit`.
    pub async fn more(&mut self, count: usize, limit: Duration) -> Result<()> {
        let goal = self.made.borrow().len() + count;
        self.until(limit, |made| made.len() >= goal).await
    }

    /// Ends the requests and gives all of them.
    pub fn finish(self) -> Vec<Call> {
        self.task.abort();
        self.made.borrow().clone()
    }
}

impl Drop for Calls {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn call(http: &reqwest::Client, port: u16) -> Result<String, String> {
    let answer = http.get(format!("http://127.0.0.1:{port}/")).send().await.map_err(|error| format!("{error:?}"))?;
    let status = answer.status();
    let body = answer.text().await.map_err(|error| format!("{error:?}"))?;
    if status.as_u16() == 200 { Ok(body) } else { Err(format!("{status}: {body}")) }
}
