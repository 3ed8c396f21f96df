//! Keeps the file current. A file that may have a removed permission is replaced or deleted. No error stops the proxy.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use control_plane_client::bootstrap::Bootstrap;
use credential_files::RELOAD_INTERVAL;
use generation::{Generation, Phase};
use logging::RepeatFilter;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::file::{CacheFile, Section};
use super::origin::{CacheManifest, CacheOrigin, OriginSource};
use super::recorder::{RecordedChange, SaveUrgency};

/// Limits the writes for deferred changes: a file of 200 kB is written every 10 seconds.
const DEFERRED_BYTES_PER_SECOND: f64 = 20_000.0;
/// The longest delay of a deferred change.
const DEFERRED_PAUSE_MAX: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How long the previous configuration stays on disk while Envoy has only a part of the next one.
const PARTIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a slow disk may delay an ACK, and the messages after it.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(1);

/// The state that the file should have.
#[derive(Clone, Default)]
struct Desired {
    sections: Vec<Arc<Section>>,
    /// Increases with each complete change.
    serial: u64,
    /// The serial of the last urgent change.
    urgent: u64,
    /// From when on there must be no file, and why.
    deletion: Option<(Instant, String)>,
}

/// Sends changes to a [`CacheWriter`].
pub(crate) struct CacheUpdates {
    desired: watch::Sender<Desired>,
    attempted: watch::Receiver<u64>,
    logged: RepeatFilter,
}

impl CacheUpdates {
    /// Returns when an urgent change is on disk, unless the disk is slow.
    pub(crate) async fn save(&mut self, change: RecordedChange) {
        match change {
            RecordedChange::Partial(what) => {
                if self.desired.borrow().deletion.is_none() {
                    self.delete_at(Instant::now() + PARTIAL_TIMEOUT, format!("Envoy still waits for {what}"));
                }
            }
            RecordedChange::Complete(sections, urgency) => {
                let Desired { serial, urgent: previous, .. } = *self.desired.borrow();
                let urgent = if urgency == SaveUrgency::Immediate { serial + 1 } else { previous };
                self.desired.send_replace(Desired { sections, serial: serial + 1, urgent, deletion: None });
                if urgency == SaveUrgency::Immediate && Generation::current().phase() == Phase::Serving {
                    self.wait_for_write(urgent, previous).await;
                }
            }
        }
    }

    /// A stalled disk must not keep changes from Envoy. So it gets no time while the `previous` urgent change is unwritten.
    async fn wait_for_write(&mut self, serial: u64, previous: u64) {
        let limit = if *self.attempted.borrow() >= previous { WRITE_WAIT_MAX } else { Duration::ZERO };
        if timeout(limit, self.attempted.wait_for(|attempted| *attempted >= serial)).await.is_err() {
            let warning = "the configuration cache is slow to write: until it has caught up, a restart without a \
                           control plane would undo the last change";
            if self.logged.allows(warning) {
                tracing::warn!("{warning}");
            }
        }
    }

    /// Saves the bootstrap without resources.
    pub(crate) async fn save_bootstrap(&mut self) {
        self.save(RecordedChange::Complete(Vec::new(), SaveUrgency::Deferred)).await;
    }

    /// Deletes the file until the next complete change.
    pub(crate) fn delete_at(&self, time: Instant, why: String) {
        self.desired.send_modify(|desired| desired.deletion = Some((time, why)));
    }
}

/// The task that writes the file.
pub(crate) struct CacheWriter {
    file: Arc<CacheFile>,
    origin: OriginSource,
    bootstrap: Bootstrap,
    desired: watch::Receiver<Desired>,
    attempted: watch::Sender<u64>,
    /// The serial of what is on disk.
    written: u64,
    written_origin: Option<CacheOrigin>,
    next_write: Instant,
    logged: RepeatFilter,
}

impl CacheWriter {
    pub(super) fn new(file: CacheFile, origin: OriginSource, bootstrap: Bootstrap) -> (Self, CacheUpdates) {
        let (sender, desired) = watch::channel(Desired::default());
        let attempted = watch::Sender::new(0);
        let updates =
            CacheUpdates { desired: sender, attempted: attempted.subscribe(), logged: RepeatFilter::default() };
        let file = Arc::new(file);
        let next_write = Instant::now();
        let logged = RepeatFilter::default();
        (
            Self { file, origin, bootstrap, desired, attempted, written: 0, written_origin: None, next_write, logged },
            updates,
        )
    }

    /// Runs until `stop`, and then writes what was deferred.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<()> {
        while !stop.is_cancelled() {
            self.update(false).await;
            tokio::select! {
                Ok(()) = self.desired.changed() => {}
                () = sleep(RELOAD_INTERVAL) => {}
                () = stop.cancelled() => {}
            }
        }
        // After a reload, the file belongs to the successor.
        if Generation::current().phase() == Phase::Serving {
            self.update(true).await;
        }
        Ok(())
    }

    /// Does what is due.
    async fn update(&mut self, is_last: bool) {
        let desired = self.desired.borrow_and_update().clone();
        let is_due = |time| is_last || time <= Instant::now();
        if let Some((_, why)) = desired.deletion.as_ref().filter(|(time, _)| is_due(*time)) {
            self.delete(why).await;
            self.attempted.send_replace(desired.serial);
            return;
        }
        // Otherwise the file would be foreign after a rotation of the CA.
        let has_moved = self.written_origin.is_some() && self.origin.read().await.ok() != self.written_origin;
        let is_outdated = desired.serial > self.written || has_moved;
        if is_outdated && (desired.urgent > *self.attempted.borrow() || is_due(self.next_write)) {
            if let Err(error) = self.write(&desired).await {
                self.report(&format!("could not write the configuration cache, will retry: {}", error.root_cause()));
                self.next_write = Instant::now() + RETRY_PAUSE;
                if desired.urgent > self.written {
                    self.delete("the cache is out of date").await;
                }
            }
            self.attempted.send_replace(desired.serial);
        }
    }

    async fn write(&mut self, desired: &Desired) -> Result<()> {
        let manifest = CacheManifest { origin: self.origin.read().await?, bootstrap: self.bootstrap.clone() };
        let file = Arc::clone(&self.file);
        let sections = desired.sections.clone();
        let encoded = serde_json::to_vec(&manifest)?;
        let len = spawn_blocking(move || file.write(&sections, encoded)).await??;
        let pause = Duration::from_secs_f64(len as f64 / DEFERRED_BYTES_PER_SECOND).min(DEFERRED_PAUSE_MAX);
        (self.written, self.next_write) = (desired.serial, Instant::now() + pause);
        self.written_origin = Some(manifest.origin);
        Ok(())
    }

    async fn delete(&mut self, why: &str) {
        let file = Arc::clone(&self.file);
        match spawn_blocking(move || file.delete()).await.unwrap_or_else(|panic| Err(panic.into())) {
            Ok(true) => tracing::warn!("deleted the configuration cache, so a restart needs the control plane: {why}"),
            Ok(false) => {}
            Err(error) => self.report(&format!("could not delete the configuration cache, although {why}: {error}")),
        }
    }

    fn report(&mut self, error: &str) {
        metrics::counter!("config_cache_errors_total").increment(1);
        // The cause can name a temporary file, which differs each time.
        if self.logged.allows(error.split(':').next().unwrap_or_default()) {
            tracing::error!(file = %self.file.path().display(), "{error}");
        }
    }
}
