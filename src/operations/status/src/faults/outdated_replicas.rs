//! Keeps resources from replicas that would ignore a part of them, which can widen a permission.

use std::time::Duration;

use api_types::ReplicaHealth;
use futures::future::join_all;
use model::registry::peer_schema::PeerSchema;
use model::{Fault, FaultReason, Key, Spec, registry};
use serde::{Deserialize, Serialize};
use store::State;

use crate::ask::PeerClient;
use crate::questions::peers::ReplicaReply;
use crate::questions::question::{NoAnswer, Question};

/// Asks a replica for the names that tell its [`PeerSchema`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SchemaQuestion;

impl Question for SchemaQuestion {
    type Answer = Vec<String>;
    const NAME: &'static str = "features";
    const TIMEOUT: Duration = Duration::from_secs(2);
}

/// The fault of a resource of which a replica with this schema ignores a part.
fn check_resource(key: &Key, spec: &Spec, replica: &str, schema: PeerSchema) -> Option<Fault> {
    let part = schema.list_unknown(key.kind, spec).into_iter().next()?;
    let message = format!("replica {replica} runs an earlier release that ignores {part}: upgrade all replicas first");
    Some(Fault::new(key, FaultReason::OutdatedReplica, message))
}

/// The stored resources that a replica ignores. It was unreachable when they were written, or they came from a global control plane.
pub(super) fn list_ignored(state: &State, replicas: &[ReplicaHealth]) -> Vec<Fault> {
    let schemas = replicas.iter().map(|replica| (PeerSchema::from_names(&replica.features), &replica.instance));
    let Some((schema, replica)) = schemas.min() else { return Vec::new() };
    let resources = schema.list_incomplete_kinds().flat_map(|kind| state.list_kind(kind));
    resources.filter_map(|resource| check_resource(&resource.key, &resource.spec, replica, schema)).collect()
}

/// The first of these writes that must be refused, because another replica would ignore a part of it. An unreachable replica
/// refuses nothing, so that policies can be changed during an outage.
pub async fn find_unsupported(peers: &PeerClient, writes: &[(&Key, &Spec)]) -> Option<Fault> {
    peers.replicas.as_ref()?;
    // An existing rollout can always be aborted.
    let is_exempt = |key: &Key| key.kind == registry::MESH_ROLLOUT && peers.store.snapshot().get(key).is_some();
    let needs_check = |key: &Key, spec| !PeerSchema::Kuma.list_unknown(key.kind, spec).is_empty() && !is_exempt(key);
    let checked = Vec::from_iter(writes.iter().copied().filter(|&(key, spec)| needs_check(key, spec)));
    if checked.is_empty() {
        return None;
    }
    let replies = join_all(peers.send_to_replicas(&SchemaQuestion)).await;
    replies.into_iter().find_map(|ReplicaReply { id, address, answer }| {
        let schema = match answer {
            Ok(names) => PeerSchema::from_names(&names),
            Err(NoAnswer::Failed(_) | NoAnswer::Unsupported(_)) => PeerSchema::Kuma,
            Err(NoAnswer::Offline(_)) => return None,
        };
        let replica = format!("{id} at {address}");
        checked.iter().find_map(|(key, spec)| check_resource(key, spec, &replica, schema))
    })
}
