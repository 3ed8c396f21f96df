//! Watches of lists, and the live stream.

use std::sync::Arc;
use std::time::Duration;

use api::{ApiState, Connection, Settings};
use axum::body::Body;
use http_body_util::BodyExt;
use model::{Key, Labels, Spec, registry};
use serde_json::{Value, json};
use status::StatusService;
use store::{MemoryStore, Revision, State, Store, Txn};
use tokio::time::Instant;
use tower::ServiceExt;

use crate::revoked_tokens::{replace_key, with_administrator};
use crate::server::{Server, dataplane};

const WATCH: &str = "/meshes/m/dataplanes?watch=true";

/// The `authorization` of the local administrator. All other clients are on another machine.
const LOCAL: &str = "local";

pub(crate) struct Events(Body);

impl Events {
    pub(crate) async fn open(server: &Server, path: &str, authorization: &str) -> Self {
        let request = http::Request::get(path).header("authorization", authorization).header("accept-encoding", "gzip");
        let peer = (if authorization == LOCAL { [127, 0, 0, 1] } else { [10, 1, 2, 3] }, 40000).into();
        let request =
            request.header("host", "localhost").extension(Connection { peer, tls: false, is_owner_trusted: true });
        let response = server.router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(response.status(), 200);
        Self(response.into_body())
    }

