//! Counts the open inbound connections of a proxy, from the statistics of its Envoy.

use api_types::{InboundConnections, PortConnections};
use model::Key;
use model::kinds::dataplane::{Dataplane, Inbound, InboundState};
use status::AdminRequest;
use store::State;
use xds::names;

use crate::admin_pages::AdminPageError;
use crate::inspector::Inspector;

impl Inspector {
    /// Asks the Envoy of a proxy for the open connections of each inbound.
    ///
    /// # Errors
    /// If the proxy is unknown or does not answer, or its Envoy has no figure for an inbound.
    pub async fn count_connections(&self, state: &State, key: &Key) -> Result<InboundConnections, AdminPageError> {
        let dataplane = state.spec::<Dataplane>(key).ok_or_else(|| AdminPageError::Unknown(key.clone()))?;
        let page = self.read_admin_page(state, key, AdminRequest::Stats { json: false, used_only: false }).await?;
        let stats = String::from_utf8_lossy(&page);
        let inbounds = dataplane.inbounds().iter().filter(|inbound| inbound.state != InboundState::Ignored);
        let ports = inbounds.map(|inbound| {
            let open = find_open(&stats, inbound).ok_or(AdminPageError::NoListener(inbound.port))?;
            Ok(PortConnections { port: inbound.port, open })
        });
        Ok(InboundConnections { ports: ports.collect::<Result<_, AdminPageError>>()? })
    }
}

fn find_open(stats: &str, inbound: &Inbound) -> Option<u64> {
    let gauge = format!("listener.{}.downstream_cx_active: ", names::inbound(&inbound.section_name()));
    stats.lines().find_map(|line| line.strip_prefix(&gauge)?.parse().ok())
}
