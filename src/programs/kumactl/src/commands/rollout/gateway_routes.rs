//! Moves the routes of gateways with a canary. A gateway calls the backends of its own routes, so the route of the service does not apply to it.

use anyhow::Result;
use model::kinds::mesh_rollout::list_route_backends;
use model::labels::{APPLY_SET, COMPUTED, DISPLAY_NAME, ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE};
use model::registry::{MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_SERVICE, MESH_TCP_ROUTE};
use serde_json::{Value, json};

use super::canary::Backend;
use super::neighbors::{StoredPolicy, StoredRoutes, is_named};
use crate::cli::CanaryFlags;
use crate::client::ServerSettings;

/// The routes of gateways that call the current backend of a canary.
#[derive(Default)]
pub(super) struct GatewayRoutes {
    /// The new versions of those that the canary can write.
    pub(super) documents: Vec<Value>,
    /// One for each route that keeps calling the current backend.
    pub(super) warnings: Vec<String>,
}

impl GatewayRoutes {
    pub(super) fn plan(
        flags: &CanaryFlags,
        backends: &[Backend; 2],
        routes: StoredRoutes,
        settings: &ServerSettings,
    ) -> Result<Self> {
        let [current, new] = backends.each_ref().map(|backend| &backend.name);
        let other_origin = if settings.is_global() { ORIGIN_ZONE } else { ORIGIN_GLOBAL };
        let mut found = Self::default();
        for (kind, routes) in [(MESH_HTTP_ROUTE, routes.http), (MESH_TCP_ROUTE, routes.tcp)] {
            for StoredPolicy { name, mut labels, mut spec } in
                routes.into_iter().filter(|route| route.spec["targetRef"]["kind"] == MESH_GATEWAY.name)
            {
                let is_managed_elsewhere = flags.manifest
                    || labels.contains_key(APPLY_SET)
                    || labels.get(ORIGIN).is_some_and(|origin| origin == other_origin);
                if !is_managed_elsewhere && move_calls(&mut spec, backends)? {
                    labels.retain(|label, _| !COMPUTED.contains(&label.as_str()));
                    let document =
                        json!({"type": kind.name, "mesh": flags.mesh, "name": name, "labels": labels, "spec": spec});
                    found.documents.push(document);
                }
                if list_route_backends(&mut spec)
                    .flatten()
                    .any(|backend| gets_calls(backend) && is_service(backend, current))
                {
                    found.warnings.push(format!(
                        "the gateway's {kind} {name} still sends calls to {current}. Before you stop {current}, add {new} to that \
                         route where you manage it, and apply it with --stages all:weight=10,all:weight=50 --backend {new}"
                    ));
                }
            }
        }
        Ok(found)
    }
}

/// Gives the second backend all calls of the rules that call only the first one. Returns whether there is such a rule.
fn move_calls(spec: &mut Value, [current, new]: &[Backend; 2]) -> Result<bool> {
    let mut has_moved = false;
    for backends in list_route_backends(spec) {
        let called = Vec::from_iter(backends.iter().filter(|backend| gets_calls(backend)));
        let [previous] = called[..] else { continue };
        if !is_service(previous, &current.name) {
            continue;
        }
        let mut previous = previous.clone();
        let mut next = previous.clone();
        previous["weight"] = 0.into();
        next["weight"] = 100.into();
        next["labels"][DISPLAY_NAME] = new.name.clone().into();
        if let Some(port) = current.ports.iter().find(|port| next["port"] == port.port) {
            next["port"] = new.find_port(port)?.into();
        }
        *backends = vec![previous, next];
        has_moved = true;
    }
    Ok(has_moved)
}

fn gets_calls(backend: &Value) -> bool {
    backend["weight"] != 0
}

fn is_service(backend: &Value, name: &str) -> bool {
    backend["kind"] == MESH_SERVICE.name && is_named(backend, name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rules_that_call_nothing_but_the_current_backend_move() {
        let backend = |name: &str, port: u16, weight: u8| json!({"kind": "MeshService", "labels": {DISPLAY_NAME: name, "kuma.io/zone": "east"}, "port": port, "weight": weight});
        let to_spec = |backends: &[Value]| json!({"to": [{"rules": [{"default": {"backendRefs": backends}}]}]});
        let versions = [("v1", 80), ("v2", 81)].map(|(name, port)| Backend {
            name: name.to_owned(),
            ports: serde_json::from_value(json!([{"port": port}])).unwrap(),
            zones: [].into(),
        });
        for (backends, moves) in [
            (vec![backend("v1", 80, 1)], true),
            (vec![backend("v0", 80, 0), backend("v1", 80, 100)], true),
            (vec![backend("v1", 80, 1), backend("other", 80, 1)], false),
            (vec![backend("other", 80, 1)], false),
        ] {
            let mut spec = to_spec(&backends);
            assert_eq!(move_calls(&mut spec, &versions).unwrap(), moves, "{backends:?}");
            let expected = if moves { vec![backend("v1", 80, 0), backend("v2", 81, 100)] } else { backends };
            assert_eq!(spec, to_spec(&expected));
        }
    }
}
