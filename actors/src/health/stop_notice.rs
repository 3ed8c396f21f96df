//! A proxy reports that it is about to stop. Without the report, callers would notice only when it no longer answers:
//! its Dataplane stays for a while after its stream has ended.

use std::sync::Arc;

use http::HeaderMap;
use model::kinds::dataplane::Registration;
use model::{Resource, Timestamp};
use xds::health::stopping;

use super::update::{Reporter, update};
use crate::admission::{AdmissionError, PresentedToken, admit_reporter};
use crate::context::SharedContext;
use crate::proxy_id::ProxyId;

/// Removes the proxy from the endpoints of its services. `kuma-dp` asks for that only with an inline Dataplane, which is
/// replaced at its next start.
pub(crate) async fn take_from_service(
    shared: &SharedContext,
    headers: &HeaderMap,
    id: &ProxyId,
) -> Result<(), AdmissionError> {
    let token = PresentedToken::of(headers, Timestamp::now())?;
    let (_, grants) = admit_reporter(shared, Arc::clone(&token), id)?;
    let reporter = Reporter::new(id, &token, grants);
    // Only the next registration undoes the notice. A Dataplane that a user has written since would stay out of service.
    let is_own = |stored: &Arc<Resource>| match reporter.shared_token {
        Some(_) => reporter.has_registered(stored) == Some(true),
        // Proxies need no token, so none is recorded.
        None if token.id().is_empty() => stored.meta.owner.is_some(),
        None => stored.status::<Registration>().is_some_and(|registration| !registration.token_id.is_empty()),
    };
    if !shared.store.snapshot().get(&id.dataplane()).is_none_or(is_own) {
        return Err(AdmissionError::NotRegistered(id.clone()));
    }
    update(shared, &reporter, stopping).await;
    Ok(())
}
