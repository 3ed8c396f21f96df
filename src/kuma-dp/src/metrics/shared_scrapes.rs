//! One scrape at a time. Everybody can ask for metrics, and each scrape costs the proxy and the workload memory and time.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use tokio::sync::broadcast;

/// Where the running scrape will send its result. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedScrapes(Arc<Mutex<Option<broadcast::WeakSender<Bytes>>>>);

impl SharedScrapes {
    /// The result of the scrape that is running, or else of `scrape`.
    pub(super) async fn get(&self, scrape: impl Future<Output = String> + Send + 'static) -> Bytes {
        self.join_or_start(scrape).recv().await.unwrap_or_default()
    }

    fn join_or_start(&self, scrape: impl Future<Output = String> + Send + 'static) -> broadcast::Receiver<Bytes> {
        let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(sender) = running.as_ref().and_then(broadcast::WeakSender::upgrade) {
            return sender.subscribe();
        }
        let (sender, result) = broadcast::channel(1);
        *running = Some(sender.downgrade());
        let running = Arc::clone(&self.0);
        // A task of its own: a client that disconnects must not make room for a second scrape.
        tokio::spawn(async move {
            let text = scrape.await;
            *running.lock().unwrap_or_else(PoisonError::into_inner) = None;
            drop(sender.send(text.into()));
        });
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn clients_that_ask_together_share_one_scrape() {
        let scrapes = SharedScrapes::default();
        let get = |text: &'static str| scrapes.get(async move { text.to_owned() });
        assert_eq!(tokio::join!(get("first"), get("second")), ("first".into(), "first".into()));
        assert_eq!(get("later").await, "later");
    }
}
