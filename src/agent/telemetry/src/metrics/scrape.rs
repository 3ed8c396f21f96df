//! Asks Envoy and the workloads for their metrics.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use envoy_process::AdminClient;
use http::header::{self, CONTENT_TYPE};
use machine::is_ipv6;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::clusters;
use super::config::{Application, Config, SharedConfig};
use super::conversion::convert;
use super::exposition::{self, Family};
use super::openmetrics;
use super::own::OwnMetrics;

/// How long a target may take; what does not answer by then is left out of the scrape.
const TARGET_TIMEOUT: Duration = Duration::from_secs(10);
/// The most that a workload may tell. Otherwise it could use up the memory of the sidecar.
pub(super) const WORKLOAD_MAX: Limits = Limits { bytes: 32 << 20, lines: 200_000, labels: 1_000_000 };
/// The formats that workloads may answer in; the older one first, as it needs no rewriting.
const FORMATS: &str = "text/plain;version=0.0.4;q=0.9,application/openmetrics-text;version=1.0.0;q=0.8,*/*;q=0.1";
/// Envoy reports these labels as empty where they do not apply, because it starts much faster then (`feature-drop-empty-tags`).
const OPTIONAL_TAGS: [&str; 2] = ["listener", "worker"];

/// Collects the metrics of the proxy and its workload.
#[derive(Debug)]
pub(crate) struct Scraper {
    envoy: Option<AdminClient>,
    applications: reqwest::Client,
    /// Where workloads without an address of their own are.
    address: String,
    config: SharedConfig,
    version: String,
    own: Option<OwnMetrics>,
}

impl Scraper {
    /// A scraper for a proxy at `address`; `is_redirected` when traffic of this machine is redirected
    /// into it.
    ///
    /// # Errors
    /// When no HTTP client can be made.
    pub(crate) fn new(
        envoy: Option<AdminClient>,
        address: &str,
        is_redirected: bool,
        config: SharedConfig,
        version: &str,
    ) -> Result<Self> {
        let mut builder = machine::http::client_builder().timeout(TARGET_TIMEOUT);
        if is_redirected {
            builder = builder.local_address(transparent_proxy::proxy_source(is_ipv6(address)));
        }
        let applications = builder.build().context("could not make an HTTP client for metrics")?;
        let address = address.to_owned();
        let version = version.to_owned();
        Ok(Self { envoy, applications, address, config, version, own: None })
    }

    /// Exports the metrics of kuma-dp too.
    pub(crate) fn with_own(self, own: OwnMetrics) -> Self {
        Self { own: Some(own), ..self }
    }

