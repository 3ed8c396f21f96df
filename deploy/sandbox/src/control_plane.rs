//! A control plane of the sandbox, with its own ports and data.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use test_support::poll;

use crate::Sandbox;
use crate::calls::http_client;
use crate::ports::free_ports;
use crate::process::Process;

/// How long a control plane may take to be ready.
const READY_LIMIT: Duration = Duration::from_secs(60);

/// How long an answer may take: one that is paused never answers.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// The pool can hold a connection that has had no request yet. The API closes it after `apiServer.readHeaderTimeout`, which
/// would fail a request that is sent at that moment.
const POOL_TIMEOUT: Duration = Duration::from_millis(300);

/// The variable with which new meshes start without mTLS. The sandbox sets it, so that a test chooses its identities itself.
pub const PLAINTEXT_MESHES: &str = "KUMA_DEFAULTS_PLAINTEXT_MESHES";

/// What a control plane is started with.
#[derive(Clone, Debug, Default)]
pub struct ControlPlaneSettings {
    /// Further variables, over those of the sandbox.
    pub variables: Vec<(&'static str, String)>,
}

impl ControlPlaneSettings {
    /// The settings with which new meshes are encrypted, as they are outside the sandbox.
    pub fn with_encrypted_meshes() -> Self {
        Self { variables: vec![(PLAINTEXT_MESHES, "false".to_owned())] }
    }
}

/// A running control plane.
#[derive(Debug)]
pub struct ControlPlaneProcess {
    process: Process,
    command: Vec<OsString>,
    variables: Vec<(&'static str, String)>,
    log: PathBuf,
    work_dir: PathBuf,
    api_port: u16,
    api_tls_port: u16,
    dp_port: u16,
    /// The port that agents are told.
    told_port: u16,
    /// Where zones connect to a global one.
    zone_port: u16,
    diagnostics_port: u16,
    mads_port: u16,
    http: reqwest::Client,
}

impl ControlPlaneProcess {
    /// Starts a control plane under a name and waits until it is ready.
    ///
    /// # Errors
    /// When it does not become ready; with the end of its log.
    pub async fn start(sandbox: &Sandbox, name: &str, settings: ControlPlaneSettings) -> Result<Self> {
        Self::launch(sandbox, name, settings, &[])?.with_default_mesh().await
    }

    /// Starts the zone `name` with `kuma-cp join`, and waits until it is ready. `port` leads to the global control plane.
    ///
    /// # Errors
    /// When it is refused or does not become ready; with the end of its log.
    pub async fn join(sandbox: &Sandbox, name: &str, global: &Self, port: u16) -> Result<Self> {
        let token = global.join_token(sandbox, &format!("--zone={name}"), port).await?;
        let command = vec![sandbox.bin("kuma-cp").into(), "join".into(), token.into()];
        Self::launch_command(sandbox, name, ControlPlaneSettings::default(), command)?.with_default_mesh().await
    }

    async fn with_default_mesh(mut self) -> Result<Self> {
        self.ready(READY_LIMIT).await?;
        self.until("/meshes/default", READY_LIMIT, |_| true).await?;
        Ok(self)
    }

    /// Runs `kumactl generate join-token` with the flag `grant`, for a client that connects to `port` of loopback.
    pub(crate) async fn join_token(&self, sandbox: &Sandbox, grant: &str, port: u16) -> Result<String> {
        // Joins run concurrently, so each has its own configuration file.
        let home = tempfile::tempdir_in(sandbox.dir()).context("could not make a directory")?;
        let kumactl = async |arguments: &[&str]| {
            let mut command = tokio::process::Command::new(sandbox.bin("kumactl"));
            let output = command.arg("--config-file").arg(home.path().join("config")).args(arguments).output().await?;
            ensure!(output.status.success(), "kumactl {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
            Ok(String::from_utf8(output.stdout)?)
        };
        kumactl(&["config", "control-planes", "add", "--name=sandbox", "--address", &self.api()]).await?;
        let command = kumactl(&["generate", "join-token", grant, &format!("--address=127.0.0.1:{port}")]).await?;
        let token = command.split_whitespace().skip_while(|word| *word != "join").nth(1);
        token.map(str::to_owned).context("kumactl printed no join command")
    }

    /// Starts a control plane without waiting; `by` is a program with its arguments that starts it.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn launch(sandbox: &Sandbox, name: &str, settings: ControlPlaneSettings, by: &[&str]) -> Result<Self> {
        let own = sandbox.bin("kuma-cp");
        let command = by.iter().map(OsString::from).chain([own.into(), OsString::from("run")]);
        Self::launch_command(sandbox, name, settings, command.collect())
    }

    /// Starts a control plane of Kuma without waiting.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn launch_kuma(sandbox: &Sandbox, program: &Path, name: &str, settings: ControlPlaneSettings) -> Result<Self> {
        Self::launch_command(sandbox, name, settings, vec![program.into(), OsString::from("run")])
    }

