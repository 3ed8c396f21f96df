//! Tests of the limits of a global control plane's trust in a zone.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use identity::RsaPrivateKey;
use identity::token::{KeyRing, SigningKey, ZoneClaims, issue, secret_spec};
use jiff::SignedDuration;
use model::registry::{GLOBAL_SECRET, SECRET};
use serde_json::json;
use store::MemoryStore;
use tempfile::TempDir;

use super::*;

/// A global control plane with a key for zone tokens.
struct Global {
    store: Arc<dyn Store>,
    key: SigningKey,
    tokens: TempDir,
}

impl Global {
    async fn new() -> Self {
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
        let key = RsaPrivateKey::generate().unwrap();
        let secret = KeyRing::Zone.secret("1");
        write(&store, GLOBAL_SECRET, "", &secret.name, secret_spec(key.to_pem().unwrap().as_bytes())).await;
        Self { store, key: SigningKey { id: "1".to_owned(), key }, tokens: TempDir::new().unwrap() }
    }

    /// Writes a token of zone `east` into a file.
    fn token(&self, name: &str, valid_for: SignedDuration) -> PathBuf {
        let claims = ZoneClaims { zone: "east".to_owned(), scope: None };
        let token = issue(&claims, valid_for, &self.key, clock::now()).unwrap();
        let file = self.tokens.path().join(name);
        std::fs::write(&file, token).unwrap();
        file
    }

    /// Revokes a token.
    async fn revoke(&self, file: &PathBuf) {
        let token = std::fs::read_to_string(file).unwrap();
        let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
        let claims: Value = serde_json::from_slice(&claims).unwrap();
        let list = secret_spec(claims["jti"].as_str().unwrap().as_bytes());
        write(&self.store, GLOBAL_SECRET, "", "zone-token-revocations", list).await;
    }
}

fn store() -> Arc<dyn Store> {
    Arc::new(MemoryStore::new())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_ends_with_its_zone_token() {
    for protocol in [Protocol::Link, Protocol::Kds] {
        let global = Global::new().await;
        write(&global.store, model::registry::MESH, "", "default", json!({})).await;
        let address = serve(&global.store, &ConnectedZones::default(), protocol, ZoneAuthentication::ZoneToken).await;
        let revoked = global.token("revoked", SignedDuration::from_hours(1));
        let short = global.token("short", SignedDuration::from_secs(4));
        let mut status = connect("east", &store(), &address, Some(revoked.clone()));
        until_status(&mut status, |status| status.connected).await;
        global.revoke(&revoked).await;
        let is_refused = |why: &'static str| {
            move |status: &GlobalStatus| !status.connected && status.error.as_ref().is_some_and(|e| e.contains(why))
        };
        until_status(&mut status, is_refused("token is revoked")).await;

        let mut status = connect("east", &store(), &address, Some(short));
        until_status(&mut status, |status| status.connected).await;
        until_status(&mut status, is_refused("token is expired")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_zone_token_comes_only_the_public_half_of_keys() {
    for (authentication, expected) in [
        (ZoneAuthentication::ZoneToken, "dataplane-token-signing-public-key-default-1"),
        (ZoneAuthentication::None, "dataplane-token-signing-key-default-1"),
    ] {
        let global = Global::new().await;
        let zone = store();
        let key = KeyRing::dataplane("default").secret("1");
        write(&global.store, SECRET, "default", &key.name, secret_spec(global.key.key.to_pem().unwrap().as_bytes()))
            .await;
        let address = serve(&global.store, &ConnectedZones::default(), Protocol::Kds, authentication).await;
        connect("east", &zone, &address, Some(global.token("keys", SignedDuration::from_hours(1))));
        until(&zone, "the key comes", |state| state.count(SECRET) == 1).await;
        let secrets = zone.snapshot();
        let received = secrets.list_kind(SECRET).next().unwrap();
        assert_eq!(&*received.key.name, expected);
        let bytes = identity::token::secret_data(received).unwrap();
        assert_eq!(RsaPrivateKey::parse(&bytes).is_ok(), authentication == ZoneAuthentication::None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_thief_has_planted_is_gone_when_the_zone_has_a_new_token() {
    let global = Global::new().await;
    let zone = store();
    write(&global.store, model::registry::MESH, "", "default", json!({})).await;
    let address = serve(&global.store, &ConnectedZones::default(), Protocol::Link, ZoneAuthentication::ZoneToken).await;
    let [stolen, new] = ["stolen", "new"].map(|name| global.token(name, SignedDuration::from_hours(1)));
    let stop = CancellationToken::new();
    connect_until("east", &zone, &address, Some(stolen), stop.clone());
    let has_position = |state: &State| {
        state.get(&crate::link::Position::key(Some("east"))).is_some_and(|own| own.spec.json().contains("revision"))
    };
    until(&global.store, "the zone has sent everything", has_position).await;
    stop.cancel();
    let planted = Key::new(model::registry::MESH_TIMEOUT, "default", "planted");
    let labels = [("kuma.io/origin", "zone"), ("kuma.io/zone", "east")].map(|(key, value)| (key.into(), value.into()));
    let spec = (planted.kind.codec.decode)(json!({})).unwrap();
    global.store.commit(Txn::new().put(planted.clone(), labels.into(), spec)).await.unwrap();
    let _status = connect("east", &zone, &address, Some(new));
    until(&global.store, "it is gone", |state| state.get(&planted).is_none()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_list_of_revoked_tokens_arrives_when_that_of_the_zone_is_deleted() {
    let global = store();
    let zone = store();
    let list = Key::new(SECRET, "default", "dataplane-token-revocations-default");
    for (store, id) in [(&global, b"global"), (&zone, b"of-own")] {
        write(store, model::registry::MESH, "", "default", json!({})).await;
        write(store, SECRET, "default", &list.name, secret_spec(id)).await;
    }
    let address = serve(&global, &ConnectedZones::default(), Protocol::Link, ZoneAuthentication::None).await;
    let _status = connect("east", &zone, &address, None);
    let has_refused = |state: &State| {
        state.get(&crate::link::Position::key(None)).is_some_and(|own| own.spec.json().contains(&*list.name))
    };
    until(&zone, "it was refused", has_refused).await;
    zone.commit(Txn::new().delete(list.clone())).await.unwrap();
    until(&zone, "it has arrived", |state| state.get(&list).is_some()).await;
}
