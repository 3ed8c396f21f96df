//! What a reload needs from the ADS stream.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::sleep;

use crate::cache::{DiscoveryRequest, LISTENERS, ResourceId};
use crate::generation::{Generation, GenerationReport, Phase};

/// The listeners that accept redirected connections, and pass them to the others.
const PASSTHROUGH: &str = "self_transparentproxy_passthrough_";
const INBOUND: &str = "self_inbound_";

/// Withholds the rest of its configuration until the new Envoy is stopped. With that, it would begin to accept connections.
pub(super) async fn fail_reload_on_rejection(request: &DiscoveryRequest) {
    const STOP_TIME: Duration = Duration::from_secs(5);
    let generation = Generation::current();
    if generation.phase() == Phase::Starting
        && let Some(why) = request.rejection()
    {
        generation
            .report(GenerationReport::Failed(format!("the new Envoy has rejected its configuration: {why:.500}")));
        sleep(STOP_TIME).await;
    }
}

/// The fields of a `DeltaDiscoveryResponse` that Envoy needs.
#[derive(Message)]
struct Response {
    #[prost(string, tag = "1")]
    system_version: String,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    resources: Vec<Bytes>,
    #[prost(string, tag = "4")]
    type_url: String,
    #[prost(string, tag = "5")]
    nonce: String,
    #[prost(string, repeated, tag = "6")]
    removed: Vec<String>,
}

/// Works around how Envoy treats listeners when it drains.
#[derive(Default)]
pub(super) struct ListenerEdits {
    /// By name; `None` before the first response.
    inbound_versions: Option<BTreeMap<String, String>>,
}

impl ListenerEdits {
    /// The response to send in place of `encoded`.
    pub(super) fn apply(&mut self, encoded: Bytes, phase: Phase) -> Bytes {
        let decoded = Response::decode(encoded.clone()).ok().filter(|response| response.type_url == LISTENERS);
        let Some(mut response) = decoded else { return encoded };
        let is_first = self.inbound_versions.is_none();
        if is_first {
            // Envoy will stop them in this order. A connection for a stopped listener would take the passthrough.
            response.resources.sort_by_cached_key(|listener| !ResourceId::read(listener).name.starts_with(PASSTHROUGH));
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
            (Phase::Starting, "1", &[PASSTHROUGH, INBOUND][..], &[][..]),
            (Phase::Serving, "2", &[INBOUND, PASSTHROUGH], &[]),
            (Phase::Draining, "2", &[INBOUND, PASSTHROUGH], &[]),
            (Phase::Draining, "3", &[PASSTHROUGH], &[INBOUND]),
        ] {
            let listener =
                |name: &str| ResourceId { name: name.into(), version: version.into() }.encode_to_vec().into();
            let resources = [INBOUND, PASSTHROUGH].map(listener).into();
            let sent = Response { resources, type_url: LISTENERS.into(), ..Response::default() };
            let edited = Response::decode(edits.apply(sent.encode_to_vec().into(), phase)).unwrap();
            assert_eq!(edited.resources.iter().map(|it| ResourceId::read(it).name).collect::<Vec<_>>(), kept);
            assert_eq!(edited.removed, removed);
        }
    }
}
