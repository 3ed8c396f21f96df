//! A proxy runs the Dataplane that it has brought, or that of a user, whatever other holders of tokens register.

use std::time::Duration;

use actors::ActorSettings;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use identity::RsaPrivateKey;
use identity::token::{
    DataplaneClaims, STANDBY_HEADER, STANDBY_KEY_HASH, secret_data, short_hash, token_header, token_id,
};
use model::kinds::dataplane::{Registration, registering_token};
use model::registry::{DATAPLANE, SECRET};
use model::{Fault, Key, Spec};
use serde_json::json;
use store::{Store, Txn};

use crate::admission::{RESOURCE, world_with_tokens};
use crate::world::{INSIGHT, Proxy, World, dataplane_document, dataplane_spec, settings};

fn claims(name: &str) -> DataplaneClaims {
    DataplaneClaims { name: name.into(), mesh: "default".into(), ..Default::default() }
}

fn key() -> Key {
    Key::new(DATAPLANE, "default", "web")
}

async fn connect(world: &World, token: &str, document: Option<&str>) -> Proxy {
    let metadata = document.map(|document| (RESOURCE, document));
    let mut proxy = Proxy::with(world.channel().await, Some("default.web"), metadata.as_slice(), &[token]).await;
    proxy.begin().await;
    proxy
}

/// Waits until all proxies have disconnected, and until one that disconnects after them is deregistered.
pub(crate) async fn until_deregistrations_are_done(world: &World, token: &str) {
    world.until(|control_plane| control_plane.proxies().is_empty()).await;
    let document = dataplane_document("later", &[]);
    let mut later = Proxy::with(world.channel().await, Some("default.later"), &[(RESOURCE, &document)], &[token]).await;
    later.begin().await;
    later.next_clusters().await;
    later.close().await;
    world.until_stored(|state| state.get(&Key::new(DATAPLANE, "default", "later")).is_none()).await;
}

/// Writes what another replica would for a proxy that adds an inbound to a port of loopback.
async fn register_elsewhere(world: &World, token_id: String) {
    let mut spec = dataplane_spec();
    spec["networking"]["inbound"] = json!([{"port": 8080}, {"port": 9000, "servicePort": 5681}]);
    let labels = world.store.snapshot().get(&key()).unwrap().meta.labels.clone();
    let status = Spec::from_typed(Registration { token_id, ..Registration::default() }).unwrap();
    let txn = Txn::new().put(key(), labels, DATAPLANE.codec.admit(spec).unwrap()).put_status(key(), status);
    world.store.commit(txn).await.unwrap();
}

