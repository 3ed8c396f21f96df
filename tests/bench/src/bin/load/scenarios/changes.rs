//! The changes of the scenarios. Each round of a change has different content.

use envoy_model::Type;
use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::google::protobuf::Duration;
use prost::Message;
use serde_json::{Value, json};

use crate::mesh::check::{AGENT_CONFIG, INBOUND};
use crate::mesh::policies::{self, allow, resource, spiffe_id};
use crate::mesh::{Mesh, Profile, address, outbound, workload};
use crate::proxies::{Goal, Subject};

/// A write, and how its arrival is recognized.
pub(crate) struct Change {
    pub(super) name: &'static str,
    pub(super) resource: Value,
    pub(super) goals: Vec<Goal>,
}

/// An additional instance of the first service, far beyond the Pods of any run.
pub(crate) fn moving_pod(mesh: Mesh) -> usize {
    1_000_000_usize.next_multiple_of(mesh.services)
}

/// That instance gets another address.
pub(crate) fn endpoint(mesh: Mesh, round: usize) -> Change {
    let mut resource = mesh.dataplane(moving_pod(mesh));
    let moved = address(moving_pod(mesh) + 1 + round);
    resource["networking"]["address"] = json!(moved);
    let goal = has_endpoint(mesh, 0, &moved, |_| true);
    Change { name: "endpoint moves", resource, goals: vec![goal] }
}

/// All services permit a client that has no proxy.
pub(crate) fn permission(mesh: Mesh, round: usize) -> Change {
    let client = format!("auditor-{round:04}");
    let goal = listener(mesh, INBOUND, |_| true).containing(spiffe_id(&client).as_bytes());
    let resource = resource("MeshTrafficPermission", "auditor", json!({"rules": allow([spiffe_id(&client)])}));
    Change { name: "permission for all", resource, goals: vec![goal] }
}

/// The first service permits another service instead of that of the previous round.
pub(crate) fn permission_of_one(mesh: Mesh, round: usize) -> Change {
    let caller = 1 + round % 2;
    let marker = format!("guest-{round:04}");
    let mut goals = vec![listener(mesh, INBOUND, |pod| mesh.service(pod) == 0).containing(marker.as_bytes())];
    if !mesh.reaches(caller, 0) {
        goals.push(listener(mesh, &outbound(0), |pod| mesh.service(pod) == caller));
    }
    let resource = policies::permission(mesh, 0, &[workload(caller), marker]);
    Change { name: "permission of one service", resource, goals }
}

pub(crate) fn timeout(mesh: Mesh, round: usize) -> Change {
    let seconds = 20 + round;
    let field = Cluster { connect_timeout: Some(Duration { seconds: seconds as i64, nanos: 0 }), ..Cluster::default() };
    let goal = Goal::new(mesh, Type::Cluster, Subject::AllServices, |_| true).containing(&field.encode_to_vec());
    Change { name: "timeout for all", resource: policies::timeout(seconds), goals: vec![goal] }
}

/// A new service for the Pods of the second one, so it has the same callers.
pub(crate) fn service(mesh: Mesh, round: usize) -> Change {
    let name = format!("added-{round:04}");
    let is_caller = |pod| mesh.reaches(pod, 1);
    let spec = json!({
        "selector": {"dataplaneLabels": {"matchLabels": {"kuma.io/workload": workload(1)}}},
        "ports": [{"port": 80, "name": "http", "targetPort": 8080, "appProtocol": "http"}],
    });
    let cluster = Goal::new(mesh, Type::Cluster, Subject::Named(name.clone()), is_caller);
    let mut goals = vec![cluster.containing(b"UpstreamTlsContext"), listener(mesh, &name, is_caller)];
    if mesh.profile != Profile::Bare {
        goals.push(listener(mesh, AGENT_CONFIG, is_caller).containing(name.as_bytes()));
    }
    Change { name: "new service", resource: resource("MeshService", &name, spec), goals }
}

/// The selected callers of a service have an endpoint with this address.
pub(crate) fn has_endpoint(mesh: Mesh, service: usize, address: &str, selects: impl Fn(usize) -> bool) -> Goal {
    // With its length as in protobuf, it does not match the beginning of a longer address.
    let marker = [&[address.len() as u8], address.as_bytes()].concat();
    let concerns = |pod| selects(pod) && mesh.reaches(pod, service);
    Goal::new(mesh, Type::Endpoint, Subject::Named(format!("_{}_", workload(service))), concerns).containing(&marker)
}

fn listener(mesh: Mesh, name: &str, concerns: impl Fn(usize) -> bool) -> Goal {
    Goal::new(mesh, Type::Listener, Subject::Named(name.to_owned()), concerns)
}
