//! `--replica`: Envoy is served by a replica of the control plane on this machine, a child process `kuma-cp ingress-replica`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use model::kinds::dataplane_insight::FEATURE_REPLICA;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, Command};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::binary;
use super::stream_log::{REFUSAL_CODES, StreamClosed};
use crate::bootstrap::{Bootstrap, Request};
use crate::credentials::CredentialSources;
use crate::settings::Settings;

/// How long a start waits for the control plane, before it uses the bootstrap of the last start.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause before a replica that has crashed is started again. Envoy keeps its configuration meanwhile.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Exit codes for an error that a restart does not fix: that of Kuma's `kuma-cp`, which lacks the command, and ours.
const CANNOT_RUN: [i32; 2] = [1, 2];

const ADS_CLUSTER: &str = "system_ads";

/// A replica that is ready to be started.
#[derive(Clone)]
pub(crate) struct LocalReplica {
    /// Whether it has a stream to the control plane.
    pub(crate) is_following: watch::Sender<bool>,
    program: PathBuf,
    arguments: Vec<OsString>,
    learned_url: Option<watch::Receiver<String>>,
    /// Has the log, the bootstrap and the socket. Only this user can enter it.
    directory: PathBuf,
}

/// The work directory unless one is configured. A temporary one would not survive a restart.
pub(crate) fn default_work_dir(settings: &Settings) -> Result<String> {
    let home = std::env::home_dir().context("--replica: set --work-dir to a directory that survives a reboot")?;
    Ok(format!("{}/.kuma/{}.{}", home.display(), settings.dataplane.mesh, settings.dataplane.name))
}

/// The path of `kuma-cp`.
pub(crate) fn find_program() -> Result<PathBuf> {
    binary::find_sibling("kuma-cp")
        .context("--replica needs the program kuma-cp: install it in the directory of kuma-dp, or in PATH")
}

impl LocalReplica {
    /// # Errors
    /// `kuma-cp` is not installed, or the work directory cannot be written.
    pub(crate) fn prepare(
        settings: &Settings,
        credentials: &CredentialSources,
        work_dir: &Path,
        log_level: &str,
    ) -> Result<Self> {
        let program = find_program()?;
        let (control_plane, directory) = (&settings.control_plane, work_dir.join("replica"));
        let unwritable = || format!("--work-dir: could not write to {}", directory.display());
        private_files::create_dir(&directory).with_context(unwritable)?;
        let mut ca_file = PathBuf::from(&control_plane.ca_cert_file);
        if !control_plane.ca_cert.is_empty() {
            ca_file = directory.join("ca.crt");
            private_files::update(&ca_file, control_plane.ca_cert.as_bytes()).with_context(unwritable)?;
        }
        let options: [(&str, OsString); 5] = [
            ("--log-level", log_level.into()),
            ("--data-dir", directory.clone().into()),
            ("--cp-address", control_plane.url.clone().into()),
            ("--ca-cert-file", ca_file.into()),
            ("--token-file", credentials.token_file.as_ref().map(|file| file.path().into()).unwrap_or_default()),
        ];
        let given =
            options.into_iter().filter(|(_, value)| !value.is_empty()).flat_map(|(flag, value)| [flag.into(), value]);
        let arguments = given.chain(control_plane.tls_skip_verify.then(|| "--skip-verify".into())).collect();
        Ok(Self {
            is_following: watch::Sender::new(false),
            program,
            arguments,
            learned_url: control_plane.learned_url.clone(),
            directory,
        })
    }

    /// The bootstrap from `fetch`, or that of the last start if that takes long. It names the replica as Envoy's control plane.
    ///
    /// # Errors
    /// Those of `fetch`, and of the disk at the first start.
    pub(crate) async fn bootstrap(
        &self,
        request: &Request,
        fetch: impl Future<Output = Result<Bootstrap>>,
    ) -> Result<Bootstrap> {
        let path = self.directory.join("bootstrap.json");
        let saved = std::fs::read(&path).ok().and_then(|json| serde_json::from_slice::<Bootstrap>(&json).ok());
        let saved = saved.and_then(|saved| reused(saved, request));
        let is_first = saved.is_none();
        let mut fetched = match saved {
            None => fetch.await?,
            Some(saved) => match tokio::time::timeout(BOOTSTRAP_TIMEOUT, fetch).await {
                Ok(fetched) => fetched?,
                Err(_) => {
                    tracing::warn!(
                        "no control plane answers: starting from the replica, with the Envoy options of the last start"
                    );
                    return Ok(saved);
                }
            },
        };
        use_socket(&mut fetched.value, &self.directory.join("ads.sock"));
        match private_files::update(&path, &serde_json::to_vec(&fetched)?) {
            Err(error) if is_first => bail!("--work-dir: could not write {}: {error}", path.display()),
            Err(error) => tracing::error!(file = %path.display(), %error, "could not save the bootstrap"),
            Ok(()) => {}
        }
        Ok(fetched)
    }

