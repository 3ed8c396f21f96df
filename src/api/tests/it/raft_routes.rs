//! `/raft`, with a group that only records what it is asked.

use std::collections::BTreeMap;
use std::io::{Seek, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::Settings;
use api_types::{GroupStatus, ReplicaRole, ReplicaStatus, ReplicaVitals, RestoreSummary, StoreType, VitalsAnswer};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::{Value, json};
use status::{Group, GroupChange, GroupError, PeerReplica, ReplicaPeers, ReplicaReply, StatusService};

use crate::server::Server;

#[derive(Default)]
pub(crate) struct Noted {
    changes: Mutex<Vec<GroupChange>>,
    /// The roles of the members besides the leader.
    roles: Vec<ReplicaRole>,
    /// Other replicas, which answer questions.
    others: Vec<Arc<StatusService>>,
}

impl Noted {
    /// A group with these further replicas.
    pub(crate) fn with(others: Vec<Arc<StatusService>>) -> Self {
        Self { others, ..Self::default() }
    }
}

impl ReplicaPeers for Noted {
    fn ask(&self, question: &Value, _: Duration) -> Vec<BoxFuture<'static, ReplicaReply<Value>>> {
        let ask = |other: &Arc<StatusService>| {
            let other = Arc::clone(other);
            let question = question.clone();
            let reply = async move {
                let answer = Ok(other.answer_replica(&question).await);
                ReplicaReply { id: 8, address: "b:1".to_owned(), answer }
            };
            reply.boxed()
        };
        self.others.iter().map(ask).collect()
    }

    fn members(&self) -> Vec<PeerReplica> {
        vec![PeerReplica::default(); self.others.len() + 1]
    }
}

impl Group for Noted {
    fn status(&self) -> GroupStatus {
        let roles = (7..).zip([ReplicaRole::Leader].iter().chain(&self.roles));
        let replicas = roles.map(|(id, role)| ReplicaStatus { id, role: *role, ..ReplicaStatus::default() }).collect();
        GroupStatus { id: 7, role: ReplicaRole::Leader, leader: Some(7), replicas, ..GroupStatus::default() }
    }

    fn join_token(&self) -> Option<String> {
        Some("secret".to_owned())
    }

    fn change(&self, change: GroupChange) -> BoxFuture<'static, Result<(), GroupError>> {
        self.changes.lock().unwrap().push(change);
        let refused = matches!(change, GroupChange::Remove(7));
        Box::pin(async move { if refused { Err(GroupError::Refused("replica 7 leads".to_owned())) } else { Ok(()) } })
    }

    fn set(&self, _: BTreeMap<String, String>, _: String) -> BoxFuture<'static, Result<(), GroupError>> {
        Box::pin(async { Ok(()) })
    }

    fn vitals(&self) -> BoxFuture<'static, Vec<ReplicaVitals>> {
        let answer = VitalsAnswer { proxies: Some(3), ..VitalsAnswer::default() };
        let here = ReplicaVitals { id: 7, role: ReplicaRole::Leader, answer: Some(answer), ..ReplicaVitals::default() };
        let why = Some("no route".to_owned());
        let away = ReplicaVitals { id: 8, role: ReplicaRole::Voter, unreachable: why, ..ReplicaVitals::default() };
        Box::pin(async { vec![here, away] })
    }

    fn restore(
        &self,
        backup: Bytes,
        _: bool,
        author: String,
    ) -> BoxFuture<'static, Result<RestoreSummary, GroupError>> {
        assert_eq!(author, "mesh-system:admin");
        Box::pin(async move {
            match backup.len() {
                0 => Err(GroupError::Refused("snapshot is cut off".to_owned())),
                created => Ok(RestoreSummary { revision: 9, created, ..RestoreSummary::default() }),
            }
        })
    }

    fn backup(&self) -> BoxFuture<'static, Result<tokio::fs::File, GroupError>> {
        Box::pin(async {
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(&[7; 200_000]).unwrap();
            file.rewind().unwrap();
            Ok(tokio::fs::File::from_std(file))
        })
    }
}

