//! `POST /users/revoke`. The scenario `person_leaves` has the sign-ins of a provider, and the commands of the manual.

use api::Settings;
use api_types::RevokedUser;
use identity::token::{KeyRing, UserClaims, issue, token_id};
use jiff::SignedDuration;
use join_client::JoinToken;
use serde_json::{Value, json};
use store::Store;

use crate::access::with_user_key;
use crate::issued_tokens::{administrator, is_proxy_revoked};
use crate::joining::{join, token_request, zone};
use crate::races::overtaken;
use crate::server::{Answer, Server};
use crate::streams::Events;

const ISSUE: &str = "POST /tokens/user";

/// Adds the administrator `alice`, and returns her token.
async fn add_alice(server: &Server) -> String {
    with_user_key(server).await;
    server.local(ISSUE, administrator("alice")).await.text
}

async fn revoke(server: &Server, request: Value) -> Answer {
    server.local("POST /users/revoke", Some(request)).await
}

async fn read_meshes(server: &Server, token: &str) -> u16 {
    server.with_token(token, "GET /meshes", None).await.status
}

fn list_field(items: &Value, field: &str) -> Vec<String> {
    items.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn all_user_tokens_that_a_user_may_hold_end_and_stay_revoked() {
    let server = Server::new();
    let alice = add_alice(&server).await;
    let child = server.with_token(&alice, ISSUE, administrator("ci")).await.text;
    let grandchild = server.with_token(&child, ISSUE, administrator("backdoor")).await.text;
    let namesake = server.local(ISSUE, administrator("ci")).await.text;
    let key = join_server::find_signing_key(&server.store.snapshot(), &KeyRing::User).unwrap();
    let claims = UserClaims { name: "alice".to_owned(), groups: Some(vec!["mesh-system:admin".to_owned()]) };
    let offline = issue(&claims, SignedDuration::from_hours(1), &key, clock::now()).unwrap();

    let preview = revoke(&server, json!({"name": "alice", "dryRun": true})).await.json();
    for token in [&alice, &child, &grandchild, &offline] {
        assert_eq!(read_meshes(&server, token).await, 200);
    }
    let mut watch = Events::open(&server, "/_live", &format!("Bearer {offline}")).await;
    let report = revoke(&server, json!({"name": "alice"})).await.json();
    assert_eq!(report, preview);
    assert_eq!(list_field(&report["revokedTokens"], "id"), [&alice, &child, &grandchild].map(|it| token_id(it)));
    for token in [&alice, &child, &grandchild, &offline] {
        assert_eq!(read_meshes(&server, token).await, 401);
    }
    assert_eq!(watch.next().await[0]["end"]["reason"], "unauthenticated");
    assert_eq!(read_meshes(&server, &namesake).await, 200);
    server.local(ISSUE, administrator("alice")).await.assert(400, "is revoked");
    assert_eq!(list_field(&server.local("GET /users/revoked", None).await.json()["items"], "name"), ["alice"]);

    let reinstate = async || server.local("POST /users/reinstate", Some(json!({"name": "alice"}))).await;
    reinstate().await.assert(200, "");
    reinstate().await.assert(404, "is not revoked");
    for token in [&alice, &child, &grandchild] {
        assert_eq!(read_meshes(&server, token).await, 401);
    }
    assert_eq!(read_meshes(&server, &server.local(ISSUE, administrator("alice")).await.text).await, 200);
}

#[tokio::test]
async fn the_lockout_alone_stops_a_token_that_is_issuing_another() {
    let server = Server::new();
    let alice = add_alice(&server).await;
    let child = server.with_token(&alice, ISSUE, administrator("ci")).await.text;
    let user = RevokedUser { name: "alice".to_owned(), revoked_by: "bob".to_owned(), time: clock::now() };
    let lockout = join_server::issued::plan_lockout(&server.store.snapshot(), &user).unwrap();
    let server = overtaken(&server, Settings::default().site, lockout);
    assert_eq!(server.with_token(&child, ISSUE, administrator("backdoor")).await.status, 409);
    server.with_token(&child, "GET /meshes", None).await.assert(401, "issued by the revoked user");
    assert!(!server.local("GET /tokens/issued", None).await.text.contains("backdoor"));
}

#[tokio::test]
async fn join_tokens_end_while_machines_and_dataplane_tokens_are_listed() {
    let (server, port) = zone().await;
    let alice = add_alice(&server).await;
    let answer = server.with_token(&alice, "POST /tokens/join", Some(token_request(5))).await.json();
    let join_token: JoinToken = answer["token"].as_str().unwrap().parse().unwrap();
    let member = join(&port, &join_token, "web-1").await;
    let other = server.local("POST /tokens/join", Some(token_request(1))).await.json();
    let other: JoinToken = other["token"].as_str().unwrap().parse().unwrap();
    let proxy = server.with_token(&alice, "POST /tokens/dataplane", Some(json!({"mesh": "default"}))).await.text;

    let report = revoke(&server, json!({"name": "alice"})).await.json();
    assert_eq!(report["revokedJoinTokens"], json!([join_token.id()]));
    assert_eq!(list_field(&report["remainingTokens"], "id"), [token_id(&proxy)]);
    assert_eq!(join(&port, &join_token, "web-2").await["token"], Value::Null);
    assert_ne!(join(&port, &other, "web-3").await["token"], Value::Null);
    assert!(!is_proxy_revoked(&server, &proxy));

    let report = revoke(&server, json!({"name": "alice", "allTokens": true})).await.json();
    assert_eq!(list_field(&report["members"], "name"), ["web-1"], "although the record of its join token is gone");
    assert!(is_proxy_revoked(&server, &proxy));
    assert!(!is_proxy_revoked(&server, member["token"].as_str().unwrap()));
}

#[tokio::test]
async fn rollouts_are_aborted_and_writes_that_give_access_are_listed() {
    let server = Server::new();
    server.mesh("m").await;
    let alice = add_alice(&server).await;
    let child = server.with_token(&alice, ISSUE, administrator("ci")).await.text;
    let bob = server.local(ISSUE, administrator("bob")).await.text;
    for (name, token) in [("a", &alice), ("b", &bob), ("c", &child)] {
        let spec = json!({"rules": [{"default": {"idleTimeout": "1h"}}]});
        let policies = json!([{"type": "MeshTimeout", "name": name, "spec": spec}]);
        let rollout = json!({"type": "MeshRollout", "mesh": "m", "name": name, "spec": {"policies": policies}});
        let subjects = json!([{"type": "User", "name": "friend"}]);
        let binding = json!({"type": "AccessRoleBinding", "name": name, "subjects": subjects, "roles": ["admin"]});
        server.with_token(token, "POST /apply", Some(json!({"apply": [rollout, binding]}))).await.assert(200, "");
    }
    let report = revoke(&server, json!({"name": "alice"})).await.json();
    assert_eq!(list_field(&report["abortedRollouts"], "name"), ["a", "c"]);
    assert_eq!(list_field(&report["resourcesToReview"], "name"), ["a", "c"]);
    for (name, is_aborted) in [("a", true), ("b", false), ("c", true)] {
        let rollout = server.local(&format!("GET /meshes/m/meshrollouts/{name}"), None).await.json();
        assert_eq!(rollout["status"]["phase"] == "Aborted", is_aborted, "{rollout}");
    }
}

#[tokio::test]
async fn a_mistyped_name_and_a_lockout_of_oneself_are_refused() {
    let server = Server::new();
    let alice = add_alice(&server).await;
    let child = server.with_token(&alice, ISSUE, administrator("ci")).await.text;
    revoke(&server, json!({"name": "alcie"})).await.assert(400, r#"did you mean \"alice\""#);
    revoke(&server, json!({"name": "mesh-system:admin"})).await.assert(400, "built-in administrator");
    for token in [&alice, &child] {
        let answer = server.with_token(token, "POST /users/revoke", Some(json!({"name": "alice"}))).await;
        answer.assert(400, "lock yourself out");
    }
    assert_eq!(server.local("GET /users/revoked", None).await.json()["items"], json!([]));
    revoke(&server, json!({"name": "reader", "force": true})).await.assert(200, "");
}
