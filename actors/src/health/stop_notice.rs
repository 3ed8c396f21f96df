//! A proxy reports that it is about to stop. Without the report, callers would notice only when it no longer answers:
//! its Dataplane stays for a while after its stream has ended.

use std::sync::Arc;

use http::HeaderMap;
use model::Timestamp;
use xds::health::stopping;

use super::update::{Reporter, update};
use crate::admission::admit_reporter;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::proxy_id::ProxyId;

/// Removes the proxy from the endpoints of its services. `kuma-dp` asks for that only with an inline Dataplane, which is
/// replaced at its next start.
pub(crate) async fn take_from_service(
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
