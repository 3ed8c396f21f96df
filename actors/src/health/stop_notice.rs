//! Handles the notice that a proxy is about to stop. A Dataplane stays in the store for a while after its proxy's stream has
//! ended. Without the notice, callers would therefore keep sending requests until the proxy no longer answers.

use std::sync::Arc;

use http::HeaderMap;
use xds::health::stopping;

use super::update::{Reporter, update};
use crate::admission::admit_reporter;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::proxy_id::ProxyId;

/// Removes the proxy from the endpoints of its services. The proxy becomes an endpoint again only when `kuma-dp` restarts and
/// registers the Dataplane. `kuma-dp` therefore sends a stop notice only for an inline Dataplane, which it registers itself.
pub(crate) async fn handle_stop_notice(
    shared: &SharedContext,
    headers: &HeaderMap,
    id: &ProxyId,
    agent_id: &str,
) -> Result<(), AdmissionError> {
    let token = PresentedToken::from_headers(headers, clock::now())?;
    let (_, grants) = admit_reporter(shared, Arc::clone(&token), id)?;
    let reporter = Reporter { stops: true, ..Reporter::new(id, &token, grants, agent_id) };
    reporter.check_now(shared)?;
    update(shared, &reporter, stopping).await;
    Ok(())
}
