//! Builds and updates views of a mesh with the crate `xds`.

use std::sync::Arc;

use controllers::identities::mesh_ca;
use model::kinds::mesh_trust::rollout::TrustStage;
use model::kinds::references::authority_secrets;
use model::registry::{DATAPLANE, GLOBAL_SECRET, MESH, MESH_IDENTITY, MESH_TLS, MESH_TRUST, SECRET};
use model::transition::Transition;
use model::{Change, Key, Kind, Resource};
use store::ChangeBatch;
use xds::{MeshView, Touched};

use crate::identities::is_admin_ca;

/// Whether a batch affects the view of `mesh`.
pub(crate) fn concerns(mesh: &str, batch: &ChangeBatch) -> bool {
    batch.changes.iter().any(|change| MeshView::holds(mesh, &change.key) || is_admin_ca(&change.key))
}

/// Whether a batch can change which certificates proxies need. Changes of Dataplanes are not considered here.
pub(crate) fn decides_identities(batch: &ChangeBatch) -> bool {
    const KINDS: [Kind; 6] = [MESH, MESH_IDENTITY, MESH_TRUST, MESH_TLS, SECRET, GLOBAL_SECRET];
    batch.changes.iter().any(|it| KINDS.contains(&it.key.kind) || Transition::find_mesh(&it.key, false).is_some())
}

/// Whether only the status of a Dataplane has changed. The NACK diagnosis must not consider such a change as a possible cause.
pub(crate) fn is_dataplane_status(change: &Change) -> bool {
    change.key.kind == DATAPLANE && !change.alters_content()
}

/// Updates the view, and returns the affected proxies. A change of a CA affects all proxies, because each proxy's certificate
/// must be checked again.
pub(crate) fn fold(view: &MeshView, changes: &[Change]) -> (MeshView, Touched) {
    let (view, touched) = view.fold(changes);
    let mut secrets = changes.iter().filter(|change| change.key.kind == SECRET);
    let changes_mesh_ca = secrets.any(|change| view.identities().any(|identity| holds_ca_of(identity, &change.key)));
    let changes_admin_ca = changes.iter().any(|change| is_admin_ca(&change.key));
    let ends_distribution = changes.iter().filter(|change| change.key.kind == MESH_TRUST).any(|change| {
        let stage =
            |trust: &Option<Arc<Resource>>| TrustStage::from_trust(trust.as_ref().filter(|trust| trust.is_local())?);
        stage(&change.before) == Some(TrustStage::Distributing) && stage(&change.after) != stage(&change.before)
    });
    let touched = if changes_mesh_ca || ends_distribution || changes_admin_ca { Touched::All } else { touched };
    (view, touched)
}

/// Whether `secret` contains the certificate or key of this MeshIdentity's CA.
fn holds_ca_of(identity: &Resource, secret: &Key) -> bool {
    let own = authority_secrets(identity);
    let given = mesh_ca::provider(identity).and_then(|provider| provider.bundled()?.ca.as_ref());
    let mut references = given.into_iter().flat_map(|ca| [&ca.certificate, &ca.private_key]).flatten();
    own.contains(secret)
        || references.any(|source| source.secret_ref.as_ref().is_some_and(|named| *named.name == *secret.name))
}
