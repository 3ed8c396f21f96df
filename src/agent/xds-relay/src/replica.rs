//! `--replica`: Envoy is served by a replica of the control plane on this machine, a child process `kuma-cp ingress-replica`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use control_plane_client::{ControlPlaneAccess, CredentialSources, StreamStatus};
use envoy_process::binary;
use generation::Generation;
use model::kinds::dataplane_insight::FEATURE_REPLICA;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, Command};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// The pause before a replica that has crashed is started again. Envoy keeps its configuration meanwhile.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Exit codes for an error that a restart does not fix: that of Kuma's `kuma-cp`, which lacks the command, and ours.
const CANNOT_RUN: [i32; 2] = [1, 2];

/// The directory of the replica in the work directory.
pub(crate) const DIRECTORY: &str = "replica";

/// A replica that is ready to be started.
#[derive(Clone)]
pub struct LocalReplica {
    program: PathBuf,
    arguments: Vec<OsString>,
    learned_url: Option<watch::Receiver<String>>,
    /// Has the log and the socket. Only this user can enter it.
    directory: PathBuf,
}

fn socket_name() -> String {
    format!("ads-{}.sock", Generation::current().inheritance.number)
}

impl LocalReplica {
    /// # Errors
    /// `kuma-cp` is not installed, or the work directory cannot be written.
    pub fn prepare(
        control_plane: &ControlPlaneAccess,
        credentials: &CredentialSources,
        work_dir: &Path,
        log_level: &str,
    ) -> Result<Self> {
        let program = binary::find_replica()?;
        let directory = work_dir.join(DIRECTORY);
        let unwritable = || format!("--work-dir: could not write to {}", directory.display());
        private_files::create_dir(&directory).with_context(unwritable)?;
        let mut ca_file = PathBuf::from(&control_plane.ca_cert_file);
        if !control_plane.ca_cert.is_empty() {
            ca_file = directory.join("ca.crt");
            private_files::update(&ca_file, control_plane.ca_cert.as_bytes()).with_context(unwritable)?;
        }
        let options: [(&str, OsString); 6] = [
            ("--socket", socket_name().into()),
            ("--log-level", log_level.into()),
            ("--data-dir", directory.clone().into()),
            ("--cp-address", control_plane.url.clone().into()),
            ("--ca-cert-file", ca_file.into()),
            ("--token-file", credentials.token_file.as_ref().map(|file| file.path().into()).unwrap_or_default()),
        ];
        let given =
            options.into_iter().filter(|(_, value)| !value.is_empty()).flat_map(|(flag, value)| [flag.into(), value]);
        let arguments = given.chain(control_plane.tls_skip_verify.then(|| "--skip-verify".into())).collect();
        Ok(Self { program, arguments, learned_url: control_plane.learned_url.clone(), directory })
    }

    /// Where it serves ADS.
    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.join(socket_name())
    }

    /// Announces the replica, and removes HDS: an ingress has no workload.
    pub(crate) fn edit_bootstrap(bootstrap: &mut Value) {
        if let Value::Object(fields) = bootstrap {
            fields.remove("hdsConfig");
        }
        if let Value::Array(features) = &mut bootstrap["node"]["metadata"]["features"] {
            features.push(FEATURE_REPLICA.into());
        }
    }

    /// Keeps a refused ingress from starting with its last configuration. The next stream writes a new log.
    pub(crate) fn delete_log(&self) {
        match std::fs::remove_file(self.directory.join("log")) {
            Ok(()) => tracing::warn!(
                "deleted the stored resources of the local replica, so a restart needs the control plane"
            ),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => tracing::error!(%error, "could not delete the stored resources of the local replica"),
        }
    }

    /// Runs the replica until `stop`, and restarts it after a crash, and for its new role after a reload.
    ///
    /// # Errors
    /// If the replica has reported that it cannot run.
    pub(crate) async fn run(self, stream: StreamStatus, stop: CancellationToken) -> Result<()> {
        let generation = Generation::current();
        loop {
            let standby_key = generation.standby_key();
            tokio::select! {
                failed = self.supervise(&stream, standby_key) => return failed,
                () = generation.role_changed(standby_key) => stream.report_closed(tonic::Code::Cancelled, "the proxy reloads"),
                () = stop.cancelled() => break,
            }
        }
        drop(std::fs::remove_file(self.socket()));
        Ok(())
    }

    async fn supervise(&self, stream: &StreamStatus, standby_key: Option<&str>) -> Result<()> {
        loop {
            let mut command = Command::new(&self.program);
            command
                .arg("ingress-replica")
                .args(&self.arguments)
                .envs(standby_key.map(|key| (identity::token::STANDBY_KEY_VARIABLE, key)))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .process_group(0)
                .kill_on_drop(true);
            let mut child = command.spawn().with_context(|| format!("could not start {}", self.program.display()))?;
            // The replica exits when this pipe closes, so also when kuma-dp is killed.
            let input = child.stdin.take().context("could not open the standard input of the local replica")?;
            let _input = AbortOnDropHandle::new(tokio::spawn(background::named(
                "replica-addresses",
                send_addresses(input, self.learned_url.clone()),
            )));
            let mut states =
                BufReader::new(child.stdout.take().context("could not open the standard output of the local replica")?)
                    .lines();
            while let Ok(Some(line)) = states.next_line().await {
                let (code, message) = line.split_once(' ').unwrap_or_default();
                match tonic::Code::from_bytes(code.as_bytes()) {
                    tonic::Code::Ok => stream.is_open.send_modify(|is_open| *is_open = true),
                    code => stream.report_closed(code, message),
                }
            }
            stream.report_closed(tonic::Code::Unavailable, "the local replica has exited");
            let status = child.wait().await.context("could not wait for the replica")?;
            if status.code().is_some_and(|code| CANNOT_RUN.contains(&code)) {
                bail!("{} cannot run the replica: see its error above", self.program.display());
            }
            tracing::error!(%status, "the local replica has exited, restarting it");
            tokio::time::sleep(RESTART_PAUSE).await;
        }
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