    pub(crate) fn launch_command(
        sandbox: &Sandbox,
        name: &str,
        settings: ControlPlaneSettings,
        command: Vec<OsString>,
    ) -> Result<Self> {
        let [api_port, api_tls_port, dp_port, diagnostics_port, mads_port, inter_cp_port, zone_port] = free_ports()?;
        let work_dir = sandbox.dir().join(name);
        let mut variables: Vec<(&'static str, String)> = vec![
            ("KUMA_GENERAL_WORK_DIR", work_dir.display().to_string()),
            ("KUMA_STORE_RAFT_DATA_DIR", work_dir.join("data").display().to_string()),
            ("KUMA_API_SERVER_HTTP_PORT", api_port.to_string()),
            ("KUMA_API_SERVER_HTTP_INTERFACE", "127.0.0.1".to_owned()),
            ("KUMA_API_SERVER_HTTPS_PORT", api_tls_port.to_string()),
            ("KUMA_API_SERVER_HTTPS_INTERFACE", "127.0.0.1".to_owned()),
            ("KUMA_DP_SERVER_PORT", dp_port.to_string()),
            ("KUMA_DIAGNOSTICS_SERVER_PORT", diagnostics_port.to_string()),
            ("KUMA_MONITORING_ASSIGNMENT_SERVER_PORT", mads_port.to_string()),
            ("KUMA_INTER_CP_SERVER_PORT", inter_cp_port.to_string()),
            ("KUMA_MULTIZONE_GLOBAL_KDS_GRPC_PORT", zone_port.to_string()),
            (PLAINTEXT_MESHES, "true".to_owned()),
        ];
        variables.extend(settings.variables);
        let log = sandbox.dir().join(format!("{name}.log"));
        let process = Process::start(name, Path::new(&command[0]), &command[1..], &variables, log.clone())?;
        let http = http_client().timeout(ANSWER_LIMIT).pool_idle_timeout(POOL_TIMEOUT).build();
        let http = http.context("could not make an HTTP client")?;
        Ok(Self {
            process,
            command,
            variables,
            log,
            work_dir,
            api_port,
            api_tls_port,
            dp_port,
            told_port: dp_port,
            zone_port,
            diagnostics_port,
            mads_port,
            http,
        })
    }

    /// Waits until it is ready.
    ///
    /// # Errors
    /// When it does not become ready within `limit`; with the end of its log.
    pub async fn ready(&mut self, limit: Duration) -> Result<()> {
        let url = format!("http://127.0.0.1:{}/ready", self.diagnostics_port);
        let http = self.http.clone();
        let is_ready = async || http.get(&url).send().await.is_ok_and(|answer| answer.status().is_success());
        self.process.wait_until("being ready", limit, is_ready).await
    }

    /// Starts the control plane again on its ports and data.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn start_again(&mut self) -> Result<()> {
        self.launch_again()?;
        self.ready(READY_LIMIT).await
    }

