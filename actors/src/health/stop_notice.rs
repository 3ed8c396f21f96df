//! Handles the notice that a proxy is about to stop. Without the notice, callers would find out only when the proxy no
//! longer answers, because its Dataplane stays for a while after its stream has ended.

use std::sync::Arc;

use http::HeaderMap;
use model::Timestamp;
use xds::health::stopping;

use super::update::{Reporter, update};
use crate::admission::admit_reporter;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::proxy_id::ProxyId;

/// Removes the proxy from the endpoints of its services. `kuma-dp` requests this only for an inline Dataplane, which it
/// registers again at its next start.
pub(crate) async fn handle_stop_notice(
    shared: &SharedContext,
    headers: &HeaderMap,
    id: &ProxyId,
    agent_id: &str,
) -> Result<(), AdmissionError> {
    let token = PresentedToken::from_headers(headers, Timestamp::now())?;
    let (_, grants) = admit_reporter(shared, Arc::clone(&token), id)?;
    let reporter = Reporter { stops: true, ..Reporter::new(id, &token, grants, agent_id) };
    reporter.check_now(shared)?;
    update(shared, &reporter, stopping).await;
    Ok(())
}
