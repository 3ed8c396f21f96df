//! Limits the lines of the log that clients can cause, so that they do not fill the disk.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);

/// How often one message may be logged.
#[derive(Debug)]
pub struct LogLimit {
    lines_max: u32,
    /// When the current minute began, and its lines so far.
    minute: Mutex<Option<(Instant, u32)>>,
}

impl LogLimit {
    /// For a warning that says the same each time.
    pub const fn once_a_minute() -> Self {
        Self { lines_max: 1, minute: Mutex::new(None) }
    }

    /// For the reasons why clients are refused: 120 a minute.
    pub const fn for_refusals() -> Self {
        Self { lines_max: 120, minute: Mutex::new(None) }
    }

    /// Whether another line may be logged now. It is counted.
    pub fn allows(&self) -> bool {
        self.allows_at(Instant::now())
    }

    fn allows_at(&self, now: Instant) -> bool {
        let mut minute = self.minute.lock().unwrap_or_else(PoisonError::into_inner);
        minute.take_if(|(began, _)| now.duration_since(*began) >= MINUTE);
        let (_, lines) = minute.get_or_insert((now, 0));
        *lines = lines.saturating_add(1);
        *lines <= self.lines_max
    }
}

/// The start of the reason for a refusal. It can quote what the client sent, and is kept until the client reads it.
pub fn short_reason(reason: &impl ToString) -> String {
    const LEN_MAX: usize = 512;
    let mut text = reason.to_string();
    text.truncate(text.floor_char_boundary(LEN_MAX));
    text.shrink_to_fit();
    text
}

/// Prints only as many panics as refusals are logged. Servers survive those of their requests, so a client could repeat one.
pub fn limit_panic_messages() {
    static MESSAGES: LogLimit = LogLimit::for_refusals();
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if MESSAGES.allows() {
            print(panic);
        }
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minute_has_a_limited_number_of_lines() {
        for (limit, lines) in [(LogLimit::once_a_minute(), 1), (LogLimit::for_refusals(), 120)] {
            let now = Instant::now();
            let allowed = |at| (0..1000).filter(|_| limit.allows_at(at)).count();
            assert_eq!([now, now + MINUTE / 2, now + MINUTE].map(allowed), [lines, 0, lines]);
        }
    }

    #[test]
    fn a_long_reason_is_truncated() {
        assert_eq!((short_reason(&"short").as_str(), short_reason(&"€".repeat(1000)).len()), ("short", 510));
    }
}
