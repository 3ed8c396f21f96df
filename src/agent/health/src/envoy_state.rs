//! Whether Envoy is ready, also while it is too busy to say so.
//!
//! The main thread of Envoy serves the admin API and applies configuration, which can take minutes in a large mesh. Its workers
//! serve traffic meanwhile. So the last answer holds while the main thread uses the CPU.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;
use background::Backoff;
use envoy_process::{AdminAddress, AdminClient};
use http::StatusCode;
use tokio::sync::{Semaphore, watch};

/// How long a probe waits for Envoy. The kubelet waits 3 seconds for the probe.
const ANSWER_WAIT: Duration = Duration::from_secs(1);
/// A main thread that works for this long without answering is in an endless loop, and the proxy is not ready.
const BUSY_MAX: Duration = Duration::from_mins(10);
/// How often a working Envoy is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// Envoy is frozen after so many times [`ANSWER_WAIT`] without a sign of life.
const MISSES_MAX: u32 = 5;
/// The pauses between the checks of a worker that is awake.
const WORKER_CHECKS: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(20));
/// The CPU time, in ticks of 10 ms, after which a worker that never sleeps has applied a change.
const WORKER_TICKS: u64 = 3;

/// The status and text of `/ready`.
pub(crate) type ReadyAnswer = (StatusCode, String);

/// Asks Envoy's admin API.
#[derive(Debug)]
pub(crate) struct EnvoyState {
    admin: AdminClient,
    /// Set when Envoy has been started.
    pub(crate) process_id: OnceLock<u32>,
    /// Limits the open requests to one, which outlives the probe that has sent it.
    request: Arc<Semaphore>,
    /// `None` if the last request has failed.
    last: watch::Sender<Option<ReadyAnswer>>,
}

impl EnvoyState {
    pub(crate) fn new(address: &AdminAddress) -> Result<Self> {
        let admin = AdminClient::new(address, BUSY_MAX)?;
        let request = Arc::new(Semaphore::new(1));
        Ok(Self { admin, process_id: OnceLock::new(), request, last: watch::Sender::default() })
    }

    /// Envoy's answer; `None` if it is dead or hung.
    pub(crate) async fn ask(&self) -> Option<ReadyAnswer> {
        self.shows_life().await.then(|| self.last.borrow().clone())?
    }

    /// Returns when Envoy has neither answered nor worked for several seconds. Without the `/proc` of Envoy, it never returns.
    pub(crate) async fn wait_until_frozen(&self) {
        let mut misses = 0;
        while misses < MISSES_MAX {
            if misses == 0 {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
            misses = if self.main_thread().is_none() || self.shows_life().await { 0 } else { misses + 1 };
        }
    }

    /// Returns when each worker has applied what the main thread has passed to it so far.
    ///
    /// That wakes the worker. So it is done when it sleeps again, or has had the CPU for many turns of its event loop.
    pub(crate) async fn wait_for_workers(&self) {
        let threads = self.process_id.get().and_then(|id| std::fs::read_dir(format!("/proc/{id}/task")).ok());
        let paths = threads.into_iter().flatten().flatten().map(|thread| thread.path().join("stat"));
        let mut busy = Vec::from_iter(paths.filter_map(|path| Some((ThreadActivity::read(&path)?, path))));
        busy.retain(|(first, _)| first.is_worker && !first.is_sleeping);
        let mut backoff = WORKER_CHECKS;
        while !busy.is_empty() {
            tokio::time::sleep(backoff.next_pause()).await;
            let is_behind = |now: ThreadActivity, first: &ThreadActivity| {
                !now.is_sleeping && now.cpu_ticks < first.cpu_ticks + WORKER_TICKS
            };
            busy.retain(|(first, path)| ThreadActivity::read(path).is_some_and(|now| is_behind(now, first)));
        }
    }

    /// Whether a request ends, or the main thread works meanwhile.
    async fn shows_life(&self) -> bool {
        let mut answers = self.last.subscribe();
        let before = self.main_thread();
        if let Ok(permit) = Arc::clone(&self.request).try_acquire_owned() {
            let admin = self.admin.clone();
            let last = self.last.clone();
            tokio::spawn(async move {
                let answer = read(&admin).await.inspect_err(|error| tracing::debug!(%error, "Envoy does not answer"));
                drop(permit);
                last.send_replace(answer.ok());
            });
        }
        let has_answered = tokio::time::timeout(ANSWER_WAIT, answers.changed()).await.is_ok();
        let is_busy = || before.zip(self.main_thread()).is_some_and(|(before, now)| now.has_worked_since(before));
        has_answered || is_busy()
    }

    fn main_thread(&self) -> Option<ThreadActivity> {
        let id = self.process_id.get()?;
        ThreadActivity::read(Path::new(&format!("/proc/{id}/task/{id}/stat")))
    }
}

async fn read(admin: &AdminClient) -> Result<ReadyAnswer> {
    let response = admin.get("/ready").await?;
    Ok((response.status(), response.text().await?))
}

#[derive(Clone, Copy)]
struct ThreadActivity {
    /// Whether the thread runs, or waits for a CPU, as it does under a CPU limit.
    is_runnable: bool,
    /// Whether it waits for an event. A stopped thread neither runs nor sleeps.
    is_sleeping: bool,
    is_worker: bool,
    cpu_ticks: u64,
}

impl ThreadActivity {
    /// Reads `comm`, `state`, `utime` and `stime` of `proc_pid_stat(5)`.
    fn read(path: &Path) -> Option<Self> {
        let stat = std::fs::read_to_string(path).ok()?;
        let (name, fields) = stat.rsplit_once(") ")?;
        let mut fields = fields.split(' ');
        let state = fields.next()?;
        let cpu_ticks = fields.skip(10).take(2).map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<u64>>()?;
        Some(Self {
            is_runnable: state == "R",
            is_sleeping: state == "S",
            is_worker: name.contains("(wrk:"),
            cpu_ticks,
        })
    }

