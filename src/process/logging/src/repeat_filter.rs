//! Keeps a retry loop from filling the log.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Lets each message of a retry loop through once in ten minutes.
#[derive(Debug, Default)]
pub struct RepeatFilter(VecDeque<(String, Instant)>);

impl RepeatFilter {
    const REMINDER: Duration = Duration::from_mins(10);
    /// Enough for a different error of each replica. Beyond it, the oldest message is logged again.
    const MESSAGES_MAX: usize = 16;

    /// Whether to log this message now.
    pub fn allows(&mut self, message: &str) -> bool {
        let is_new = !self.0.iter().any(|(known, at)| known == message && at.elapsed() < Self::REMINDER);
        if is_new {
            self.0.push_front((message.to_owned(), Instant::now()));
            self.0.truncate(Self::MESSAGES_MAX);
        }
        is_new
    }
}
