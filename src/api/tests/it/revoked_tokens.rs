//! A token that is no longer valid changes nothing and reads no secret, whatever the replica knew when the request began.

use std::sync::Arc;

use api::{ApiState, Connection, Settings};
use axum::body::Body;
use model::labels::Site;
use model::{Key, registry};
use serde_json::json;
use status::StatusService;
use store::{
    Atomicity, CommitError, Committed, KindFilter, Leadership, MemoryStore, ReadError, Revision, Snapshot, Store, Txn,
    Watch,
};
use tokio::sync::watch;

use crate::access::with_user_key;
use crate::raft_routes::Noted;
use crate::server::{Server, allow_anonymous};

/// A replica that has missed the latest writes of its group.
struct Behind {
    own: Snapshot,
    group: Arc<MemoryStore>,
    atomicity: Atomicity,
}

#[async_trait::async_trait]
impl Store for Behind {
    fn snapshot(&self) -> Snapshot {
        self.own.clone()
    }

    async fn consistent(&self) -> Result<Snapshot, ReadError> {
        self.group.consistent().await
    }

    async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
        self.group.commit(txn).await
    }

    fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
        self.group.watch(from, filter)
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.group.leadership()
    }

    fn atomicity(&self) -> Atomicity {
        self.atomicity
    }
}

/// A server, and the header `authorization` of its administrator.
pub(crate) async fn with_administrator() -> (Server, String) {
    let server = Server::with_open_reads();
    with_user_key(&server).await;
    let user = json!({ "name": "thief", "groups": ["mesh-system:admin"], "validFor": "1h" });
    let bearer = format!("Bearer {}", server.local("POST /tokens/user", Some(user)).await.text);
    (server, bearer)
}

pub(crate) async fn replace_key(server: &Server) {
    assert_eq!(server.local("DELETE /global-secrets/user-token-signing-key-1", None).await.status, 200);
    with_user_key(server).await;
}

#[tokio::test]
async fn a_replica_that_is_behind_gives_a_revoked_token_no_secret_and_no_write() {
    let (leader, bearer) = with_administrator().await;
    leader.mesh("m").await;
    let behind =
        Behind { own: leader.store.snapshot(), group: Arc::clone(&leader.store), atomicity: Atomicity::Transaction };
    let mut components = Settings::default().new_components(Arc::new(behind));
    components.group = Some(Arc::new(Noted::default()));
    let state = ApiState::with_status(Arc::new(StatusService::new(components)), Settings::default());
    let replica = Server::with_state(Arc::clone(&leader.store), state);
    let headers = [("authorization", &*bearer)];
    assert_eq!(replica.remote("GET /global-secrets", None, &headers).await.status, 200);

    replace_key(&leader).await;
    for (request, body) in [
        ("GET /global-secrets", None),
        ("GET /global-secrets/user-token-signing-key-1", None),
        ("GET /meshes/m/secrets", None),
        ("GET /global-secrets?consistent=true", None),
        ("GET /meshes?consistent=true", None),
        ("GET /raft/join-token", None),
        ("GET /raft/backup", None),
        ("POST /raft/settings", Some(json!({}))),
        ("POST /raft/rotate-key", Some(json!({}))),
        ("POST /tokens/user", Some(json!({ "name": "thief", "validFor": "1h" }))),
        ("PUT /meshes/n", Some(json!({ "type": "Mesh", "name": "n" }))),
        ("DELETE /meshes/m", None),
    ] {
        assert_eq!(replica.remote(request, body, &headers).await.status, 401, "{request}");
    }
    assert_eq!(replica.remote("GET /raft", None, &headers).await.status, 200, "this needs no leader");
}

#[tokio::test]
async fn on_kubernetes_only_users_have_all_objects_read_again() {
    let (cluster, bearer) = with_administrator().await;
    let mirror =
        Behind { own: cluster.store.snapshot(), group: Arc::clone(&cluster.store), atomicity: Atomicity::Resource };
    let server =
        Server::with_state(Arc::clone(&cluster.store), ApiState::new(Arc::new(mirror), allow_anonymous("read")));
    assert_eq!(server.remote("GET /meshes", None, &[]).await.status, 200);
    assert_eq!(server.remote("GET /meshes?consistent=true", None, &[]).await.status, 403);
    assert_eq!(server.remote("GET /meshes?consistent=true", None, &[("authorization", &bearer)]).await.status, 200);
}

#[tokio::test]
async fn a_slow_request_does_not_outlive_its_token() {
    let (server, bearer) = with_administrator().await;
    let server = Arc::new(server);
    let of_body = Arc::clone(&server);
    let body = futures::stream::once(async move {
        replace_key(&of_body).await;
        Ok::<_, std::io::Error>(json!({ "name": "thief", "validFor": "1h" }).to_string())
    });
    let request = http::Request::post("/tokens/user")
        .header("content-type", "application/json")
        .header("authorization", bearer)
        .extension(Connection { peer: ([10, 1, 2, 3], 40000).into(), tls: false, is_owner_trusted: true });
    assert_eq!(server.raw(request.body(Body::from_stream(body)).unwrap()).await.status, 401);
}

#[tokio::test]
async fn a_zone_does_not_replace_the_revocations_of_the_global_control_plane() {
    let site = Site::Zone { name: "east".to_owned(), federated: true, kubernetes: false };
    let zone = Server::with(Settings { site, ..Settings::default() });
    let name = "dataplane-token-revocations-m";
    let list = json!({ "type": "GlobalSecret", "name": name, "data": "YQ==" });
    let key = Key::global(registry::GLOBAL_SECRET, name);
    let labels = [("kuma.io/origin".into(), "global".into())];
    let spec = (key.kind.codec.decode)(json!({ "data": "Yg==" })).unwrap();
    zone.store.commit(Txn::new().put(key, labels.into(), spec)).await.unwrap();
    for (method, body) in [("PUT", Some(list)), ("DELETE", None)] {
        let refused = zone.local(&format!("{method} /global-secrets/{name}"), body).await;
        assert!(refused.status == 400 && refused.text.contains("change it there"), "{}", refused.text);
    }
}