    fn has_worked_since(self, before: Self) -> bool {
        self.is_runnable || self.cpu_ticks > before.cpu_ticks
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Stdio;
    use std::sync::atomic::{AtomicBool, Ordering};

    use nix::sys::signal::{Signal, kill};
    use nix::sys::wait::{WaitPidFlag, waitpid};

    use super::*;

    #[tokio::test]
    async fn a_silent_envoy_stays_ready_only_while_it_works() {
        static HAS_ANSWERED: AtomicBool = AtomicBool::new(false);
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("admin");
        let once =
            async || if HAS_ANSWERED.swap(true, Ordering::Relaxed) { std::future::pending().await } else { "LIVE" };
        let listener = tokio::net::UnixListener::bind(&socket).unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(once)).into_future());
        let busy =
            tokio::process::Command::new("sh").args(["-c", "while :; do :; done"]).kill_on_drop(true).spawn().unwrap();
        let envoy = EnvoyState::new(&AdminAddress::Socket(socket.display().to_string())).unwrap();
        let id = *envoy.process_id.get_or_init(|| busy.id().unwrap());
        envoy.ask().await;
        envoy.last.subscribe().wait_for(Option::is_some).await.unwrap();
        assert_eq!(envoy.ask().await, Some((StatusCode::OK, "LIVE".to_owned())));

        let id = nix::unistd::Pid::from_raw(id.try_into().unwrap());
        kill(id, Signal::SIGSTOP).unwrap();
        waitpid(id, Some(WaitPidFlag::WUNTRACED)).unwrap();
        assert_eq!(envoy.ask().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_is_applied_when_each_worker_sleeps_or_has_worked() {
        for script in ["read -r _", "while :; do :; done"] {
            let script = format!("printf wrk:worker_0 > /proc/$$/comm; kill -STOP $$; {script}");
            let mut command = tokio::process::Command::new("sh");
            let worker = command.args(["-c", &script]).stdin(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
            let envoy = EnvoyState::new(&AdminAddress::Socket("unused".to_owned())).unwrap();
            let id = *envoy.process_id.get_or_init(|| worker.id().unwrap());
            let id = nix::unistd::Pid::from_raw(id.try_into().unwrap());
            waitpid(id, Some(WaitPidFlag::WUNTRACED)).unwrap();
            let mut applied = std::pin::pin!(envoy.wait_for_workers());
            assert!(tokio::time::timeout(Duration::from_secs(10), &mut applied).await.is_err(), "{script}");
            kill(id, Signal::SIGCONT).unwrap();
            applied.await;
        }
    }
}
