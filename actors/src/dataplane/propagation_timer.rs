//! Measures the time from the commit of a change until the proxy acknowledges the change, in total and for each step.

use std::collections::VecDeque;
use std::time::Duration;

use model::Timestamp;
use tokio::time::Instant;

use crate::metrics::{DELIVERY, HOP_ACK, HOP_GENERATE, HOP_WAKE};
use crate::propagation::commit_latency::CommitLatency;
use crate::publisher::PublishedView;

/// Maximum number of unacknowledged views that are timed.
const VIEWS_LEN_MAX: usize = 16;

/// A view whose configuration is not yet acknowledged.
#[derive(Debug)]
struct View {
    revision: u64,
    propagation: metrics::Histogram,
    /// The commit time. `None` for the first view of a stream, because that view may have been committed long before the proxy
    /// connected.
    committed_at: Option<Timestamp>,
    is_changed: bool,
    made_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct PropagationTimer {
    views: VecDeque<View>,
    /// The revision of the newest view that was timed.
    newest: u64,
}

impl PropagationTimer {
    /// Records that the configuration for a view was generated; generation began at `started`. Only the first configuration of
    /// each view is recorded. Later ones, for example after a certificate renewal, are ignored.
    pub(super) fn record_generation(&mut self, published: &PublishedView, started: Instant, is_changed: bool) {
        if published.revision.0 <= self.newest {
            return;
        }
        let committed_at = (self.newest > 0).then_some(published.committed_at);
        self.newest = published.revision.0;
        let made_at = Instant::now();
        if committed_at.is_some() {
            HOP_WAKE.record(started.saturating_duration_since(published.folded_at).as_secs_f64());
        }
        HOP_GENERATE.record(made_at.saturating_duration_since(started).as_secs_f64());
        if self.views.len() < VIEWS_LEN_MAX {
            let revision = published.revision.0;
            let propagation = published.propagation.clone();
            self.views.push_back(View { revision, propagation, committed_at, is_changed, made_at });
        }
    }

    /// Records that the proxy has answered (with ACK or NACK) all responses up to `revision`. Returns the number of views whose
    /// measurement is now complete.
    pub(super) fn record_answer(&mut self, revision: u64, latency: &CommitLatency) -> usize {
        let before = self.views.len();
        while let Some(view) = self.views.pop_front_if(|view| view.revision <= revision) {
            HOP_ACK.record(view.made_at.elapsed().as_secs_f64());
            if view.is_changed {
                DELIVERY.record(server::measure::elapsed_ms(view.made_at));
            }
            let Some(committed_at) = view.committed_at else { continue };
            let total = clock::now().duration_since(committed_at).as_secs_f64().max(0.0);
            view.propagation.record(total);
            latency.record(Duration::from_secs_f64(total));
        }
        before - self.views.len()
    }
}
