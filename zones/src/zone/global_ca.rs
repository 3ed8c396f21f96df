//! Updates the CAs that a zone trusts when the global control plane rotates its CA.
//!
//! The CA update arrives as a resource, so every replica of the zone gets the update, even if the replica's CA file is
//! read-only.

use credential_files::CredentialFile;
use identity::x509::CaUpdate;
use model::registry::CONFIG;
use store::{KindFilter, State, Store};

/// Applies the stored CA update to the configured CAs. An update from a previous global control plane has no effect.
pub(super) fn updated(state: &State, configured: String) -> String {
    state.record(&CaUpdate::RECORD).map(|update| update.applied_to(&configured)).unwrap_or(configured)
}

/// Writes CA updates to the CA file, if there is one. A replica then trusts the new CA even if it starts with an empty store.
/// Never returns.
pub(super) async fn update_file(store: &dyn Store, ca_file: Option<&CredentialFile>) {
    if let Some(file) = ca_file {
        let mut events = store.watch(Some(store.snapshot().revision()), KindFilter::Only(vec![CONFIG]));
        let mut last = None;
        loop {
            if let Some(update) =
                store.snapshot().record(&CaUpdate::RECORD).filter(|update| last.as_ref() != Some(update))
            {
                if let Err(error) = file.apply(&update) {
                    tracing::warn!("the new CA of the global control plane is used, but {error}");
                }
                last = Some(update);
            }
            if events.next().await.is_none() {
                break;
            }
        }
    }
    std::future::pending().await
}