    /// Runs the replica until `stop`, and restarts it after a crash. `closed` is told why its streams end.
    ///
    /// # Errors
    /// It has reported that it cannot run.
    pub(crate) async fn run(self, closed: watch::Sender<StreamClosed>, stop: CancellationToken) -> Result<()> {
        let supervise = async {
            loop {
                let mut command = Command::new(&self.program);
                command
                    .arg("ingress-replica")
                    .args(&self.arguments)
                    .stdin(Stdio::piped())
                    .stdout(Stdio::piped())
                    .process_group(0)
                    .kill_on_drop(true);
                let mut child =
                    command.spawn().with_context(|| format!("could not start {}", self.program.display()))?;
                // It exits when this pipe closes, so also when kuma-dp is killed.
                let input = child.stdin.take().context("the replica has no input")?;
                let _input = AbortOnDropHandle::new(tokio::spawn(background::named(
                    "replica-addresses",
                    send_addresses(input, self.learned_url.clone()),
                )));
                let mut states = BufReader::new(child.stdout.take().context("the replica has no output")?).lines();
                while let Ok(Some(line)) = states.next_line().await {
                    let (code, message) = line.split_once(' ').unwrap_or_default();
                    self.is_following.send_replace(code == "0");
                    if code != "0" {
                        closed.send_replace(StreamClosed {
                            is_refusal: REFUSAL_CODES.contains(&code),
                            message: message.to_owned(),
                        });
                    }
                }
                self.is_following.send_replace(false);
                let status = child.wait().await.context("could not wait for the replica")?;
                if status.code().is_some_and(|code| CANNOT_RUN.contains(&code)) {
                    bail!("{} cannot run the replica: see its error above", self.program.display());
                }
                tracing::error!(%status, "the replica has ended, and is restarted");
                tokio::time::sleep(RESTART_PAUSE).await;
            }
        };
        stop.run_until_cancelled(supervise).await.unwrap_or(Ok(()))
    }
}

/// Writes a line for each change of the addresses. It never returns, so the pipe stays open.
async fn send_addresses(mut input: ChildStdin, mut learned_url: Option<watch::Receiver<String>>) {
    while let Some(url) = &mut learned_url {
        let line = format!("{}\n", *url.borrow_and_update());
        if input.write_all(line.as_bytes()).await.is_err() || url.changed().await.is_err() {
            break;
        }
    }
    std::future::pending::<()>().await;
}

/// A saved bootstrap with what this process would register; `None` if it is that of another proxy or directory.
fn reused(mut saved: Bootstrap, request: &Request) -> Option<Bootstrap> {
    let node = saved.value.get_mut("node")?;
    if node["id"] != format!("{}.{}", request.mesh, request.name) || node["metadata"]["workdir"] != request.workdir {
        return None;
    }
    let metadata = &mut node["metadata"];
    metadata["dataplane.resource"] = json!(request.dataplane_resource);
    metadata["dynamicMetadata"] = json!(request.dynamic_metadata);
    metadata["version"] = request.version.clone();
    Some(saved)
}

/// Replaces the control plane by a socket. Envoy needs no token and no CA then, and no HDS: an ingress has no workload.
fn use_socket(bootstrap: &mut Value, socket: &Path) {
    const HTTP_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    let retry = json!({"retryBackOff": {"baseInterval": "0.1s", "maxInterval": "1s"}});
    bootstrap["dynamicResources"]["adsConfig"]["grpcServices"] =
        json!([{"envoyGrpc": {"clusterName": ADS_CLUSTER, "retryPolicy": retry}}]);
    bootstrap["staticResources"]["secrets"] = json!([]);
    if let Value::Object(fields) = bootstrap {
        fields.remove("hdsConfig");
    }
    if let Value::Array(features) = &mut bootstrap["node"]["metadata"]["features"] {
        features.push(FEATURE_REPLICA.into());
    }
    if let Value::Array(clusters) = &mut bootstrap["staticResources"]["clusters"] {
        let endpoint = json!({"endpoint": {"address": {"pipe": {"path": socket.display().to_string()}}}});
        clusters.retain(|cluster| cluster["name"] != ADS_CLUSTER);
        clusters.push(json!({
            "name": ADS_CLUSTER,
            "loadAssignment": {"clusterName": ADS_CLUSTER, "endpoints": [{"lbEndpoints": [endpoint]}]},
            "typedExtensionProtocolOptions": {HTTP_OPTIONS: {
                "@type": format!("type.googleapis.com/{HTTP_OPTIONS}"),
                "explicitHttpConfig": {"http2ProtocolOptions": {}},
            }},
        }));
    }
}
