//! Decides whether the name of a port gives its protocol.
//!
//! It does in a new installation. In an older one, that would change running services, so it waits for the setting.

use kubernetes_client::API_BACKOFF;
use model::kinds::config::Record;
use model::registry::{DATAPLANE, MESH_SERVICE};
use store::{Store, Txn};

use crate::view::PortNames;
use crate::work::is_generated;

/// The Config that exists if the installation was new when a control plane first asked.
const MARKER: Record<bool> = Record::fixed("kuma-protocol-from-port-name");

/// `setting` is `runtime.kubernetes.protocolFromPortName`, if it is set. Call this before any resource is generated.
pub(super) async fn decide(store: &dyn Store, setting: Option<bool>) -> PortNames {
    let marker = MARKER.key();
    let mut backoff = API_BACKOFF;
    loop {
        let state = store.snapshot();
        let is_in_use = [DATAPLANE, MESH_SERVICE]
            .into_iter()
            .any(|kind| state.list_kind(kind).any(|resource| is_generated(resource)));
        match (setting, state.get(&marker)) {
            (Some(false), _) => return PortNames::Ignored,
            (_, Some(_)) => return PortNames::Used,
            (Some(true), None) if is_in_use => return PortNames::Used,
            (None, None) if is_in_use => return PortNames::Undecided,
            (_, None) => {}
        }
        let Ok(txn) = Txn::new().put_record(&MARKER, &true) else { return PortNames::Undecided };
        match store.commit(txn).await {
            Ok(_) => return PortNames::Used,
            Err(error) => tracing::warn!(%error, "could not record that this installation is new, will retry"),
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}
