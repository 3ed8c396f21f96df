//! Detects that the system clock was set, or that the machine was suspended. Timers notice neither.

#![expect(clippy::disallowed_methods, reason = "a jump is a difference between the two clocks of the system")]

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::watch;

/// A smaller step of the clock does not count as a jump.
pub const CLOCK_JUMP_MIN: Duration = Duration::from_secs(5);

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A receiver that changes within a second of each later jump. It is never closed. One thread serves the whole process.
pub fn watch_clock_jumps() -> watch::Receiver<()> {
    static JUMPS: LazyLock<watch::Sender<()>> = LazyLock::new(|| {
        let start = (SystemTime::now(), Instant::now());
        std::thread::spawn(move || detect(&JUMPS, start));
        watch::Sender::new(())
    });
    JUMPS.subscribe()
}

fn detect(jumps: &watch::Sender<()>, (mut system, mut monotonic): (SystemTime, Instant)) {
    loop {
        std::thread::sleep(CHECK_INTERVAL);
        let (direction, length) = match (system + monotonic.elapsed()).elapsed() {
            Ok(length) => ("forward", length),
            Err(error) => ("back", error.duration()),
        };
        if length >= CLOCK_JUMP_MIN {
            (system, monotonic) = (SystemTime::now(), Instant::now());
            tracing::warn!(direction, seconds = length.as_secs_f64().round(), "the system clock has jumped");
            jumps.send_replace(());
        }
    }
}