    /// Hears of changes of the configuration.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Config>> {
        self.config.subscribe()
    }

    /// The metrics as the configuration wants them, in Prometheus' format.
    pub(super) async fn metrics(&self) -> String {
        exposition::write(&self.families().await)
    }

    /// The metrics as the configuration wants them. Targets that do not answer are left out.
    pub(crate) async fn families(&self) -> Vec<Family> {
        let config = Arc::clone(&self.config.borrow());
        let envoy = async {
            let unused = if config.include_unused { "" } else { "&usedonly=" };
            let path = format!("/stats?format=prometheus&text_readouts={unused}");
            config.selection.apply(told("Envoy", self.scrape_envoy(&path).await))
        };
        // All are asked at once: one that is slow must not use up the time of the others.
        let asked: Vec<_> = config.applications.iter().map(|application| self.ask(self.url(application))).collect();
        let applications = async {
            let mut families = Vec::new();
            for told in asked {
                families.extend(told.await.unwrap_or_default());
            }
            families
        };
        let (mut families, envoy) = tokio::join!(applications, envoy);
        families.extend(envoy);
        let mut told = convert(families, &config.extra_labels, &self.version);
        told.extend(self.own.iter().flat_map(|own| own.families(&config.extra_labels)));
        told
    }

    /// Envoy's metrics as it tells them, with the clones of clusters joined.
    pub(super) async fn scrape_proxy(&self, query: &str) -> String {
        let given = if query.is_empty() { String::new() } else { format!("{query}&") };
        let path = format!("/stats?{given}format=prometheus&text_readouts=");
        let mut families = told("Envoy", self.scrape_envoy(&path).await);
        clusters::merge(&mut families);
        exposition::write(&families)
    }

    async fn scrape_envoy(&self, path: &str) -> Result<Vec<Family>> {
        let Some(envoy) = &self.envoy else { return Ok(Vec::new()) };
        let answer = tokio::time::timeout(TARGET_TIMEOUT, envoy.get(path)).await??;
        let mut families = families(answer, Limits::NONE).await?;
        for sample in families.iter_mut().flat_map(|family| &mut family.samples) {
            sample.labels.retain(|(name, value)| !(value.is_empty() && OPTIONAL_TAGS.contains(&name.as_str())));
        }
        Ok(families)
    }

    /// Asks a workload in a task of its own.
    fn ask(&self, url: String) -> JoinHandle<Vec<Family>> {
        let request = self.applications.get(&url).header(header::ACCEPT, FORMATS).send();
        tokio::spawn(async move {
            let answered = async { families(request.await?, WORKLOAD_MAX).await };
            told(&url, answered.await)
        })
    }

    fn url(&self, application: &Application) -> String {
        let address = if application.address.is_empty() { &self.address } else { &application.address };
        let host = if is_ipv6(address) { format!("[{address}]") } else { address.clone() };
        let path = application.path.trim_start_matches('/');
        format!("http://{host}:{}/{path}", application.port)
    }
}

/// How much of an answer is read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) bytes: usize,
    /// A metric or a sample needs much more memory than a short line has bytes.
    pub(super) lines: usize,
    /// So does a label.
    pub(super) labels: usize,
}

impl Limits {
    /// For the answers of Envoy.
    const NONE: Self = Self { bytes: usize::MAX, lines: usize::MAX, labels: usize::MAX };

    /// Checks an answer before it is parsed. Each label has an equals sign.
    fn check(&self, body: &[u8]) -> Result<()> {
        let exceeds = |separator: u8, max: usize| body.iter().filter(|byte| **byte == separator).nth(max).is_some();
        if exceeds(b'\n', self.lines) {
            bail!("the response has more than {} lines", self.lines);
        }
        if exceeds(b'=', self.labels) {
            bail!("the response has more than {} labels", self.labels);
        }
        Ok(())
    }
}

async fn families(mut answer: reqwest::Response, limits: Limits) -> Result<Vec<Family>> {
    if answer.status().as_u16() != 200 {
        bail!("status {}", answer.status());
    }
    let media_type = answer.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let is_openmetrics = media_type.is_some_and(|text| text.starts_with(openmetrics::MEDIA_TYPE));
    let mut body = Vec::new();
    while let Some(piece) = answer.chunk().await? {
        if piece.len() > limits.bytes - body.len() {
            bail!("the response has more than {} bytes", limits.bytes);
        }
        body.extend_from_slice(&piece);
    }
    limits.check(&body)?;
    // The replacement of an invalid byte has three bytes.
    if body.len() > limits.bytes / 3 && str::from_utf8(&body).is_err() {
        bail!("the response is large and not valid UTF-8");
    }
    let text = String::from_utf8_lossy(&body);
    let text = if is_openmetrics { openmetrics::to_prometheus(&text).into() } else { text };
    Ok(exposition::parse(&text)?)
}

/// The metrics of a target. If its scrape has failed, that is logged, and there are none.
fn told(target: &str, outcome: Result<Vec<Family>>) -> Vec<Family> {
    outcome.unwrap_or_else(|error| {
        tracing::info!(
            target = target,
            error = format!("{error:#}"),
            "could not scrape a target, so its metrics are left out"
        );
        Vec::new()
    })
}

impl Config {
    /// The parsed configuration, for tests.
    #[cfg(test)]
    pub(super) fn shared(self) -> SharedConfig {
        Arc::new(watch::Sender::new(Arc::new(self)))
    }
}
