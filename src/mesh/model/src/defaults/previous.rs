//! The default policies of earlier versions. Stores still have them.

use std::sync::LazyLock;

use serde_json::json;

use super::{CIRCUIT_BREAKERS, INBOUND_TIMEOUTS, OUTBOUND_TIMEOUTS, RETRIES, for_inbounds, to_mesh};
use crate::registry::{MESH_CIRCUIT_BREAKER, MESH_RETRY, MESH_TIMEOUT};
use crate::resource::Spec;

/// What an upgrade does with an earlier default policy. Both kinds keep the lowest precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Previous {
    /// It gets the current spec.
    Outdated,
    /// It stays, because Kuma creates the same policy: it may have been imported.
    SameAsKuma,
}

static SPECS: LazyLock<Vec<(&str, Spec, Previous)>> = LazyLock::new(|| {
    let inbound = json!({"connectionTimeout": "10s", "idleTimeout": "2h0m0s",
        "http": {"requestTimeout": "0s", "streamIdleTimeout": "24h0m0s", "maxStreamDuration": "0s"}});
    let outbound = json!({"idleTimeout": "1h0m0s", "http": {"requestTimeout": "15s"}});
    let limits = json!({"connectionLimits": {"maxConnections": 1024, "maxPendingRequests": 1024, "maxRequests": 1024}});
    let requests = json!({"numRetries": 5, "backOff": {"baseInterval": "25ms", "maxInterval": "250ms"}});
    let retries = json!({"tcp": {"maxConnectAttempt": 5}, "http": requests, "grpc": requests});
    let mut with_connect_timeout = outbound.clone();
    let mut with_max_retries = limits.clone();
    with_connect_timeout["connectionTimeout"] = json!("5s");
    with_max_retries["connectionLimits"]["maxRetries"] = json!(3);
    let all = [
        (MESH_TIMEOUT, INBOUND_TIMEOUTS, for_inbounds(inbound), Previous::Outdated),
        (MESH_TIMEOUT, OUTBOUND_TIMEOUTS, to_mesh(outbound), Previous::Outdated),
        (MESH_TIMEOUT, OUTBOUND_TIMEOUTS, to_mesh(with_connect_timeout), Previous::Outdated),
        (MESH_CIRCUIT_BREAKER, CIRCUIT_BREAKERS, to_mesh(limits), Previous::Outdated),
        (MESH_CIRCUIT_BREAKER, CIRCUIT_BREAKERS, to_mesh(with_max_retries), Previous::SameAsKuma),
        (MESH_RETRY, RETRIES, to_mesh(retries), Previous::Outdated),
    ];
    let decoded = all.map(|(kind, prefix, raw, previous)| Some((prefix, (kind.codec.decode)(raw).ok()?, previous)));
    decoded.into_iter().flatten().collect()
});

/// `None` if no earlier version gave this spec to the policy whose name starts with `prefix`.
pub(super) fn classify(prefix: &str, spec: &Spec) -> Option<Previous> {
    SPECS.iter().find(|(own, previous, _)| *own == prefix && previous == spec).map(|(.., previous)| *previous)
}
