//! The thread that syncs the log to disk. One sync covers all pending writes (group commit). While there are no writes,
//! the thread periodically probes the disk to check that it still works.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use openraft::storage::LogFlushed;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::format::raft_types::TypeConfig;
use crate::health::HealthTracker;
use crate::latency::Latency;
use crate::storage::wal::Wal;

/// How long after the last write the hints are synced. Hints are values that a normal sync may skip (see
/// [`Wal::hint`]), and the commit index is one of them. If the commit index were lost, a replica that restarts without
/// its peers would serve an older state than before. For example, a revoked token could be valid again.
const HINT_SYNC_DELAY: Duration = Duration::from_millis(500);

/// How often an idle disk is probed.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// A request to sync the log, with the callback or channel that receives the result.
pub(crate) enum Job {
    /// openraft waits for appended entries to become durable.
    Log(LogFlushed<TypeConfig>),
    /// The log waits for a new vote or a truncation to become durable.
    Wait(oneshot::Sender<io::Result<()>>),
}

impl Job {
    /// Reports the result.
    pub(crate) fn complete(self, synced: &io::Result<()>) {
        let result = match synced {
            Ok(()) => Ok(()),
            Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
        };
        match self {
            Self::Log(callback) => callback.log_io_completed(result),
            // Ignore the error if the caller is no longer waiting.
            Self::Wait(done) => drop(done.send(result)),
        }
    }
}

/// The job queue of the thread that syncs the log. After one failed sync, all later jobs fail too, because a later sync
/// cannot recover data that the disk has lost.
#[derive(Clone)]
pub(crate) struct Flusher {
    queue: Arc<dyn Fn(Job) -> io::Result<()> + Send + Sync>,
}

impl std::fmt::Debug for Flusher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Flusher").finish_non_exhaustive()
    }
}

impl Flusher {
    /// Starts the thread, which ends when the last clone of the flusher is dropped.
    pub(crate) fn start(wal: Arc<Wal>, latency: Latency, health: HealthTracker) -> io::Result<Self> {
        let (jobs, queue): (Sender<Job>, _) = channel();
        std::thread::Builder::new()
            .name("raft-flusher".to_owned())
            .spawn(move || flush(&wal, &queue, &latency, &health))?;
        Ok(Self::to(move |job| jobs.send(job).map_err(|_| io::Error::other("flusher stopped"))))
    }

    /// Creates a flusher that passes its jobs to `queue`. The simulation uses this to replace the thread.
    pub(crate) fn to(queue: impl Fn(Job) -> io::Result<()> + Send + Sync + 'static) -> Self {
        Self { queue: Arc::new(queue) }
    }

    pub(crate) fn queue(&self, job: Job) -> io::Result<()> {
        (self.queue)(job)
    }
}

fn flush(wal: &Wal, queue: &Receiver<Job>, latency: &Latency, health: &HealthTracker) {
    let mut synced = Ok(());
    let probe_until_next_job = || loop {
        match queue.recv_timeout(PROBE_INTERVAL) {
            // A failed probe loses no log data, so it is only reported to the health tracker and does not stop the
            // replica.
            Err(RecvTimeoutError::Timeout) => drop(health.track_sync(|| wal.probe())),
            job => return job.ok(),
        }
    };
    let mut next = probe_until_next_job();
    while let Some(first) = next {
        let mut jobs = vec![first];
        jobs.extend(queue.try_iter());
        if synced.is_ok() {
            let start = Instant::now();
            synced = health.track_sync(|| wal.sync());
            latency.record(start.elapsed());
        }
        if let Err(error) = &synced {
            tracing::error!(%error, "could not sync the log, stopping the replica");
        }
        for job in jobs {
            job.complete(&synced);
        }
        next = match queue.recv_timeout(HINT_SYNC_DELAY) {
            Err(RecvTimeoutError::Timeout) => {
                synced = synced.and_then(|()| health.track_sync(|| wal.sync_hints()));
                probe_until_next_job()
            }
            job => job.ok(),
        };
    }
}