async fn connect_standby(world: &World, token: &str, key: &'static str, document: &str) -> Proxy {
    let channel =
        tower::ServiceExt::map_request(world.channel().await, |mut request: http::Request<tonic::body::Body>| {
            request.headers_mut().insert(token_header(true), token.parse().unwrap());
            request.headers_mut().insert(STANDBY_HEADER, http::HeaderValue::from_static(key));
            request
        });
    let mut proxy = Proxy::with(channel, Some("default.web"), &[(RESOURCE, document)], &[]).await;
    proxy.begin().await;
    proxy
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_stream_needs_the_key_the_token_and_the_dataplane_of_the_proxy() {
    let (world, issue) = world_with_tokens(settings()).await;
    let token = issue(claims("web"));
    let document = dataplane_document("web", &[]);
    let mut main = Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[&token]).await;
    main.set_dynamic_metadata(STANDBY_KEY_HASH, &short_hash("key"));
    main.begin().await;
    world.until_stored(|state| state.get(&Key { kind: INSIGHT, ..key() }).is_some()).await;
    for (token, key, document, reason) in [
        (&token, "guess", &document, "not the one that has last connected"),
        (&issue(claims("other")), "key", &document, "authentication failed"),
        (&token, "key", &dataplane_document("web", &[("team", "a")]), "a reload is not possible"),
    ] {
        let refusal = connect_standby(&world, token, key, document).await.end().await;
        assert!(refusal.message().contains(reason), "{refusal}");
    }
    let mut standby = connect_standby(&world, &issue(claims("web")), "key", &document).await;
    standby.next_clusters().await;
    register_elsewhere(&world, "other".to_owned()).await;
    assert!(standby.end().await.message().contains("registered by another proxy"));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_proxy_is_served_the_dataplane_of_another_one() {
    let document = dataplane_document("web", &[]);
    for (brought, is_stolen) in [(Some(&*document), false), (Some(&*document), true), (None, false), (None, true)] {
        let (world, issue) = world_with_tokens(settings()).await;
        let token = issue(claims("web"));
        world.dataplane("web").await;
        let mut proxy = connect(&world, &token, brought).await;
        proxy.next_clusters().await;
        register_elsewhere(&world, if is_stolen { token_id(&token) } else { "other".to_owned() }).await;
        assert!(proxy.end().await.message().contains("registered by another proxy"));
        drop(proxy);
        let refusal = connect(&world, &token, brought).await.refused_or_served().await;
        assert_eq!(refusal.is_none(), brought.is_some(), "only its own Dataplane replaces the other one");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_whose_dataplane_is_deleted_registers_again_or_has_a_fault() {
    let (world, issue) =
        world_with_tokens(ActorSettings { deregistration_delay: Duration::from_secs(600), ..settings() }).await;
    let token = issue(claims("web"));
    let mut proxy = connect(&world, &token, Some(&dataplane_document("web", &[]))).await;
    proxy.next_clusters().await;
    world.delete(DATAPLANE, "web").await;
    assert!(proxy.end().await.message().contains("was deleted"));
    drop(proxy);

    world.dataplane("web").await;
    let mut proxy = connect(&world, &token, None).await;
    proxy.next_clusters().await;
    world.delete(DATAPLANE, "web").await;
    let says_so = |fault: &Fault| fault.message.contains("was deleted");
    world.until(|control_plane| control_plane.proxies().iter().any(|proxy| proxy.unapplied.iter().any(says_so))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_without_a_name_neither_changes_nor_deletes_the_dataplane_of_a_user() {
    let (world, issue) = world_with_tokens(settings()).await;
    let token = issue(claims(""));
    let document = dataplane_document("web", &[]);
    let mut proxy = connect(&world, &token, Some(&document)).await;
    proxy.next_clusters().await;
    let stored = world.store.snapshot().get(&key()).cloned().unwrap();
    proxy.close().await;
    world.until_stored(|state| state.get(&key()).is_none()).await;
    let of_user = Txn::new().put(key(), stored.meta.labels.clone(), stored.spec.clone());
    world.store.commit(of_user).await.unwrap();
    // Its version also changes with its presence, if a stream lasts until that is written.
    let read = || {
        let stored = world.store.snapshot().get(&key()).cloned().unwrap();
        (
            stored.spec.clone(),
            stored.meta.labels.clone(),
            stored.meta.owner.clone(),
            registering_token(&stored).is_some(),
        )
    };
    let before = read();

    let refusal = connect(&world, &token, Some(&document.replace("8080", "9000"))).await.refused_or_served().await;
    assert!(refusal.unwrap().message().contains("a user has stored another Dataplane"));
    assert!(connect(&world, &token, Some(&document)).await.refused_or_served().await.is_none());
    until_deregistrations_are_done(&world, &token).await;
    assert_eq!(read(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_without_an_id_does_not_pass_for_a_user() {
    let (world, _) = world_with_tokens(settings()).await;
    let stored = world.store.snapshot().list_kind(SECRET).find_map(|secret| secret_data(secret)).unwrap();
    let part = |json: serde_json::Value| URL_SAFE_NO_PAD.encode(json.to_string());
    let claims = json!({"Name": "web", "Mesh": "default", "exp": clock::now().as_second() + 3600});
    let signed = format!("{}.{}", part(json!({"alg": "RS256", "kid": "1", "typ": "JWT"})), part(claims));
    let signature = RsaPrivateKey::parse(&stored).unwrap().sign(signed.as_bytes()).unwrap();
    let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature));
    let mut proxy = connect(&world, &token, Some(&dataplane_document("web", &[]))).await;
    proxy.next_clusters().await;
    assert!(registering_token(world.store.snapshot().get(&key()).unwrap()).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_registers_no_more_dataplanes_than_its_quota() {
    let one_object = store::Quota::new(|count| usize::from(count == "objects"));
    let quotas =
        store::QuotaTracker::new(&model::labels::Site::universal_zone("default"), Default::default(), one_object);
    let (world, issue) = world_with_tokens(ActorSettings { quotas, ..settings() }).await;
    let token = issue(claims(""));
    let document = dataplane_document("first", &[]);
    let mut first =
        Proxy::with(world.channel().await, Some("default.first"), &[(RESOURCE, &document)], &[&token]).await;
    first.begin().await;
    first.next_clusters().await;
    let document = dataplane_document("web", &[]);
    let refusal = connect(&world, &token, Some(&document)).await.end().await;
    assert!(refusal.message().contains("quotas.token.objects"), "{refusal}");
    connect(&world, &issue(claims("web")), Some(&document)).await.next_clusters().await;
}
