//! A guard for an entry in a ZoneInsight that marks a connection as open. Other instances reject the zone while the entry is
//! open, so the entry must be closed when its gRPC call ends. The zone can cancel that call at any moment.

use std::sync::Arc;

use model::kinds::zone_insight::ZoneInsight;
use store::Store;
use tokio::runtime::Handle;

use super::writes::{self, InsightError, Missing, edit};

type Close = Box<dyn Fn(&mut ZoneInsight) + Send + Sync>;

/// A guard that, when dropped, marks a connection's entry in the ZoneInsight as closed.
pub(crate) struct OpenEntry {
    store: Arc<dyn Store>,
    zone: String,
    close: Option<Close>,
    runtime: Handle,
}

impl OpenEntry {
    /// Writes the entry, and creates the Zone if it does not exist. If the caller drops the future, a background task still
    /// finishes the write, and the entry is then marked as closed.
    pub(crate) async fn write(
        store: &Arc<dyn Store>,
        zone: &str,
        open: impl Fn(&mut ZoneInsight) + Send + Sync + 'static,
        close: impl Fn(&mut ZoneInsight) + Send + Sync + 'static,
    ) -> Result<Self, InsightError> {
        let store = Arc::clone(store);
        let zone = zone.to_owned();
        tokio::spawn(async move {
            edit(&*store, &zone, Missing::Create, open).await?;
            Ok(Self { store, zone, close: Some(Box::new(close)), runtime: Handle::current() })
        })
        .await?
    }

    /// Disarms the guard, so that the entry stays open.
    pub(crate) fn keep(mut self) {
        self.close = None;
    }
}

impl Drop for OpenEntry {
    fn drop(&mut self) {
        let Some(close) = self.close.take() else { return };
        let store = Arc::clone(&self.store);
        let zone = std::mem::take(&mut self.zone);
        self.runtime.spawn(async move { writes::close(&*store, &zone, close).await });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use store::{KindFilter, MemoryStore};

    use super::*;

    #[tokio::test]
    async fn a_cancelled_call_leaves_no_open_entry() {
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
        let mut changes = store.watch(None, KindFilter::All);
        let open = |insight: &mut ZoneInsight| insight.subscriptions.push(Default::default());
        assert!(
            OpenEntry::write(&store, "east", open, |insight| insight.subscriptions.clear()).now_or_never().is_none()
        );
        let is_closed = || {
            store
                .snapshot()
                .spec(&ZoneInsight::key("east"))
                .is_some_and(|insight: &ZoneInsight| insight.subscriptions.is_empty())
        };
        let closed = async { while !is_closed() && changes.next().await.is_some() {} };
        tokio::time::timeout(Duration::from_secs(60), closed).await.unwrap();
    }
}
