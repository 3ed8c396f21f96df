//! Maintenance of an instance. A drained instance has no ready inbound, whatever its probes find.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Dataplane, InboundState};

/// Why, by whom and since when an instance is out of service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InstanceDrain {
    /// The reason that the operator gave.
    pub reason: String,
    /// The user who drained the instance. Empty if it was drained on its own machine.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// When the instance was drained.
    #[schemars(with = "String")]
    pub since: Timestamp,
}

impl Dataplane {
    /// The current maintenance.
    pub fn drain(&self) -> Option<&InstanceDrain> {
        self.networking.as_ref()?.drain.as_ref()
    }

    /// Starts or ends maintenance. At its end, the healthy inbounds become ready.
    pub fn set_drain(&mut self, drain: Option<InstanceDrain>) {
        let Some(networking) = self.networking.as_mut().filter(|it| it.drain.is_some() || drain.is_some()) else {
            return;
        };
        for inbound in networking.inbound.iter_mut().filter(|inbound| inbound.state != InboundState::Ignored) {
            let is_ready = drain.is_none() && inbound.is_healthy();
            inbound.state = if is_ready { InboundState::Ready } else { InboundState::NotReady };
        }
        networking.drain = drain;
    }

    /// Ends maintenance. An inbound whose proxy reports a probe stays unready until the next report, because the stored result
    /// can be older than a restart of the application.
    pub fn undrain(&mut self) {
        let networking = self.networking.as_mut().filter(|it| it.drain.is_some());
        let probed = networking.into_iter().flat_map(|it| &mut it.inbound).filter(|it| it.service_probe.is_some());
        probed.filter_map(|inbound| inbound.health.as_mut()).for_each(|health| health.ready = false);
        self.set_drain(None);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_end_of_maintenance_returns_only_healthy_inbounds() {
        let inbounds =
            json!([{"port": 1}, {"port": 2, "state": "NotReady", "health": {}}, {"port": 3, "state": "Ignored"}]);
        let before: Dataplane = serde_json::from_value(json!({"networking": {"inbound": inbounds}})).unwrap();
        let mut dataplane = before.clone();
        dataplane.set_drain(Some(InstanceDrain::default()));
        assert!(dataplane.inbounds().iter().all(|inbound| !inbound.is_ready()));
        dataplane.set_drain(None);
        assert_eq!(dataplane, before);
    }

    #[test]
    fn an_undrain_does_not_trust_the_stored_result_of_a_probe() {
        let inbounds = json!([{"port": 1}, {"port": 2, "health": {"ready": true}, "serviceProbe": {"tcp": {}}}]);
        let mut dataplane: Dataplane = serde_json::from_value(json!({"networking": {"inbound": inbounds}})).unwrap();
        let list_ready = |dataplane: &Dataplane| Vec::from_iter(dataplane.inbounds().iter().map(|it| it.is_ready()));
        dataplane.undrain();
        assert_eq!(list_ready(&dataplane), [true, true], "it was not drained");
        dataplane.set_drain(Some(InstanceDrain::default()));
        dataplane.undrain();
        assert_eq!(list_ready(&dataplane), [true, false]);
    }
}
