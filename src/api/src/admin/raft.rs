//! `/raft`: the Raft group. For administrators only.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::{
    GroupStatus, RaftStatus, ReplicaChoice, ReplicaJoinToken, ReplicaVitalsList, RestoreSummary, StoreType,
};
use axum::body::Body;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use http::{HeaderValue, Method, header};
use model::registry::MESH;
use status::{Group, GroupChange, GroupError};
use tokio::fs::File;
use tokio::io::AsyncReadExt;

use crate::openapi::operation::Payload;
use crate::request::audit::with_detail;
use crate::request::body::BodyKind;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;
use crate::tokens::ensure_own_key;

/// Size of the chunks in which a backup is read, in bytes.
const CHUNK_LEN: usize = 64 << 10;

/// Adds the paths below `/raft`.
pub(crate) fn add(routes: &mut Routes) {
    routes
        .get("/raft", Needs::Administrator, status)
        .summary("Get the state of the Raft group")
        .description("All paths below `/raft` need the Raft store.")
        .returns::<RaftStatus>();
    routes
        .get("/raft/join-token", Needs::Administrator, join_token)
        .summary("Get the token with which replicas join")
        .returns::<ReplicaJoinToken>();
    routes.get("/raft/backup", Needs::Administrator, backup).summary("Download a backup").responds(Payload::Binary);
    routes
        .get_forwarded("/raft/vitals", Needs::Administrator, vitals)
        .summary("Ask every replica for its state and latencies")
        .returns::<ReplicaVitalsList>();
    routes
        .on(Method::POST, "/raft/restore", Needs::Administrator, BodyKind::Backup, restore)
        .summary("Restore the resources of a backup")
        .query::<bool>("secrets", "Also restores secrets and MeshTrusts.")
        .returns::<RestoreSummary>()
        .accepts(Payload::Binary);
    routes
        .post("/raft/settings", Needs::Administrator, set)
        .summary("Change settings of the group")
        .description("The body maps keys to their new values. All replicas restart.")
        .body::<BTreeMap<String, String>>()
        .returns::<GroupStatus>();
    routes
        .post("/raft/promote", Needs::Administrator, |call| change_one(call, GroupChange::Promote))
        .summary("Make a learner a voter")
        .body::<ReplicaChoice>()
        .returns::<GroupStatus>();
    routes
        .post("/raft/remove", Needs::Administrator, |call| change_one(call, GroupChange::Remove))
        .summary("Remove a replica permanently")
        .body::<ReplicaChoice>()
        .returns::<GroupStatus>();
    routes
        .post("/raft/handover", Needs::Administrator, |call| change_one(call, GroupChange::TransferLeadership))
        .summary("Transfer the leadership")
        .body::<ReplicaChoice>()
        .returns::<GroupStatus>();
    routes
        .post("/raft/rotate-key", Needs::Administrator, |call| change(call, GroupChange::RotateKey))
        .summary("Encrypt secrets with a new key")
        .returns::<GroupStatus>();
    routes
        .post("/raft/rotate-join-token", Needs::Administrator, |call| change(call, GroupChange::RotateJoinToken))
        .summary("Replace the token with which replicas join")
        .returns::<GroupStatus>();
    routes
        .post("/raft/rotate-authority", Needs::Administrator, |call| change(call, GroupChange::RotateCa))
        .summary("Replace the CA with which replicas authenticate each other")
        .returns::<GroupStatus>();
}

/// The Raft group, or an error that says what to use with another store.
fn group(call: &Call) -> Result<Arc<dyn Group>, Problem> {
    let none = || {
        let store = call.settings().store_type;
        let instead = match store {
            StoreType::Postgres => {
                ": use pg_dump for backups, 'kumactl check' for replicas, and the configuration for settings"
            }
            _ => "",
        };
        Problem::not_implemented(format!("this needs a Raft group, but store.type is {store}{instead}"))
    };
    call.api.status.group.clone().ok_or_else(none)
}

async fn status(call: Call) -> Answer {
    let group = group(&call)?.status();
    Ok(json::response(&RaftStatus { group, ingress_replicas: call.api.status.streams.list_ingress_replicas().await }))
}

