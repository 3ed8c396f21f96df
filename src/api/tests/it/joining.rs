//! Join tokens, renewal and revocation.

use std::sync::Arc;

use api::{ApiState, Settings};
use identity::RsaPrivateKey;
use identity::token::{KeyRing, key_id, secret_data, secret_spec, token_id};
use join_client::{JoinToken, MemberSecret};
use join_server::JoinServer;
use serde_json::{Value, json};
use store::{MemoryStore, State, Store, Txn};

use crate::server::{Answer, Server};

struct Port;

impl JoinServer for Port {
    fn certificates_pem(&self) -> String {
        "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned()
    }

    fn port(&self) -> u16 {
        5678
    }

    fn own_hosts(&self) -> Vec<String> {
        vec!["127.0.0.1".to_owned(), "10.0.0.1".to_owned()]
    }

    fn is_valid_for(&self, host: &str) -> bool {
        host == "10.0.0.1"
    }

    fn explain_unusable_settings(&self) -> Option<String> {
        None
    }
}

/// The API and the port for proxies.
pub(crate) async fn zone() -> (Server, Server) {
    let (api, port) = serve(Arc::new(MemoryStore::new()));
    api.mesh("default").await;
    (api, port)
}

/// The same for a new process with the resources of a backup.
async fn restore(backup: &State) -> (Server, Server) {
    let store = Arc::new(MemoryStore::new());
    let txn =
        backup.iter().fold(Txn::new(), |txn, it| txn.put(it.key.clone(), it.meta.labels.clone(), it.spec.clone()));
    store.commit(txn).await.unwrap();
    serve(store)
}

fn serve(store: Arc<MemoryStore>) -> (Server, Server) {
    let state = ApiState::new(Arc::clone(&store) as Arc<dyn Store>, Settings::default());
    state.joining.set_server(Port);
    let port = Server { store: Arc::clone(&store), router: api::joining::router(&Arc::new(state.clone())) };
    (Server::with_state(store, state), port)
}

pub(crate) fn token_request(uses: u32) -> Value {
    let grant = json!({"workload": {"mesh": "default", "workload": "web"}});
    json!({"grant": grant, "uses": uses, "validForSeconds": 600, "credentialValidForSeconds": 86400})
}

async fn join_token(api: &Server, uses: u32) -> JoinToken {
    api.local("POST /tokens/join", Some(token_request(uses))).await.json()["token"].as_str().unwrap().parse().unwrap()
}

async fn post(port: &Server, path: &str, body: &Value) -> Answer {
    port.remote(&format!("POST /join/{path}"), Some(body.clone()), &[]).await
}

/// Returns what the member sends to renew or leave. Its token is `null` if it was refused.
pub(crate) async fn join(port: &Server, token: &JoinToken, name: &str) -> Value {
    let secret = MemberSecret::generate();
    let answer = post(port, "redeem", &json!({"token": token, "name": name, "secret": secret, "meshes": []})).await;
    json!({"token": answer.json()["token"], "secret": secret})
}

fn is_revoked(api: &Server, proof: &Value) -> bool {
    let state = api.store.snapshot();
    let id = token_id(proof["token"].as_str().unwrap());
    KeyRing::dataplane("default").has_revoked(&id, &|key| secret_data(state.get(key)?))
}

#[tokio::test]
async fn a_join_token_needs_a_permission_and_a_usable_grant() {
    let (api, port) = zone().await;
    assert_eq!(api.remote("POST /tokens/join", Some(token_request(1)), &[]).await.status, 403);
    assert_eq!(api.remote("POST /tokens/revoke", Some(json!({"zone": "east"})), &[]).await.status, 403);
    for (field, value, expected) in [
        ("grant", json!({"zone": {"zone": "east"}}), "ask the global control plane"),
        ("grant", json!({"zoneEgress": {"mesh": "typo"}}), "has no mesh"),
        ("grant", json!({"workload": {"mesh": "default", "workload": ""}}), "workload"),
        ("addresses", json!(["other.example"]), "not valid for other.example"),
        ("uses", json!(0), "at least 1"),
        ("use", json!(1), "unknown field"),
    ] {
        let mut request = token_request(1);
        request[field] = value;
        let answer = api.local("POST /tokens/join", Some(request)).await;
        assert!(answer.status == 400 && answer.text.contains(expected), "{answer:?}");
    }
    let token = join_token(&api, 1).await;
    assert_eq!(token.addresses, ["10.0.0.1:5678"]);
    assert_eq!(api.local("POST /tokens/revoke", Some(json!({"joinToken": token.id()}))).await.status, 200);
    assert!(join(&port, &token, "a").await["token"].is_null());
}

