//! Tells a starting `kuma-dp` whether its instance has become an endpoint that other proxies can call. `kuma-dp` does not
//! report readiness before then.

use std::sync::Arc;

use http::HeaderMap;
use model::Timestamp;
use model::kinds::dataplane::Presence;
use xds::health::pending_probes;

use super::update::Reporter;
use crate::admission::admit_reporter;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::proxy_id::ProxyId;

/// Whether the store shows that a proxy has finished starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstanceState {
    /// The proxy has its configuration, and its probes have passed.
    InService,
    /// The proxy receives no calls yet. The list contains the hosts and ports whose probes have not passed, and may be empty.
    OutOfService(Vec<(String, u16)>),
    /// The store has no quorum, or is unreachable.
    Unknown,
}

pub(crate) async fn read_instance_state(
    shared: &SharedContext,
    headers: &HeaderMap,
    id: &ProxyId,
    agent_id: &str,
) -> Result<InstanceState, AdmissionError> {
    let token = PresentedToken::from_headers(headers, Timestamp::now())?;
    let (_, grants) = admit_reporter(shared, Arc::clone(&token), id)?;
    let reporter = Reporter::new(id, &token, grants, agent_id);
    let Ok(state) = shared.store.caught_up().await else { return Ok(InstanceState::Unknown) };
    // Ignore a Dataplane that a previous `kuma-dp` process has registered: its state says nothing about the process that is
    // asking.
    let own =
        state.get(&id.dataplane()).filter(|it| !reporter.is_registered_by_other_agent(it) && reporter.may_probe(it));
    let Some(stored) = own else { return Ok(InstanceState::OutOfService(Vec::new())) };
    reporter.check(shared, &state, stored)?;
    let probes = shared.settings.health.and(stored.spec()).map(pending_probes).unwrap_or_default();
    let is_in_service = probes.is_empty() && Presence::from_dataplane(stored) == Presence::Serving;
    Ok(if is_in_service { InstanceState::InService } else { InstanceState::OutOfService(probes) })
}
