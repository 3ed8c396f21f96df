//! Asks Envoy and the workloads for their metrics.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use envoy_process::AdminClient;
use futures::future::join_all;
use http::header::{self, CONTENT_TYPE};
use machine::is_ipv6;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::clusters;
use super::config::{Application, Config, SharedConfig};
use super::exposition::{self, Family};
use super::merge::{add_labels, join_families};
use super::openmetrics;
use super::own::OwnMetrics;

/// How long a target may take; what does not answer by then is left out of the scrape.
const TARGET_TIMEOUT: Duration = Duration::from_secs(10);
/// The most that a workload may tell. Otherwise it could use up the memory of the sidecar.
pub(super) const WORKLOAD_MAX: Limits = Limits { bytes: 32 << 20, lines: 200_000, labels: 1_000_000 };
/// The formats that workloads may answer in; the older one first, as it needs no rewriting.
const FORMATS: &str = "text/plain;version=0.0.4;q=0.9,application/openmetrics-text;version=1.0.0;q=0.8,*/*;q=0.1";
/// The label that tells the applications of a proxy apart.
const APPLICATION: &str = "kuma_application";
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
    ) -> Result<Self> {
        let mut builder = machine::http::client_builder().timeout(TARGET_TIMEOUT);
        if is_redirected {
            builder = builder.local_address(transparent_proxy::proxy_source(is_ipv6(address)));
        }
        let applications = builder.build().context("could not make an HTTP client for metrics")?;
        let address = address.to_owned();
        Ok(Self { envoy, applications, address, config, own: None })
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
            config.selection.apply(log_failure("Envoy", self.scrape_envoy(&path).await).unwrap_or_default())
        };
        // All are asked at once: one that is slow must not use up the time of the others.
        let asked = join_all(config.applications.iter().map(|application| self.ask(application)));
        let (answers, envoy) = tokio::join!(asked, envoy);
        let mut families = Vec::new();
        let mut results = Vec::new();
        for (name, answer) in name_applications(&config.applications).into_iter().zip(answers) {
            let answer = answer.ok().flatten();
            results.push((name.clone(), answer.is_some()));
            let mut own = answer.unwrap_or_default();
            add_labels(&mut own, &[(APPLICATION.to_owned(), name)].into());
            families.extend(own);
        }
        families.extend(envoy.into_iter().chain(self.own.iter().flat_map(|own| own.families(&results))));
        add_labels(&mut families, &config.extra_labels);
        join_families(families)
    }

    /// Envoy's metrics as it tells them, with the clones of clusters joined.
    pub(super) async fn scrape_proxy(&self, query: &str) -> String {
        let given = if query.is_empty() { String::new() } else { format!("{query}&") };
        let path = format!("/stats?{given}format=prometheus&text_readouts=");
        let mut families = log_failure("Envoy", self.scrape_envoy(&path).await).unwrap_or_default();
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

    /// Asks a workload in a task of its own. One without an address may listen on that of the proxy, or only on loopback.
    fn ask(&self, application: &Application) -> JoinHandle<Option<Vec<Family>>> {
        let build_url = |address: &str| {
            let host = if is_ipv6(address) { format!("[{address}]") } else { address.to_owned() };
            format!("http://{host}:{}/{}", application.port, application.path.trim_start_matches('/'))
        };
        let has_address = !application.address.is_empty();
        let url = build_url(if has_address { &application.address } else { &self.address });
        let on_loopback = (!has_address).then(|| build_url(if is_ipv6(&self.address) { "::1" } else { "127.0.0.1" }));
        let client = self.applications.clone();
        tokio::spawn(async move {
            let get = |url: &str| client.get(url).header(header::ACCEPT, FORMATS).send();
            let answer = match (get(&url).await, on_loopback) {
                (Err(error), Some(other)) if !error.is_timeout() => get(&other).await.or(Err(error)),
                (answer, _) => answer,
            };
            log_failure(&url, async { families(answer?, WORKLOAD_MAX).await }.await)
        })
    }
}

/// A different name for each: its own, or else its address, port and path.
fn name_applications(applications: &[Application]) -> Vec<String> {
    let name = |Application { name, address, port, path }: &Application| {
        let is_unique = applications.iter().filter(|other| other.name == *name).count() == 1;
        name.clone().filter(|name| is_unique && !name.is_empty()).unwrap_or_else(|| format!("{address}:{port}{path}"))
    };
    applications.iter().map(name).collect()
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

fn log_failure(target: &str, outcome: Result<Vec<Family>>) -> Option<Vec<Family>> {
    let log = |error: &anyhow::Error| {
        tracing::info!(
            target = target,
            error = format!("{error:#}"),
            "could not scrape a target, so its metrics are left out"
        );
    };
    outcome.inspect_err(log).ok()
}

impl Config {
    /// The parsed configuration, for tests.
    #[cfg(test)]
    pub(super) fn shared(self) -> SharedConfig {
        Arc::new(watch::Sender::new(Arc::new(self)))
    }
}
