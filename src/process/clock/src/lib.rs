//! The time of day, read in one place so that it can follow Tokio's paused clock.
//!
//! Durations are measured with [`tokio::time::Instant`], which follows that clock by itself. `clippy.toml` bans all other clocks.

use std::collections::HashMap;
use std::sync::{OnceLock, PoisonError, RwLock};

use jiff::Timestamp;
use tokio::runtime::{self, Handle};
use tokio::time::Instant;

/// The runtimes that run in simulated time. Tests can share a process, and a runtime can have several threads.
static SIMULATIONS: OnceLock<RwLock<HashMap<runtime::Id, Origin>>> = OnceLock::new();

/// One moment on both clocks of a simulation.
#[derive(Clone, Copy)]
struct Origin {
    time: Timestamp,
    instant: Instant,
}

/// The time of the system, or of the simulation that the caller runs in.
#[expect(clippy::disallowed_methods, reason = "the one place that reads the system clock")]
pub fn now() -> Timestamp {
    find_origin().map_or_else(Timestamp::now, |origin| origin.time + origin.instant.elapsed())
}

/// Sets [`now`] to `time` for the current runtime, and lets it advance only with Tokio's clock from then on. Another call is a jump
/// of the system clock.
///
/// # Panics
///
/// Outside a Tokio runtime.
pub fn simulate_from(time: Timestamp) {
    let origin = Origin { time, instant: Instant::now() };
    let simulations = SIMULATIONS.get_or_init(RwLock::default);
    simulations.write().unwrap_or_else(PoisonError::into_inner).insert(Handle::current().id(), origin);
}

fn find_origin() -> Option<Origin> {
    let simulations = SIMULATIONS.get()?;
    let runtime = Handle::try_current().ok()?.id();
    simulations.read().unwrap_or_else(PoisonError::into_inner).get(&runtime).copied()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn simulated_time_follows_the_paused_clock_on_all_threads_of_its_runtime() {
        simulate_from(Timestamp::UNIX_EPOCH);
        tokio::time::advance(Duration::from_mins(30)).await;
        assert_eq!(now().to_string(), "1970-01-01T00:30:00Z");
        assert_eq!(tokio::task::spawn_blocking(now).await.unwrap(), now());
        let elsewhere = std::thread::spawn(now).join().unwrap();
        assert!(elsewhere > "2026-01-01T00:00:00Z".parse().unwrap());
    }
}
