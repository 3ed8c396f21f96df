//! Counts the open inbound connections of a proxy, from the statistics of its Envoy.

use api_types::{InboundConnections, PortConnections};
use model::Key;
use model::kinds::dataplane::{Dataplane, Inbound, InboundState, RedirectState};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::DATAPLANE_INSIGHT;
use status::AdminRequest;
use store::State;
use xds::names;

use super::pages::{AdminPageError, AdminPages};

/// The default of `kuma-dp run --reload-drain-time`.
const RELOAD_DRAIN_TIME_S: i64 = 3600;

impl AdminPages {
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
        // A reload opens a new stream.
        let stored = state.get(&Key { kind: DATAPLANE_INSIGHT, ..key.clone() });
        let live = self.streams.collect_live_insights(stored.as_slice()).await;
        let insight = stored.and_then(|stored| live.complete(stored).spec::<DataplaneInsight>());
        let connected = insight.and_then(|insight| insight.last_subscription()?.connect_time);
        let is_new_stream =
            connected.is_none_or(|time| time.0.duration_until(clock::now()).as_secs() < RELOAD_DRAIN_TIME_S);
        Ok(InboundConnections {
            ports: ports.collect::<Result<_, AdminPageError>>()?,
            has_bypassing: dataplane.redirection().is_some_and(|it| it.state == Some(RedirectState::Bypassed)),
            was_reloaded: is_new_stream
                && read_gauge(&stats, "server.hot_restart_epoch").is_some_and(|epoch| epoch > 0),
        })
    }
}

fn find_open(stats: &str, inbound: &Inbound) -> Option<u64> {
    read_gauge(stats, &format!("listener.{}.downstream_cx_active", names::inbound(&inbound.section_name())))
}

fn read_gauge(stats: &str, name: &str) -> Option<u64> {
    stats.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")?.parse().ok())
}
