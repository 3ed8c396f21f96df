//! Edits the ADS stream so that a reload fails no call.

use std::collections::BTreeMap;

use bytes::Bytes;
use generation::{Generation, GenerationReport, Phase};
use prost::Message;

use crate::messages::{DiscoveryRequest, DiscoveryResponse, LISTENERS, RELAY_CLUSTER, ResourceId};

/// The listeners that accept redirected connections, and pass them to the others.
const PASSTHROUGH: &str = "self_transparentproxy_passthrough_";
const INBOUND: &str = "self_inbound_";

/// A listener that never gets its filter. Envoy accepts no connection until it is removed. Without it, Envoy would start as soon
/// as it has rejected the last resource.
const GATE: &str = "system_reload_gate";
/// Where that listener asks for its filter.
pub(crate) const GATE_SERVICE: &str = "/envoy.service.extension.v3.ExtensionConfigDiscoveryService/";

/// The `Resource` of [`GATE`], with the field numbers of Envoy's API.
fn encode_gate() -> Bytes {
    const FILTER_TYPE: &str = "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy";
    const API_TYPE_GRPC: u32 = 2;
    let message = |tag, fields: &[Vec<u8>]| {
        let mut encoded = Vec::new();
        prost::encoding::bytes::encode(tag, &fields.concat(), &mut encoded);
        encoded
    };
    let number = |tag, value| {
        let mut encoded = Vec::new();
        prost::encoding::uint32::encode(tag, &value, &mut encoded);
        encoded
    };
    let text = |tag, text: &str| message(tag, &[text.into()]);
    let grpc_service = message(4, &[message(1, &[text(1, RELAY_CLUSTER)])]);
    let api = message(2, &[number(1, API_TYPE_GRPC), grpc_service]);
    let no_timeout = message(4, &[]);
    let discovery = message(5, &[message(1, &[api, no_timeout]), text(4, FILTER_TYPE)]);
    let chain = message(3, &[message(3, &[text(1, GATE), discovery])]);
    let address = message(2, &[message(1, &[text(2, "0.0.0.1"), number(3, 1)])]);
    let unbound = message(26, &[]);
    let listener = message(2, &[text(1, GATE), address, chain, unbound]);
    [text(1, "1"), message(2, &[text(1, LISTENERS), listener]), text(3, GATE)].concat().into()
}

/// Works around how Envoy treats listeners when it takes over, and when it drains.
#[derive(Default)]
pub(crate) struct ListenerEdits {
    /// By name; `None` before the first response.
    inbound_versions: Option<BTreeMap<String, String>>,
    has_gate: bool,
    has_rejected: bool,
}

impl ListenerEdits {
    /// Fails the reload if a new Envoy rejects a resource.
    pub(crate) fn check_request(&mut self, request: &DiscoveryRequest) {
        let generation = Generation::current();
        if generation.phase() == Phase::Starting
            && let Some(why) = request.rejection()
        {
            self.has_rejected = true;
            generation
                .report(GenerationReport::Failed(format!("the new Envoy has rejected its configuration: {why:.500}")));
        }
    }

    /// The response that lets a new Envoy accept connections, once it has answered its whole configuration.
    pub(crate) fn remove_gate(&mut self, phase: Phase) -> Option<Bytes> {
        (phase == Phase::Starting && !self.has_rejected && std::mem::take(&mut self.has_gate)).then(|| {
            let type_url = LISTENERS.into();
            let nonce = GATE.into();
            let removed = vec![GATE.into()];
            DiscoveryResponse { type_url, nonce, removed, ..DiscoveryResponse::default() }.encode_to_vec().into()
        })
    }

    /// The response to send in place of `encoded`.
    pub(crate) fn apply(&mut self, encoded: Bytes, phase: Phase) -> Bytes {
        let decoded = DiscoveryResponse::decode(encoded.clone()).ok().filter(|response| response.type_url == LISTENERS);
        let Some(mut response) = decoded else { return encoded };
        let is_first = self.inbound_versions.is_none();
        if is_first {
            // Envoy will stop them in this order. A connection for a stopped listener would take the passthrough.
            response.resources.sort_by_cached_key(|listener| !ResourceId::read(listener).name.starts_with(PASSTHROUGH));
            self.has_gate = phase != Phase::Serving;
            response.resources.extend(self.has_gate.then(encode_gate));
        }
        let versions = self.inbound_versions.get_or_insert_default();
        response.resources.retain(|listener| {
            let ResourceId { name, version } = ResourceId::read(listener);
            let is_changed =
                name.starts_with(INBOUND) && versions.insert(name.clone(), version.clone()) != Some(version);
            // A draining Envoy ignores the new version, so a denied caller would keep its connections.
            let must_close = is_changed && phase == Phase::Draining;
            if must_close {
                tracing::info!(listener = name, "the previous Envoy closes the connections of a changed inbound");
                response.removed.push(name);
            }
            !must_close
        });
        if is_first || phase == Phase::Draining { response.encode_to_vec().into() } else { encoded }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_passthrough_stops_first_and_a_changed_inbound_is_removed_while_draining() {
        let mut edits = ListenerEdits::default();
        for (phase, version, kept, removed) in [
            (Phase::Starting, "1", &[PASSTHROUGH, INBOUND, GATE][..], &[][..]),
            (Phase::Serving, "2", &[INBOUND, PASSTHROUGH], &[]),
            (Phase::Draining, "2", &[INBOUND, PASSTHROUGH], &[]),
            (Phase::Draining, "3", &[PASSTHROUGH], &[INBOUND]),
        ] {
            let listener =
                |name: &str| ResourceId { name: name.into(), version: version.into() }.encode_to_vec().into();
            let resources = [INBOUND, PASSTHROUGH].map(listener).into();
            let sent = DiscoveryResponse { resources, type_url: LISTENERS.into(), ..DiscoveryResponse::default() };
            let edited = DiscoveryResponse::decode(edits.apply(sent.encode_to_vec().into(), phase)).unwrap();
            assert_eq!(edited.resources.iter().map(|it| ResourceId::read(it).name).collect::<Vec<_>>(), kept);
            assert_eq!(edited.removed, removed);
        }
    }
}
