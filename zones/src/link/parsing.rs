//! Parses the resources of a message in short steps, so that a sender takes neither a thread of others nor much memory.

use std::time::{Duration, Instant};

use limits::ParsingRoom;

use super::inbox::InboxError;
use super::message::ReceivedResource;

/// A step ends with the resource that is parsed after this time.
const STEP: Duration = Duration::from_millis(10);

static ROOM: ParsingRoom = ParsingRoom::new();

type Resources = Box<dyn ExactSizeIterator<Item = Result<ReceivedResource, InboxError>> + Send>;

/// Resources that are not parsed yet.
pub(crate) struct Unparsed {
    rest: Option<Resources>,
    message_len: usize,
}

impl Unparsed {
    /// `resources` parses them one by one out of a message of so many bytes.
    pub(crate) fn new(resources: Resources, message_len: usize) -> Self {
        Self { rest: Some(resources), message_len }
    }

    /// The next ones; `None` after the last.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ReceivedResource>>, InboxError> {
        let Some(mut rest) = self.rest.take().filter(|rest| rest.len() > 0) else { return Ok(None) };
        let step = move || {
            let (started, mut parsed) = (Instant::now(), Vec::new());
            for resource in rest.by_ref() {
                parsed.push(resource?);
                if started.elapsed() > STEP {
                    break;
                }
            }
            Ok::<_, InboxError>((parsed, rest))
        };
        let (parsed, rest) = ROOM.run(self.message_len, step).await??;
        self.rest = Some(rest);
        Ok(Some(parsed))
    }
}