#[tokio::test]
async fn a_revocation_covers_all_tokens_of_a_member() {
    let (api, port) = zone().await;
    let token = join_token(&api, 3).await;
    let first = join(&port, &token, "a").await;
    let other = join(&port, &token, "b").await;
    assert_eq!(post(&port, "renew", &first).await.json()["token"], first["token"]);

    let name = "dataplane-token-signing-key-default-2";
    let pem = RsaPrivateKey::generate().unwrap().to_pem().unwrap();
    let key = json!({"type": "Secret", "mesh": "default", "name": name, "data": secret_spec(pem.as_bytes())["data"]});
    assert_eq!(api.local(&format!("PUT /meshes/default/secrets/{name}"), Some(key)).await.status, 201);
    let second = json!({"token": post(&port, "renew", &first).await.json()["token"], "secret": first["secret"]});
    assert_eq!(key_id(second["token"].as_str().unwrap()), "2");

    let revoked = api.local("POST /tokens/revoke", Some(json!({"token": first["token"]}))).await;
    assert!(revoked.text.contains("it can join again"), "{revoked:?}");
    let namesake = join(&port, &token, "a").await;
    for proof in [&first, &second] {
        assert_eq!(post(&port, "renew", proof).await.json(), "revoked");
        assert_eq!(post(&port, "leave", proof).await.status, 200);
    }
    assert_eq!([&first, &second, &other, &namesake].map(|proof| is_revoked(&api, proof)), [true, true, false, false]);
    assert_eq!(post(&port, "leave", &other).await.status, 200);
    assert!(is_revoked(&api, &other));
}

#[tokio::test]
async fn only_a_member_with_its_secret_renews_or_leaves() {
    let (api, port) = zone().await;
    let member = join(&port, &join_token(&api, 1).await, "a").await;
    let by_hand = api.local("POST /tokens/dataplane", Some(json!({"mesh": "default", "name": "a"}))).await.text;
    let by_hand = json!({"token": by_hand, "secret": member["secret"]});
    for proof in [&by_hand, &json!({"token": member["token"], "secret": "guess"})] {
        for path in ["renew", "leave"] {
            assert!(post(&port, path, proof).await.json()["notRenewable"].is_string());
        }
    }
    let revocation = json!({"token": by_hand["token"]});
    assert_eq!(zone().await.0.local("POST /tokens/revoke", Some(revocation.clone())).await.status, 400);
    assert_eq!(api.local("POST /tokens/revoke", Some(revocation)).await.status, 200);
    assert!(is_revoked(&api, &by_hand) && !is_revoked(&api, &member));
}

#[tokio::test]
async fn after_a_restore_a_lost_member_returns_and_a_revoked_one_does_not() {
    let (api, port) = zone().await;
    let token = join_token(&api, 99).await;
    let revoke = async |api: &Server, body| assert_eq!(api.local("POST /tokens/revoke", Some(body)).await.status, 200);
    let revoked = join(&port, &token, "revoked").await;
    revoke(&api, json!({"token": revoked["token"]})).await;
    let backup = api.store.snapshot();
    let mut members = Vec::new();
    for name in ["lost", "stolen", "left", "replaced", "late"] {
        members.push(join(&port, &token, name).await);
    }
    let [lost, stolen, left, replaced, late] = &members[..] else { panic!("five have joined") };

    let (api, port) = restore(&backup).await;
    let returns = async |proof: &Value| post(&port, "renew", proof).await.status == 200 || !is_revoked(&api, proof);
    join(&port, &token, "replaced").await;
    revoke(&api, json!({"token": stolen["token"]})).await;
    assert_eq!(post(&port, "leave", left).await.status, 200);
    let (unsigned, _) = lost["token"].as_str().unwrap().rsplit_once('.').unwrap();
    let forged = json!({"token": format!("{unsigned}.AAAA"), "secret": lost["secret"]});
    for (index, proof) in [&revoked, stolen, left, replaced, &forged].into_iter().enumerate() {
        assert!(!returns(proof).await, "{index}");
    }
    assert!(returns(lost).await);
    revoke(&api, json!({"machine": {"mesh": "default", "name": "lost"}})).await;
    assert!(!returns(lost).await, "a member returns only once");
    assert_eq!(post(&port, "renew", &revoked).await.json(), "revoked");
    revoke(&api, json!({"joins": {"withinSeconds": 0}})).await;
    // A store without the ledger of a member cannot tell a revocation from a loss, so it must not stop the proxy.
    assert!(post(&port, "renew", &revoked).await.json()["notRenewable"].is_string());
    assert!(!returns(late).await);
}

#[tokio::test]
async fn administrators_can_list_join_tokens_and_members() {
    let (api, port) = zone().await;
    let token = join_token(&api, 1).await;
    join(&port, &token, "a").await;
    let listed = api.local("GET /tokens/join", None).await.json()["items"][0].take();
    assert_eq!(
        json!([listed["id"], listed["state"], listed["creator"]["user"]]),
        json!([token.id(), "Used", "mesh-system:admin"])
    );
    let member = api.local("GET /members", None).await.json()["items"][0].take();
    assert_eq!(json!([member["name"], member["joinTokenId"]]), json!(["a", token.id()]));
}