#[tokio::test]
async fn the_group_is_seen_and_changed_by_administrators() {
    let group = Arc::new(Noted::default());
    let server = Server::with_group(Arc::clone(&group) as Arc<dyn Group>);
    let status = server.local("GET /raft", None).await.json();
    assert_eq!(status["replicas"][0], json!({"id": 7, "address": "", "role": "leader"}));
    assert_eq!(server.local("GET /raft/join-token", None).await.json(), json!({"token": "secret"}));
    for path in ["promote", "handover"] {
        let answer = server.local(&format!("POST /raft/{path}"), Some(json!({"id": 8}))).await;
        assert_eq!((answer.status, &answer.json()["id"]), (200, &json!(7)), "{path}");
    }
    assert_eq!(server.local("POST /raft/rotate-key", Some(json!({}))).await.status, 200);
    assert_eq!(server.local("POST /raft/rotate-join-token", Some(json!({}))).await.status, 200);
    assert_eq!(server.local("POST /raft/rotate-authority", Some(json!({}))).await.status, 200);
    let vitals = server.local("GET /raft/vitals", None).await.json();
    assert_eq!((&vitals["items"][0]["proxies"], &vitals["items"][1]["unreachable"]), (&json!(3), &json!("no route")));
    let refused = server.local("POST /raft/remove", Some(json!({"id": 7}))).await;
    assert_eq!((refused.status, &refused.json()["detail"]), (400, &json!("replica 7 leads")));
    let asked = [
        GroupChange::Promote(8),
        GroupChange::TransferLeadership(8),
        GroupChange::RotateKey,
        GroupChange::RotateJoinToken,
        GroupChange::RotateCa,
        GroupChange::Remove(7),
    ];
    assert_eq!(*group.changes.lock().unwrap(), asked);
    assert_eq!(server.local("POST /raft/promote", Some(json!({"id": "x"}))).await.status, 400);
}

#[tokio::test]
async fn a_backup_is_the_whole_file() {
    let server = Server::with_group(Arc::new(Noted::default()));
    let answer = server.local("GET /raft/backup", None).await;
    assert_eq!((answer.status, &answer.headers["content-type"]), (200, &"application/octet-stream".parse().unwrap()));
    assert_eq!(answer.text.len(), 200_000);
    assert!(answer.text.bytes().all(|byte| byte == 7));
}

#[tokio::test]
async fn a_backup_is_restored_from_bytes_of_an_administrator() {
    let server = Server::with_group(Arc::new(Noted::default()));
    let post = async |peer: [u8; 4], content_type: &str, body: &[u8]| {
        let request = http::Request::post("/raft/restore").header("host", "localhost:5681");
        let mut request = request.header("content-type", content_type).body(body.to_vec().into()).unwrap();
        request.extensions_mut().insert(api::Connection {
            peer: (peer, 40000).into(),
            tls: false,
            is_owner_trusted: true,
        });
        server.raw(request).await
    };
    let bytes = "application/octet-stream";
    server.mesh("back").await;
    let key = "/meshes/back/secrets/dataplane-token-signing-key-back-1";
    assert_eq!(server.local(&format!("DELETE {key}"), None).await.status, 200);
    let restored = post([127, 0, 0, 1], bytes, &[1; 20]).await;
    assert_eq!(server.local(&format!("GET {key}"), None).await.status, 200, "a mesh that comes back gets a key");
    let body =
        json!({"revision": 9, "created": 20, "updated": 0, "deleted": 0, "keptSecrets": [], "changedAuthorities": []});
    assert_eq!((restored.status, restored.json()), (200, body));
    let refused = post([127, 0, 0, 1], bytes, &[]).await;
    assert_eq!((refused.status, &refused.json()["detail"]), (400, &json!("snapshot is cut off")));
    assert_eq!(post([127, 0, 0, 1], "application/json", b"{}").await.status, 415);
    assert_eq!(post([10, 1, 2, 3], bytes, &[1; 20]).await.status, 403);
}

#[tokio::test]
async fn others_and_other_stores_get_a_clear_no() {
    let server = Server::with_group(Arc::new(Noted::default()));
    for request in ["GET /raft", "GET /raft/join-token", "GET /raft/backup"] {
        let denied = server.remote(request, None, &[]).await;
        assert_eq!((denied.status, &denied.json()["title"]), (403, &json!("Access Denied")), "{request}");
    }
    for order in ["remove", "settings", "rotate-key", "rotate-join-token", "rotate-authority"] {
        let denied = server.remote(&format!("POST /raft/{order}"), Some(json!({"id": 1})), &[]).await;
        assert_eq!(denied.status, 403, "{order}");
    }
    let memory = Server::with(Settings { store_type: StoreType::Memory, ..Settings::default() });
    let answer = memory.local("GET /raft", None).await;
    assert_eq!(
        (answer.status, &answer.json()["detail"]),
        (501, &json!("this needs a Raft group, but store.type is memory"))
    );
}

#[tokio::test]
async fn read_replicas_are_not_counted_as_voters() {
    use ReplicaRole::{NonVoting, Voter};

    for (roles, summary, voters) in [
        (vec![NonVoting, NonVoting], "No. There is only one voting replica.", 1),
        (vec![Voter, NonVoting], "No. This replica has no majority, and cannot write.", 2),
    ] {
        let mut components = Settings::default().new_components(Arc::new(store::MemoryStore::new()));
        components.group = Some(Arc::new(Noted { roles, ..Noted::default() }));
        let status = StatusService::new(components);
        assert_eq!(status::report_redundancy(&status.faults, Settings::default().store_type).await.summary, summary);
        assert_eq!(status.faults.own_faults().replicas[0].voters, voters, "what `check` counts");
    }
}