    /// The events that are sent together.
    pub(crate) async fn next(&mut self) -> Vec<Value> {
        let data = self.0.frame().await.unwrap().unwrap().into_data().unwrap();
        let lines = str::from_utf8(&data).unwrap().lines().filter_map(|line| line.strip_prefix("data: "));
        lines.map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Type, name and revision of each.
    pub(crate) async fn summary(&mut self) -> String {
        let short = |it: &Value| format!("{} {} {}", it["type"], it["resource"]["name"], it["revision"]);
        self.next().await.iter().map(short).collect::<Vec<_>>().join(", ").replace('"', "").replace(" null", "")
    }
}

async fn write_others(server: &Server, count: usize) {
    let txn =
        Txn::new().put(Key::global(registry::CONFIG, "c"), Labels::new(), Spec::from_typed(Labels::new()).unwrap());
    for _ in 0..count {
        server.store.commit(txn.clone()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_follows_its_filter_and_resumes_between_revisions() {
    let server = Server::new();
    server.mesh("m").await;
    server.dataplane("m", "a").await;
    let listed = server.local("GET /meshes/m/dataplanes", None).await.revision();
    let mut all = Events::open(&server, WATCH, LOCAL).await;
    for team in ["x", "y"] {
        let mut labeled = dataplane("m", "b");
        labeled["labels"] = json!({ "team": team });
        server.local("PUT /meshes/m/dataplanes/b", Some(labeled)).await;
    }
    let both = ["a", "b"].iter().fold(Txn::new(), |txn, name| txn.delete(Key::new(registry::DATAPLANE, "m", name)));
    server.store.commit(both.delete(Key::global(registry::MESH, "m"))).await.unwrap();
    for expected in ["ADDED a", "BOOKMARK 2", "ADDED b 3, MODIFIED b 4, DELETED a, DELETED b 5", "BOOKMARK 5"] {
        assert_eq!(all.summary().await, expected);
    }
    let mut filtered = Events::open(&server, &format!("{WATCH}&from={listed}&filter[labels.team]=x"), LOCAL).await;
    assert_eq!([filtered.summary().await, filtered.summary().await], ["BOOKMARK 2", "ADDED b 3, DELETED b 4"]);
}

fn restart_with(state: State) -> Server {
    let store = Arc::new(MemoryStore::with_state(state));
    let settings = Settings::default();
    let components = settings.new_components(Arc::clone(&store) as Arc<dyn Store>);
    Server::with_state(store, ApiState::with_status(Arc::new(StatusService::new(components)), settings))
}

#[tokio::test(start_paused = true)]
async fn a_lost_revision_is_neither_resumed_nor_awaited() {
    let server = Server::new();
    server.mesh("m").await;
    let backup = server.store.snapshot();
    let mut watch = Events::open(&server, WATCH, LOCAL).await;
    let resume =
        |event: &Value| format!("{WATCH}&from={}&epoch={}", event["revision"], event["epoch"]).replace('"', "");
    let kept = resume(&watch.next().await[0]);
    server.dataplane("m", "lost").await;
    let lost = resume(&watch.next().await[0]);
    Events::open(&server, &lost, LOCAL).await;

    let rolled_back = restart_with((*backup).clone());
    rolled_back.dataplane("m", "new").await;
    Events::open(&rolled_back, &kept, LOCAL).await;
    assert_eq!(rolled_back.local(&format!("GET {lost}"), None).await.status, 410);

    let restored = restart_with(State::restore(Revision(100), backup.iter().map(|resource| (**resource).clone())));
    for (revision, is_gone) in [(1, false), (2, true), (100, false)] {
        let status = restored.local(&format!("GET /propagation?revision={revision}"), None).await.status;
        assert_eq!(status == 410, is_gone, "{revision}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_client_that_stops_reading_falls_behind() {
    let server = Server::with_open_reads();
    server.mesh("m").await;
    let mut watch = Events::open(&server, WATCH, "").await;
    let mut live = Events::open(&server, "/_live", "").await;
    live.next().await;
    for revision in [1, 3001, 6001] {
        assert_eq!(watch.summary().await, format!("BOOKMARK {revision}"));
        write_others(&server, 3000).await;
    }
    write_others(&server, 3000).await;
    assert_eq!(watch.next().await[0]["end"]["reason"], "gone");
    assert_eq!(live.next().await[0]["reload"], true);
    for (path, status) in [
        ("/meshes?from=1", 410),
        ("/meshes?from=99999", 410),
        ("/meshes?from=12001&epoch=other", 410),
        ("/meshes?from=x", 400),
        ("/meshes?size=1", 400),
        ("/mesh-insights?", 400),
        ("/meshes/m/dataplanes/_overview?", 400),
        ("/meshes/typo/dataplanes?from=12001", 404),
        ("/meshes/m/secrets?", 403),
    ] {
        assert_eq!(server.remote(&format!("GET {path}&watch=true"), None, &[]).await.status, status, "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_ends_with_its_token_and_shows_no_later_secret() {
    let (server, bearer) = with_administrator().await;
    let mut secrets = Events::open(&server, "/globalsecrets?watch=true", &bearer).await;
    let mut live = Events::open(&server, "/_live", &bearer).await;
    let mut anonymous = Events::open(&server, "/_live", "").await;
    assert_eq!(secrets.summary().await, "ADDED user-token-signing-key-1");
    anonymous.next().await;
    replace_key(&server).await;
    for events in [&mut secrets, &mut live] {
        assert_eq!(events.next().await[0]["end"]["reason"], "unauthenticated");
        assert!(events.0.frame().await.is_none());
    }
    assert!(!anonymous.next().await[0].to_string().contains("Secret"));
}

#[tokio::test(start_paused = true)]
async fn the_live_stream_is_paced_and_becomes_quiet() {
    let server = Server::with_open_reads();
    let mut live = Events::open(&server, "/_live", "").await;
    live.next().await;
    server.mesh("m").await;
    let started = Instant::now();
    for (ms, proxies) in [(100, 1), (200, 2), (400, 3), (800, 4), (1600, 5), (3200, 6), (5200, 6), (6400, 7), (8400, 7)]
    {
        assert_eq!(live.next().await[0]["proxies"], proxies);
        assert_eq!(started.elapsed(), Duration::from_millis(ms));
    }
    while started.elapsed() < Duration::from_mins(5) {
        live.next().await;
    }
    assert_eq!(live.next().await[0]["proxies"], 11);
}

#[tokio::test]
async fn anonymous_streams_are_limited_and_block_no_requests() {
    let (server, bearer) = with_administrator().await;
    let mut open = Vec::new();
    for _ in 0..64 {
        open.push(Events::open(&server, "/_live", "").await);
    }
    assert_eq!(server.remote("GET /_live", None, &[]).await.status, 429);
    assert_eq!(server.remote("GET /_access", None, &[]).await.json()["write"], json!([]));
    Events::open(&server, "/_live", &bearer).await;
    open.pop();
    Events::open(&server, "/_live", "").await;
}
