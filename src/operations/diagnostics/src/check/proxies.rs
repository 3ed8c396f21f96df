//! Checks of the proxies that are online, by their insights. A global control plane has copies of all that they read.

use api_types::checks::Finding;
use model::Key;
use model::kinds::dataplane::{Dataplane, InboundState, InstanceDrain, RedirectState};
use model::kinds::dataplane_insight::{CONFINEMENT_GAP, DataplaneInsight};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT};
use rbac::MeshFilter;
use store::State;

use super::versions::check_version;

api_types::declare_codes! {
    pub(super) const CODES;
    INSTANCE_NOT_READY = Warning "InstanceNotReady":
        "the proxy is online, but its application is not ready, so other instances get its calls",
        "unless it is starting or stopping, check the application and its probe";
    ENVOY_UNCONFINED = Warning "EnvoyUnconfined":
        "the Envoy of a proxy can use the credentials or the cache of its `kuma-dp`, and so can whoever writes its policies",
        "remove the cause that the message names, and restart the proxy; Landlock needs Linux 5.13 or later",
        "security/access.md#envoy-is-confined";
}

/// A proxy chooses the text, so a longer one is cut.
const GAP_LEN_MAX: usize = 300;

pub(super) fn check_proxies(state: &State, meshes: &MeshFilter) -> Vec<Finding> {
    let mut findings = Vec::new();
    for resource in state.list_kind(DATAPLANE_INSIGHT).filter(|insight| meshes.contains(&insight.key.mesh)) {
        let Some(insight) = resource.spec::<DataplaneInsight>().filter(|it| it.is_online()) else { continue };
        let key = Key { kind: DATAPLANE, ..resource.key.clone() };
        let found = [state.spec(&key).and_then(check_readiness), check_confinement(insight), check_version(insight)];
        findings.extend(found.into_iter().flatten().map(|finding| finding.about(DATAPLANE, &key.mesh, &key.name)));
    }
    findings
}

/// A drained instance and missing iptables rules have their own codes.
fn check_readiness(dataplane: &Dataplane) -> Option<Finding> {
    if dataplane.drain().is_some() || lacks_redirection(dataplane) {
        return None;
    }
    Some(Finding::new(INSTANCE_NOT_READY, describe_unready(dataplane)?))
}

fn check_confinement(insight: &DataplaneInsight) -> Option<Finding> {
    let gap = insight.metadata.as_ref()?.find_dynamic(CONFINEMENT_GAP)?;
    Some(Finding::new(ENVOY_UNCONFINED, format!("{:.GAP_LEN_MAX$}", model::printable(&gap))))
}

/// Names the author and the reason of a drain.
pub(crate) fn describe_drain(InstanceDrain { reason, user, .. }: &InstanceDrain) -> String {
    if user.is_empty() { format!("drained on its machine: {reason}") } else { format!("drained by {user}: {reason}") }
}

/// Explains the first inbound that should get calls, but is not ready.
pub(crate) fn describe_unready(dataplane: &Dataplane) -> Option<String> {
    let inbound = dataplane.inbounds().iter().find(|it| it.state != InboundState::Ignored && !it.is_ready())?;
    let port = inbound.port;
    Some(match &inbound.service_probe {
        _ if lacks_redirection(dataplane) => format!("port {port} gets no calls while the iptables rules are missing"),
        Some(probe) => format!("the workload is not ready on port {port}: the probe `{probe}` does not pass"),
        None => format!("the workload is not ready on port {port}"),
    })
}

fn lacks_redirection(dataplane: &Dataplane) -> bool {
    dataplane.redirection().is_some_and(|it| it.state == Some(RedirectState::Missing))
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::registry::MESH;
    use serde_json::json;

    use super::*;
    use crate::check::resources::check_resources;
    use crate::check::tests::{build_state, list_codes};

    #[test]
    fn an_unconfined_envoy_is_reported_while_it_is_online() {
        for (disconnect_time, expected) in [(None, "EnvoyUnconfined"), (Some("2020-01-02T00:00:00Z"), "")] {
            let stream = json!({"connectTime": "2020-01-01T00:00:00Z", "disconnectTime": disconnect_time});
            let metadata = json!({"dynamicMetadata": {CONFINEMENT_GAP: "no Landlock"}});
            let insight = json!({"subscriptions": [stream], "metadata": metadata});
            let state = build_state([(Key::new(DATAPLANE_INSIGHT, "m", "web"), insight)]);
            assert_eq!(list_codes(check_proxies(&state, &MeshFilter::All)), expected);
        }
    }

    #[test]
    fn an_instance_without_calls_is_reported_once_with_its_cause() {
        let failing = "the workload is not ready on port 80: the probe `http:/health` does not pass";
        let drained = "drained by alice: new disk (since 1970-01-01T00:00:00Z)";
        for (field, value, expected) in [
            ("address", json!("10.0.0.1"), Some((INSTANCE_NOT_READY, failing))),
            (
                "drain",
                json!({"reason": "new disk", "user": "alice"}),
                Some((model::FaultReason::InstanceDrained.into(), drained)),
            ),
            ("transparentProxying", json!({"state": "Missing"}), None),
        ] {
            let inbound = json!({"port": 80, "state": "NotReady", "serviceProbe": {"http": {"path": "/health"}}});
            let resources = [
                (Key::global(MESH, "m"), json!({})),
                (Key::new(DATAPLANE, "m", "web"), json!({"networking": {"inbound": [inbound], field: value}})),
                (
                    Key::new(DATAPLANE_INSIGHT, "m", "web"),
                    json!({"subscriptions": [{"connectTime": Timestamp::UNIX_EPOCH}]}),
                ),
            ];
            let state = build_state(resources);
            let findings =
                [check_resources(&state, &MeshFilter::All), check_proxies(&state, &MeshFilter::All)].concat();
            let own = findings.iter().filter(|it| it.subject.origins[0].name == "web");
            assert_eq!(Vec::from_iter(own.map(|it| (it.code, it.evidence.message.as_str()))), expected.as_slice());
        }
    }
}
