//! What allows a write must still be true when the write is applied, however long it has waited.

use std::sync::{Arc, Mutex};

use api::{ApiState, Settings};
use model::labels::Site;
use model::registry::{DATAPLANE, GLOBAL_SECRET, MESH_IDENTITY, SECRET};
use model::{Key, Kind, Labels};
use serde_json::{Value, json};
use store::{
    CommitError, Committed, KindFilter, Leadership, MemoryStore, ReadError, Revision, Snapshot, Store, Txn, Watch,
};
use tokio::sync::watch;

use crate::access::bearer_of_john;
use crate::server::{Server, dataplane};

/// A store in which another transaction comes just before the first one of the API.
struct Overtaken {
    store: Arc<MemoryStore>,
    by: Mutex<Option<Txn>>,
}

#[async_trait::async_trait]
impl Store for Overtaken {
    fn snapshot(&self) -> Snapshot {
        self.store.snapshot()
    }

    async fn consistent(&self) -> Result<Snapshot, ReadError> {
        self.store.consistent().await
    }

    async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
        let other = self.by.lock().unwrap().take();
        if let Some(other) = other {
            self.store.commit(other).await.unwrap();
        }
        self.store.commit(txn).await
    }

    fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
        self.store.watch(from, filter)
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.store.leadership()
    }
}

pub(crate) fn overtaken(server: &Server, site: Site, by: Txn) -> Server {
    let store = Overtaken { store: Arc::clone(&server.store), by: Mutex::new(Some(by)) };
    Server::with_state(
        Arc::clone(&server.store),
        ApiState::new(Arc::new(store), Settings { site, ..Settings::default() }),
    )
}

fn put(kind: Kind, mesh: &str, name: &str, spec: Value) -> Txn {
    Txn::new().put(Key::new(kind, mesh, name), Labels::new(), kind.codec.admit(spec).unwrap())
}

fn identity_spec() -> Value {
    json!({"provider": {"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}}}})
}

#[tokio::test]
async fn a_write_is_checked_again_when_its_token_or_a_secret_has_changed() {
    let identity = json!({"type": "MeshIdentity", "mesh": "m", "name": "corp", "spec": identity_spec()});
    let value = || json!({"data": "YQ=="});
    let withdrawal = || Txn::new().delete(Key::global(GLOBAL_SECRET, "user-token-signing-key-1"));
    let write = "PUT /meshes/m/meshidentities/corp";
    for (request, meanwhile, status) in [
        (write, withdrawal(), 401),
        ("DELETE /meshes/m", withdrawal(), 401),
        (write, put(GLOBAL_SECRET, "", "user-token-revocations", value()), 201),
        (write, put(SECRET, "m", "corp-private-key", value()), 403),
    ] {
        let server = Server::new();
        server.mesh("m").await;
        let bearer = bearer_of_john(&server).await;
        let server = overtaken(&server, Settings::default().site, meanwhile);
        let answer = server.remote(request, Some(identity.clone()), &[("authorization", &bearer)]).await;
        assert_eq!(answer.status, status, "{request}: {}", answer.text);
    }
}

#[tokio::test]
async fn a_secret_is_checked_again_when_an_identity_has_taken_its_name() {
    let server = Server::new();
    server.mesh("m").await;
    let server = overtaken(&server, Site::Global, put(MESH_IDENTITY, "m", "corp", identity_spec()));
    let secret = json!({"type": "Secret", "mesh": "m", "name": "corp-root-ca", "data": "YQ=="});
    assert_eq!(server.local("PUT /meshes/m/secrets/corp-root-ca", Some(secret)).await.status, 400);
}

#[tokio::test]
async fn a_guessed_revision_replaces_nothing_that_was_not_checked() {
    for (method, body) in [("PUT", Some(dataplane("m", "web"))), ("DELETE", None)] {
        let server = Server::new();
        server.mesh("m").await;
        server.dataplane("m", "web").await;
        let bearer = bearer_of_john(&server).await;
        let next = (server.store.snapshot().revision().0 + 1).to_string();
        let other = put(DATAPLANE, "m", "web", json!({"networking": {"address": "10.0.0.9"}}));
        let server = overtaken(&server, Settings::default().site, other);
        let headers = [("authorization", &*bearer), ("if-match", &next)];
        let answer = server.remote(&format!("{method} /meshes/m/dataplanes/web"), body, &headers).await;
        assert_eq!(answer.status, 412, "{method}: {}", answer.text);
    }
}
