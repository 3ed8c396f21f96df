//! Notifies open streams when the signing keys or revocation lists of dataplane tokens change.

use std::sync::Arc;

use identity::token::JoinedMember;
use model::kinds::references::is_reserved_for_tokens;
use model::registry::{CONFIG, GLOBAL_SECRET, SECRET};
use store::{Event, KindFilter};

use crate::context::SharedContext;

/// Makes all open streams recheck their tokens when a Secret with signing keys or revocation lists changes, or when the
/// membership of a joined machine is revoked.
pub(crate) async fn follow(shared: Arc<SharedContext>) {
    let mut watch = shared.store.watch(None, KindFilter::Only(vec![SECRET, GLOBAL_SECRET, CONFIG]));
    while let Some(event) = watch.next().await {
        let is_concerned = match event {
            Event::Snapshot(_) => true,
            Event::Batch(batch) => batch
                .changes
                .iter()
                .any(|change| is_reserved_for_tokens(&change.key.name) || JoinedMember::is_revoked_by(change)),
        };
        if is_concerned {
            shared.token_secrets.send_modify(|count| *count += 1);
        }
    }
}
