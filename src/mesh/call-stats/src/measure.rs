//! The measures by which findings and rollouts count unhealthy calls.

use crate::cause::FailureCause;
use crate::tally::CallTally;

/// A property of calls that are not healthy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Measure {
    Failed,
    /// The calls fail, and the cause is a denial or, with `false`, is none.
    FailedByDenial(bool),
    FailedWith(FailureCause),
    Waiting,
    Cancelled,
    Stalled,
    Unreachable,
    Unanswered,
    ClientError,
    /// The response takes longer than so many milliseconds.
    Slow(f64),
}

/// The calls that have a property, and all calls that could have it.
#[derive(Clone, Copy, Debug, Default)]
pub struct MeasuredCalls {
    pub bad: f64,
    pub all: f64,
}

impl MeasuredCalls {
    /// From 0 to 1; not a number without calls.
    pub fn share(self) -> f64 {
        self.bad / self.all
    }
}

impl Measure {
    pub fn count(self, tally: &CallTally) -> MeasuredCalls {
        let streaming = tally.streaming as f64;
        let (bad, all) = match self {
            Self::Failed => (tally.failed(|_| true), tally.calls() + streaming),
            Self::FailedByDenial(is_denial) => {
                (tally.failed(|it| it.is_denial() == is_denial), tally.calls() + streaming)
            }
            Self::FailedWith(cause) => (tally.failed(|it| it == cause), tally.calls() + streaming),
            Self::Waiting => (tally.waiting as f64, tally.waiting as f64 + tally.responses() + streaming),
            Self::Cancelled => (tally.cancelled as f64, tally.calls()),
            Self::Stalled => (tally.stalled as f64, tally.stalled as f64 + tally.activity()),
            Self::Unreachable => (tally.failed_connects as f64, tally.failed_connects as f64 + tally.calls()),
            Self::Unanswered => (tally.unanswered as f64, tally.activity()),
            Self::ClientError => (tally.client_errors as f64, tally.calls()),
            Self::Slow(limit_ms) => (tally.responses_after(limit_ms), tally.responses()),
        };
        MeasuredCalls { bad, all: all.max(bad) }
    }
}
