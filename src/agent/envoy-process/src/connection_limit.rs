//! Limits the connections that Envoy accepts, and the memory of their streams. Without a limit it crashes when it runs out of files or memory.

use serde_json::{Value, json};

/// The memory that is planned for an accepted connection and the one that it is passed on to. Idle, they need about half.
const CONNECTION_BYTES: u64 = 32 << 10;

/// How many connections fit into the limits of this process; `None` if these are not known.
///
/// An accepted connection needs a second file to pass it on. A fifth of the files, and a quarter of the memory, are left for
/// everything else.
pub fn fitting(open_files: Option<u64>, memory_bytes: Option<u64>) -> Option<u64> {
    let limits = [open_files.map(|files| files / 5 * 2), memory_bytes.map(|bytes| bytes / 4 * 3 / CONNECTION_BYTES)];
    limits.into_iter().flatten().min()
}

/// Writes the limit into Envoy's bootstrap, unless the control plane says something about overload. The admin interface
/// stays reachable, so that readiness is reported and the proxy can be drained.
pub fn apply(bootstrap: &mut Value, connections_max: u64, memory_bytes: Option<u64>) {
    let Some(bootstrap) = bootstrap.as_object_mut().filter(|fields| !fields.contains_key("overloadManager")) else {
        return;
    };
    let monitor = json!({
        "name": "envoy.resource_monitors.global_downstream_max_connections",
        "typedConfig": {
            "@type": "type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
            "maxActiveDownstreamConnections": connections_max,
        },
    });
    let overload = match memory_bytes {
        Some(bytes) => {
            json!({
                "refreshInterval": "0.1s",
                "resourceMonitors": [monitor, heap_monitor(bytes)],
                "actions": heap_actions(),
                // Envoy sorts streams into eight classes by their buffered bytes, from 8 KiB to over 1 MiB.
                "bufferFactoryConfig": {"minimumAccountToTrackPowerOfTwo": 13},
            })
        }
        None => json!({"resourceMonitors": [monitor]}),
    };
    bootstrap.insert("overloadManager".to_owned(), overload);
    if let Some(Value::Object(admin)) = bootstrap.get_mut("admin") {
        admin.insert("ignoreGlobalConnLimit".to_owned(), true.into());
    }
}

/// Envoy accepts no connections while its heap takes this share of the memory.
pub(crate) const REFUSING_SHARE: f64 = 0.9;
const HEAP_MONITOR: &str = "envoy.resource_monitors.fixed_heap";

fn heap_monitor(memory_bytes: u64) -> Value {
    json!({
        "name": HEAP_MONITOR,
        "typedConfig": {
            "@type": "type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig",
            "maxHeapSizeBytes": memory_bytes,
        },
    })
}

/// An unfinished TLS handshake of an anonymous client can need over 100 KiB. When memory gets short, handshakes get less time,
/// then the streams with the fullest buffers are reset, and at last no connection and no request is accepted. The thresholds are high, because the configuration of a large
/// mesh alone can take 80 % while its listeners drain.
fn heap_actions() -> Value {
    json!([
        {
            "name": "envoy.overload_actions.reduce_timeouts",
            "triggers": [{"name": HEAP_MONITOR, "scaled": {"scalingThreshold": 0.6, "saturationThreshold": 0.8}}],
            "typedConfig": {
                "@type": "type.googleapis.com/envoy.config.overload.v3.ScaleTimersOverloadActionConfig",
                "timerScaleFactors": [{"timer": "TRANSPORT_SOCKET_CONNECT", "minTimeout": "1s"}],
            },
        },
        {
            "name": "envoy.overload_actions.reset_high_memory_stream",
            "triggers": [{"name": HEAP_MONITOR, "scaled": {"scalingThreshold": 0.75, "saturationThreshold": 0.95}}],
        },
        {"name": "envoy.overload_actions.shrink_heap", "triggers": [{"name": HEAP_MONITOR, "threshold": {"value": 0.8}}]},
        {
            "name": "envoy.overload_actions.stop_accepting_connections",
            "triggers": [{"name": HEAP_MONITOR, "threshold": {"value": REFUSING_SHARE}}],
        },
        {
            "name": "envoy.overload_actions.stop_accepting_requests",
            "triggers": [{"name": HEAP_MONITOR, "threshold": {"value": 0.95}}],
        },
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_fit_into_files_and_memory() {
        for (files, memory, expected) in [
            (Some(20_000), Some(8 << 30), Some(8000)),
            (Some(1 << 20), Some(512 << 20), Some(12_288)),
            (None, Some(512 << 20), Some(12_288)),
            (None, None, None),
        ] {
            assert_eq!(fitting(files, memory), expected);
        }
    }

    #[test]
    fn the_admin_interface_is_exempt_and_the_control_plane_has_the_last_word() {
        let mut bootstrap = json!({"admin": {}});
        apply(&mut bootstrap, 7, Some(512));
        assert_eq!(bootstrap["admin"]["ignoreGlobalConnLimit"], true);
        apply(&mut bootstrap, 8, None);
        let monitor = &bootstrap["overloadManager"]["resourceMonitors"][0];
        assert_eq!(monitor["typedConfig"]["maxActiveDownstreamConnections"], 7);
        assert_eq!(bootstrap["overloadManager"]["resourceMonitors"][1]["typedConfig"]["maxHeapSizeBytes"], 512);
    }
}
