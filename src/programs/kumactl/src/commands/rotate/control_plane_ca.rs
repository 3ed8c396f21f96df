//! `kumactl rotate control-plane-ca`: takes the CA of the server certificates through its stages.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use api_types::{CaAdvance, CaRotationStatus, Unacknowledged};
use credential_files::CredentialFile;
use identity::x509::{CaStage, CaStep, CaUpdate};
use tokio::time::Instant;

use super::progress::{self, Progress};
use crate::cli::RotateFlags;
use crate::client::Client;
use crate::config::ApiServer;

/// When nobody has answered for so long, the remaining clients count as unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(30);

struct Rotation<'a> {
    server: &'a ApiServer,
    api_timeout: Duration,
    skips: bool,
    /// The step in which the command began.
    first: CaStep,
    /// The step and the number of missing answers, and since when these are unchanged.
    last: ((CaStep, usize), Instant),
    /// Reasons by name.
    skipped: BTreeMap<String, String>,
}

/// Starts a rotation, or continues the one in progress.
///
/// # Errors
/// If the control plane has no CA of its own, or the timeout ends first.
pub(crate) async fn run(flags: &RotateFlags, server: &ApiServer, api_timeout: Duration) -> Result<()> {
    let first = status(&Client::new(server, api_timeout)?).await?.step;
    if first.stage != CaStage::Done {
        println!("Resuming the rotation that is in progress");
    }
    let skips = flags.skip_unreachable;
    let last = ((first, 0), Instant::now());
    let mut rotation = Rotation { server, api_timeout, skips, first, last, skipped: BTreeMap::new() };
    let outcome =
        progress::follow(flags, "the command again", async || rotation.step().await).await.map(|end| println!("{end}"));
    for (name, why) in &rotation.skipped {
        println!("Skipped {name}: {why}");
    }
    outcome
}

async fn status(client: &Client) -> Result<CaRotationStatus> {
    client.fetch("/control-plane-ca").await
}

impl Rotation<'_> {
    async fn step(&mut self) -> Result<Progress> {
        // A new client reads the CA file again.
        let client = Client::new(self.server, self.api_timeout)?;
        let CaRotationStatus { step, update, mut waiting_for } = status(&client).await?;
        let stage = match step.stage {
            CaStage::Done if step != self.first => {
                let next = "Make a new backup, replace join tokens that are still needed, and give the new kuma-cp.crt to other users of the API";
                return Ok(Progress::Done(format!("The control plane has a new CA. {next}")));
            }
            CaStage::Done => "Creating the new CA",
            CaStage::Publish => "Stage 1 of 3: clients add the new CA",
            CaStage::Switch => "Stage 2 of 3: replicas switch to the new CA",
            CaStage::Retire => "Stage 3 of 3: clients remove the old CA",
        };
        if let Some(error) = self.update_own_file(&update).filter(|_| step.stage != CaStage::Done) {
            waiting_for.push(Unacknowledged { name: "this kumactl".to_owned(), error: Some(error) });
        }
        if self.last.0 != (step, waiting_for.len()) {
            self.last = ((step, waiting_for.len()), Instant::now());
        } else if self.last.1.elapsed() > SILENCE_MAX {
            for silent in &mut waiting_for {
                silent.error.get_or_insert_with(|| "it does not answer".to_owned());
            }
        }
        if waiting_for.iter().all(|it| self.skips && it.error.is_some()) {
            client.post("/control-plane-ca/advance", &CaAdvance { from: step, force: !waiting_for.is_empty() }).await?;
            self.skipped.extend(waiting_for.drain(..).map(|it| (it.name, it.error.unwrap_or_default())));
        }
        waiting_for.sort_by_key(|it| it.error.is_none());
        let line = |it: &Unacknowledged| {
            it.error.as_ref().map_or_else(|| it.name.clone(), |why| format!("{}: {why}", it.name))
        };
        let is_blocked = !self.skips && waiting_for.iter().any(|it| it.error.is_some());
        let hint =
            is_blocked.then(|| "fix these clients, or continue without them with --skip-unreachable:".to_owned());
        let waiting_for = hint.into_iter().chain(waiting_for.iter().map(line)).collect();
        Ok(Progress::Waiting { stage: stage.to_owned(), waiting_for })
    }

    /// Updates the CA file of the context, if the update came over a verified connection. Returns why that failed.
    fn update_own_file(&self, update: &CaUpdate) -> Option<String> {
        let ApiServer { url, ca_cert_file, skip_verify, .. } = self.server;
        if update.version == 0 || ca_cert_file.is_empty() || *skip_verify || url.contains("http://") {
            return None;
        }
        CredentialFile::authorities(ca_cert_file.into()).apply(update).err().map(|error| error.to_string())
    }
}
