//! Limits the messages that wait for a collector. Envoy goes on sending while a collector does not answer.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::grpc::{Code, Failure};

const BACKLOG_BYTES: usize = 32 << 20;

/// The free bytes of one collector.
#[derive(Debug)]
pub(super) struct Backlog(Arc<Semaphore>);

struct Counted {
    message: Bytes,
    _room: OwnedSemaphorePermit,
}

impl Default for Backlog {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(BACKLOG_BYTES)))
    }
}

impl Backlog {
    /// Counts a message until its last copy is dropped.
    ///
    /// # Errors
    /// If there is no room for it.
    pub(super) fn add(&self, message: Bytes) -> Result<Bytes, Failure> {
        let room = Arc::clone(&self.0).try_acquire_many_owned(u32::try_from(message.len()).unwrap_or(u32::MAX));
        let room = room.map_err(|_| Failure::new(Code::Unavailable, "the collector is too slow"))?;
        Ok(Bytes::from_owner(Counted { message, _room: room }))
    }
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.message
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_messages_wait_for_a_collector() {
        let backlog = Backlog::default();
        let part = backlog.add(vec![0; BACKLOG_BYTES].into()).unwrap().slice(5..);
        assert!(backlog.add("next".into()).is_err());
        drop(part);
        assert!(backlog.add("next".into()).is_ok());
    }
}
