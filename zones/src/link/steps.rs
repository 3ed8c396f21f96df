//! Parses and validates the resources of a message in short steps, so that a sender takes neither a thread of others nor much
//! memory.

use std::time::Duration;

use limits::{Budget, ParsingRoom};
use tokio::time::Instant;

use super::inbox::InboxError;
use super::message::ReceivedResource;

/// A step ends with the resource that is done after this time.
const STEP: Duration = Duration::from_millis(10);

static ROOM: ParsingRoom = ParsingRoom::new();

type Results<T> = Box<dyn ExactSizeIterator<Item = Result<T, InboxError>> + Send>;

/// Resources that are not parsed yet.
pub(crate) type Unparsed = Steps<ReceivedResource>;

/// Work on resources that is not done yet.
pub(crate) struct Steps<T> {
    rest: Option<Results<T>>,
    len: usize,
}

impl<T: Send + 'static> Steps<T> {
    /// `results` makes them one by one. All together take about as long as parsing `len` bytes.
    pub(crate) fn new(results: Results<T>, len: usize) -> Self {
        Self { rest: Some(results), len }
    }

    /// The next ones; `None` after the last. Usual resources are free, but a step that one resource has made long is charged.
    pub(super) async fn next(&mut self, budget: Option<&Budget>) -> Result<Option<Vec<T>>, InboxError> {
        let Some(mut rest) = self.rest.take().filter(|rest| rest.len() > 0) else { return Ok(None) };
        if let Some(budget) = budget {
            budget.available().await;
        }
        let budget = budget.cloned();
        let step = move || {
            let (started, mut done) = (Instant::now(), Vec::new());
            for result in rest.by_ref() {
                done.push(result?);
                if started.elapsed() > STEP {
                    break;
                }
            }
            if let Some(budget) = budget.filter(|_| started.elapsed() > 2 * STEP) {
                budget.charge_work(started);
            }
            Ok::<_, InboxError>((done, rest))
        };
        let (done, rest) = ROOM.run(self.len, step).await??;
        self.rest = Some(rest);
        Ok(Some(done))
    }
}