    /// The same without waiting.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn launch_again(&mut self) -> Result<()> {
        let program = Path::new(&self.command[0]);
        let arguments = &self.command[1..];
        self.process = Process::start("kuma-cp", program, arguments, &self.variables, self.log.clone())?;
        Ok(())
    }

    /// The port on which it listens for agents.
    pub fn dp_port(&self) -> u16 {
        self.dp_port
    }

    /// The port on which it listens for zones, if it is a global one.
    pub fn zone_port(&self) -> u16 {
        self.zone_port
    }

    /// The ports of loopback on which it is asked: by clients, by agents, and how it does.
    pub fn asked_ports(&self) -> [u16; 3] {
        [self.api_port, self.dp_port, self.diagnostics_port]
    }

    /// Agents that are started from now on connect to this port, behind which it is found.
    pub fn behind(&mut self, dp_port: u16) {
        self.told_port = dp_port;
    }

    /// Its directory: certificates, and the store in `data`.
    pub fn work_dir(&self) -> &Path {
        &self.work_dir
    }

    /// The process.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// The base URL of the API.
    pub fn api(&self) -> String {
        format!("http://127.0.0.1:{}", self.api_port)
    }

    /// The host and port of the API over HTTPS.
    pub fn api_tls_address(&self) -> String {
        format!("localhost:{}", self.api_tls_port)
    }

    /// The base URL that agents connect to.
    pub fn dp_server(&self) -> String {
        format!("https://localhost:{}", self.told_port)
    }

    /// The base URL at which Prometheus discovers proxies.
    pub fn mads(&self) -> String {
        format!("http://127.0.0.1:{}", self.mads_port)
    }

    /// The URL of the metrics.
    pub fn metrics(&self) -> String {
        format!("http://127.0.0.1:{}/metrics", self.diagnostics_port)
    }

    /// The sum of a metric's samples with this label, written as `name="value"`.
    ///
    /// # Errors
    /// When the metrics cannot be read.
    pub async fn metric(&self, name: &str, label: &str) -> Result<f64> {
        let text = self.scrape().await?;
        let samples = text.lines().filter(|line| line.starts_with(name) && line.contains(label));
        Ok(samples
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
            .fold(0.0, |sum, sample| sum + sample))
    }

    /// The metrics as they are scraped.
    ///
    /// # Errors
    /// When they cannot be read.
    pub async fn scrape(&self) -> Result<String> {
        let answer = self.http.get(self.metrics()).send().await.context("could not reach the metrics")?;
        answer.text().await.context("could not read the metrics")
    }

    /// The certificate that agents trust.
    pub fn ca_file(&self) -> PathBuf {
        self.work_dir.join("kuma-cp.crt")
    }

    /// The JSON of a path of the API.
    ///
    /// # Errors
    /// When it answers with an error.
    pub async fn get(&self, path: &str) -> Result<Value> {
        let answer = self.http.get(format!("{}{path}", self.api())).send().await.context("could not reach the API")?;
        let status = answer.status();
        let body = answer.text().await.context("could not read an answer")?;
        if !status.is_success() {
            bail!("GET {path} answered {status}: {body}");
        }
        serde_json::from_str(&body).with_context(|| format!("{path} answered something else than JSON: {body}"))
    }

    /// Asks for something to be done, with JSON; the JSON of the answer.
    ///
    /// # Errors
    /// When it answers with an error.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let request = self.http.post(format!("{}{path}", self.api())).json(body);
        let answer = request.send().await.context("could not reach the API")?;
        let status = answer.status();
        let body = answer.text().await.context("could not read an answer")?;
        if !status.is_success() {
            bail!("POST {path} answered {status}: {body}");
        }
        serde_json::from_str(&body).with_context(|| format!("{path} answered something else than JSON: {body}"))
    }

    /// Writes a resource; its `type`, `mesh` and `name` say where.
    ///
    /// # Errors
    /// When the API refuses it.
    pub async fn apply(&self, resource: &Value) -> Result<()> {
        self.put(resource).await.map(drop)
    }

    /// Creates or replaces a resource; the revision of that.
    ///
    /// # Errors
    /// When the API refuses.
    pub async fn write(&self, resource: &Value) -> Result<String> {
        let answer = self.put(resource).await?;
        let revision = answer.headers().get("kuma-revision").context("the answer tells no revision")?;
        Ok(revision.to_str()?.to_owned())
    }

    async fn put(&self, resource: &Value) -> Result<reqwest::Response> {
        let path = path_of(resource)?;
        let request = self.http.put(format!("{}{path}", self.api())).json(resource);
        let answer = request.send().await.context("could not reach the API")?;
        let status = answer.status();
        if !status.is_success() {
            bail!("PUT {path} answered {status}: {}", answer.text().await.unwrap_or_default());
        }
        Ok(answer)
    }

    /// Deletes the resource at a path.
    ///
    /// # Errors
    /// When the API refuses.
    pub async fn delete(&self, path: &str) -> Result<()> {
        let answer =
            self.http.delete(format!("{}{path}", self.api())).send().await.context("could not reach the API")?;
        let status = answer.status();
        if !status.is_success() {
            bail!("DELETE {path} answered {status}: {}", answer.text().await.unwrap_or_default());
        }
        Ok(())
    }

    /// A token for a dataplane of a workload.
    ///
    /// # Errors
    /// When the API refuses.
    pub async fn dataplane_token(&self, mesh: &str, name: &str, workload: &str) -> Result<String> {
        let body = json!({"mesh": mesh, "name": name, "workload": workload, "validFor": "24h"});
        self.token("dataplane", &body).await
    }

    /// A token of a kind: `dataplane` or `zone`.
    ///
    /// # Errors
    /// When the API refuses.
    pub async fn token(&self, kind: &str, body: &Value) -> Result<String> {
        let request = self.http.post(format!("{}/tokens/{kind}", self.api())).json(body);
        let answer = request.send().await.context("could not reach the API")?;
        let status = answer.status();
        let text = answer.text().await.context("could not read a token")?;
        if !status.is_success() {
            bail!("a token was refused with {status}: {text}");
        }
        Ok(text)
    }

    /// Waits until the JSON of a path is as `expected`.
    ///
    /// # Errors
    /// When it is not within `limit`; with what it was last.
    pub async fn until(&self, path: &str, limit: Duration, expected: impl Fn(&Value) -> bool) -> Result<Value> {
        poll(path, limit, async || Ok(self.get(path).await), |answer| answer.as_ref().is_ok_and(&expected)).await?
    }
}

/// The path of a resource in the API.
fn path_of(resource: &Value) -> Result<String> {
    let text = |field: &str| resource.get(field).and_then(Value::as_str);
    let ty = text("type").context("a resource without type")?;
    let name = text("name").context("a resource without name")?;
    let kind = model::registry::by_name(ty).with_context(|| format!("{ty} is no type"))?;
    Ok(match kind.scope {
        model::Scope::Global => format!("/{}/{name}", kind.path),
        model::Scope::Mesh => format!("/meshes/{}/{}/{name}", text("mesh").unwrap_or("default"), kind.path),
    })
}