async fn join_token(call: Call) -> Answer {
    let none = || {
        Problem::not_implemented(
            "this replica has no listener for others: restart it with KUMA_STORE_RAFT_LISTEN=<its IP address>:5684 \
             (store.raft.listen)",
        )
    };
    let token = group(&call)?.join_token().ok_or_else(none)?;
    call.confirm_token().await?;
    Ok(json::response(&ReplicaJoinToken { token }))
}

/// A change to one replica. The body is `{"id": 1}`.
async fn change_one(call: Call, change: fn(u64) -> GroupChange) -> Answer {
    let group = group(&call)?;
    let named: ReplicaChoice =
        serde_json::from_slice(&call.body).map_err(|e| Problem::bad_request(format_args!("id of a replica: {e}")))?;
    Ok(with_detail(make(&*group, change(named.id)).await?, format!("replica {}", named.id)))
}

async fn change(call: Call, change: GroupChange) -> Answer {
    make(&*group(&call)?, change).await
}

/// `POST /raft/settings`: the body has the settings to change, as `{"multizone.zone.name": "east"}`.
async fn set(call: Call) -> Answer {
    let group = group(&call)?;
    let changes: BTreeMap<String, String> =
        serde_json::from_slice(&call.body).map_err(|e| Problem::bad_request(format_args!("settings: {e}")))?;
    let names = Vec::from_iter(changes.keys().cloned()).join(", ");
    let changed = group.set(changes, call.user.name.clone()).await;
    changed.map_err(|error| explain("Could not change the settings", error))?;
    Ok(with_detail(json::response(&group.status()), names))
}

/// `GET /raft/vitals`: the state of every replica.
async fn vitals(call: Call) -> Answer {
    Ok(json::response(&ReplicaVitalsList { items: group(&call)?.vitals().await }))
}

/// `POST /raft/restore`: the body is a backup. With `secrets=true` its secrets replace the current ones.
async fn restore(call: Call) -> Answer {
    let with_secrets = call.query.get("secrets") == Some("true");
    let restored = group(&call)?.restore(call.body.clone(), with_secrets, call.user.name.clone()).await;
    let restored = restored.map_err(|error| explain("Could not restore the backup", error))?;
    if restored.created + restored.updated + restored.deleted > 0 {
        call.record_revision(store::Revision(restored.revision)).await;
    }
    if !call.settings().site.is_federated_zone() {
        let meshes: Vec<_> =
            call.acknowledged_state().await?.list_kind(MESH).map(|mesh| Arc::clone(&mesh.key.name)).collect();
        for mesh in meshes {
            ensure_own_key(&call, &mesh).await?;
        }
    }
    Ok(json::response(&restored))
}

/// Changes the group, and returns its new state.
async fn make(group: &dyn Group, change: GroupChange) -> Answer {
    group.change(change).await.map_err(|error| explain("Could not change the group", error))?;
    Ok(json::response(&group.status()))
}

fn explain(title: &str, error: GroupError) -> Problem {
    match error {
        GroupError::Refused(why) => Problem::invalid_because(title, why),
        GroupError::Unavailable(why) => Problem::unavailable(why),
        GroupError::Failed(why) => Problem::internal(title, why),
    }
}

/// `GET /raft/backup`: the file as a stream.
async fn backup(call: Call) -> Answer {
    const TITLE: &str = "Could not take a backup";
    let group = group(&call)?;
    call.confirm_token().await?;
    let file = group.backup().await.map_err(|error| explain(TITLE, error))?;
    let len = file.metadata().await.map_err(|error| Problem::internal(TITLE, error))?.len();
    let mut response = Response::new(Body::from_stream(futures::stream::try_unfold(file, next_chunk)));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(header::CONTENT_LENGTH, HeaderValue::from(len));
    Ok(response)
}

async fn next_chunk(mut file: File) -> std::io::Result<Option<(Bytes, File)>> {
    let mut chunk = BytesMut::with_capacity(CHUNK_LEN);
    let read = file.read_buf(&mut chunk).await?;
    Ok((read > 0).then(|| (chunk.freeze(), file)))
}
