//! The records of issued tokens, their lifetimes, and their revocation by ID.

use api::Settings;
use identity::token::{KeyRing, expiry, secret_data, token_id};
use serde_json::{Value, json};
use store::Store;

use crate::access::with_user_key;
use crate::joining::token_request;
use crate::server::Server;

/// The body of a request for the token of an administrator.
pub(crate) fn administrator(name: &str) -> Option<Value> {
    Some(json!({"name": name, "groups": ["mesh-system:admin"], "validFor": "1h"}))
}

/// Whether proxies with this token for the mesh `default` are refused.
pub(crate) fn is_proxy_revoked(server: &Server, token: &str) -> bool {
    let state = server.store.snapshot();
    KeyRing::dataplane("default").has_revoked(&token_id(token), &|key| secret_data(state.get(key)?))
}

async fn find_listed(server: &Server, token: &str) -> Value {
    let list = server.local("GET /tokens/issued", None).await;
    assert!(!list.text.contains(token));
    list.json()["items"].as_array().unwrap().iter().find(|it| it["id"] == token_id(token)).unwrap().clone()
}

#[tokio::test]
async fn a_token_is_listed_with_its_issuer_and_revoked_by_its_id() {
    let server = Server::new();
    with_user_key(&server).await;
    server.mesh("default").await;
    let alice = server.local("POST /tokens/user", administrator("alice")).await.text;
    let request = json!({"mesh": "default", "workload": "web"});
    let proxy = server.with_token(&alice, "POST /tokens/dataplane", Some(request)).await.text;
    let listed = find_listed(&server, &proxy).await;
    assert_eq!(listed["state"], "Valid");
    assert_eq!(listed["subject"]["dataplane"]["workload"], "web");
    assert_eq!(listed["creator"]["user"], "alice");
    assert_eq!(listed["creator"]["token"], token_id(&alice));

    let revoke = async |id: String| server.local("POST /tokens/revoke", Some(json!({"token": id}))).await;
    let warning = format!("token {} for workload default/web was issued with it", token_id(&proxy));
    revoke(token_id(&alice)).await.assert(200, &warning);
    assert_eq!(server.with_token(&alice, "GET /meshes", None).await.status, 401);
    assert!(!is_proxy_revoked(&server, &proxy));
    revoke(token_id(&proxy)).await.assert(200, "");
    assert!(is_proxy_revoked(&server, &proxy));
    assert_eq!(find_listed(&server, &proxy).await["state"], "Revoked");
    revoke("0b6f4a52-3c1d-4e8f-9a27-5d1c7e90b3f4".to_owned()).await.assert(404, "no record of a token");
}

#[tokio::test]
async fn the_history_names_the_token_of_a_write_but_not_to_anonymous_clients() {
    let server = Server::with_open_reads();
    with_user_key(&server).await;
    let alice = server.local("POST /tokens/user", administrator("alice")).await.text;
    server.with_token(&alice, "PUT /meshes/m", Some(json!({"type": "Mesh", "name": "m"}))).await.assert(201, "");
    assert_eq!(server.local("GET /history", None).await.json()["items"][0]["token"], token_id(&alice));
    let anonymous = server.remote("GET /history", None, &[]).await.json();
    assert_eq!(anonymous["items"][0]["name"], "m");
    assert_eq!(anonymous["items"][0]["token"], Value::Null);
}

#[tokio::test]
async fn a_user_token_lasts_at_most_a_year_by_default() {
    let server = Server::new();
    with_user_key(&server).await;
    let issue =
        async |time: &str| server.local("POST /tokens/user", Some(json!({"name": "a", "validFor": time}))).await;
    issue("8760h").await.assert(200, "");
    issue("8761h").await.assert(400, "raise the setting apiServer.authn.tokens.maxValidity");
}

#[tokio::test]
async fn a_limit_applies_to_requested_and_default_lifetimes_and_to_join_tokens() {
    let mut tree = settings::SettingsTree::defaults().clone();
    tree.set_json(settings::keys::DP_TOKEN_MAX_VALIDITY.path(), json!("5m"));
    tree.set_json(settings::keys::ZONE_TOKEN_MAX_VALIDITY.path(), json!("1h"));
    let server = Server::with(Settings::from_tree(&tree));
    server.mesh("default").await;
    for (request, body, setting) in [
        ("POST /tokens/dataplane", json!({"mesh": "default", "validFor": "6m"}), "dpToken.maxValidity"),
        ("POST /tokens/join", token_request(1), "dpToken.maxValidity"),
        ("POST /tokens/join", token_request(1), "credentialValidForSeconds"),
        ("POST /tokens/zone", json!({"zone": "east", "validFor": "2h"}), "zoneToken.maxValidity"),
    ] {
        server.local(request, Some(body)).await.assert(400, setting);
    }
    let token = server.local("POST /tokens/dataplane", Some(json!({"mesh": "default"}))).await.text;
    assert!((1..=300).contains(&expiry(&token).unwrap().duration_since(clock::now()).as_secs()));
}
