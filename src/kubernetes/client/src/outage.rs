//! Times without the API server, told once each: all watches notice at the same time.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// Whether the API server is away, and since when.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    began: Mutex<Option<Instant>>,
}

impl Outage {
    /// Notes that a request did not reach it.
    pub(crate) fn begin(&self, reason: &dyn std::fmt::Display) {
        let mut began = self.began.lock().unwrap_or_else(PoisonError::into_inner);
        if began.is_none() {
            *began = Some(Instant::now());
            tracing::warn!(%reason, "the API server of Kubernetes does not answer; the last known resources stay in effect");
        }
    }

    /// Notes that it answered.
    pub(crate) fn end(&self) {
        if let Some(began) = self.began.lock().unwrap_or_else(PoisonError::into_inner).take() {
            let seconds = began.elapsed().as_secs();
            tracing::info!(seconds, "the API server of Kubernetes answers again");
        }
    }
}
