//! The discovery method. A request may wait for changes.

use std::sync::Arc;
use std::time::Duration;

use actors::ControlPlane;
use api::ApiState;
use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Query, State};
use axum::http::StatusCode;
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use model::kinds::duration::GoDuration;
use model::registry::MESH;
use rbac::Permissions;
use serde::Deserialize;
use serde_json::{Value, json};
use server::http::{Json, ReadBodyError};
use server::limits::BlockingPool;
use sha2::{Digest, Sha256};
use store::{KindFilter, Store};
use tokio::time::Instant;

use super::assignments::list_for_client;

/// Maximum size of a request body, in bytes.
const BODY_LEN_MAX: usize = 64 * 1024;
/// The protobuf type of the resources.
const TYPE: &str = "type.googleapis.com/kuma.observability.v1.MonitoringAssignment";

/// Answers discovery requests.
#[derive(Clone)]
pub(crate) struct Mads {
    pub(crate) store: Arc<dyn Store>,
    /// The views of all meshes.
    pub(crate) proxies: ControlPlane,
    /// `monitoringAssignmentServer.defaultFetchTimeout`.
    pub(crate) fetch_timeout: Duration,
    /// `monitoringAssignmentServer.assignmentRefreshInterval`: the shortest time between two checks for a
    /// client that waits.
    pub(crate) refresh_interval: Duration,
}

/// A client discovers the proxies whose Dataplanes it may read in the API.
pub(crate) fn router(mads: Mads, api: Arc<ApiState>) -> Router {
    Router::new()
        .route("/v3/discovery:monitoringassignments", post(discover))
        .layer(from_fn_with_state(BlockingPool::new("monitoring"), server::http::run_in_pool))
        .route_layer(from_fn_with_state(api, api::dataplane_readers_only))
        .with_state(mads)
}

/// The fields of a discovery request that are read, under both names that protobuf's JSON allows.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Request {
    #[serde(alias = "versionInfo")]
    version_info: String,
    node: Option<Node>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Node {
    id: String,
}

#[derive(Deserialize)]
struct Fetch {
    #[serde(rename = "fetch-timeout")]
    timeout: Option<String>,
}

fn bad_request(title: &str, detail: &str) -> Response {
    let problem = json!({"type": "/std-errors", "status": 400, "title": title, "detail": detail, "details": detail});
    (StatusCode::BAD_REQUEST, Json(problem)).into_response()
}

async fn discover(
    State(mads): State<Mads>,
    Extension(permissions): Extension<Permissions>,
    Query(query): Query<Fetch>,
    body: Body,
) -> Response {
    let body = match server::http::read_body(body, BODY_LEN_MAX).await {
        Ok(body) => body,
        Err(fault @ ReadBodyError::TooLong(_)) => {
            return (StatusCode::PAYLOAD_TOO_LARGE, fault.to_string()).into_response();
        }
        Err(fault @ ReadBodyError::Broken(_)) => return bad_request("Could not read request body", &fault.to_string()),
    };
    let request: Request = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return bad_request("Could not parse request body", &error.to_string()),
    };
    let timeout = match query.timeout.map(|text| text.parse::<GoDuration>()) {
        None => mads.fetch_timeout,
        Some(Ok(timeout)) => timeout.to_std(),
        Some(Err(error)) => return bad_request("Could not parse fetch-timeout", &error.to_string()),
    };
    let client = request.node.unwrap_or_default().id;
    let deadline = Instant::now() + timeout;
    let mut checked = None;
    loop {
        // A new watch each time, because one keeps the changes that it has not delivered. It begins at the last check but one, so
        // that a change which had not reached the views is not missed.
        let mut watch = mads.store.watch(checked.replace(mads.store.snapshot().revision()), KindFilter::All);
        let (version, resources) = mads.assignments(&client, &permissions);
        if version != request.version_info {
            return Json(json!({"version_info": version, "resources": resources, "type_url": TYPE})).into_response();
        }
        // Many clients can wait.
        drop(resources);
        let changed = async {
            tokio::time::sleep(mads.refresh_interval).await;
            watch.next().await
        };
        if timeout.is_zero() || !matches!(tokio::time::timeout_at(deadline, changed).await, Ok(Some(_))) {
            return StatusCode::NOT_MODIFIED.into_response();
        }
    }
}

impl Mads {
    /// The assignments of a client and their version. Equal content has an equal version on every replica.
    fn assignments(&self, client: &str, permissions: &Permissions) -> (String, Vec<Value>) {
        let state = self.store.snapshot();
        let views = state.list_kind(MESH).filter_map(|mesh| Some(self.proxies.view(&mesh.key.name)?.0));
        let views: Vec<_> = views.collect();
        let resources =
            list_for_client(views.iter().map(|view| &**view), client, &|dataplane| permissions.may_read(dataplane));
        let digest = Sha256::digest(Value::from(resources.clone()).to_string());
        let version = digest.first_chunk().map(|bytes| uuid::Uuid::from_bytes(*bytes)).unwrap_or_default();
        (version.to_string(), resources)
    }
}
