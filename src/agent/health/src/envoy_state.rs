//! Whether Envoy is ready, also while it is too busy to say so.
//!
//! The main thread of Envoy serves the admin API and applies configuration, which can take minutes in a large mesh. Its workers
//! serve traffic meanwhile. So the last answer holds while the main thread uses the CPU.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;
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
        ThreadActivity::parse(&std::fs::read_to_string(format!("/proc/{id}/task/{id}/stat")).ok()?)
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
    cpu_ticks: u64,
}

impl ThreadActivity {
    /// Reads `state`, `utime` and `stime` of `proc_pid_stat(5)`.
    fn parse(stat: &str) -> Option<Self> {
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        let is_runnable = fields.next()? == "R";
        let cpu_ticks = fields.skip(10).take(2).map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<u64>>()?;
        Some(Self { is_runnable, cpu_ticks })
    }

    fn has_worked_since(self, before: Self) -> bool {
        self.is_runnable || self.cpu_ticks > before.cpu_ticks
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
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
}
