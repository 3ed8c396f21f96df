//! Tests that admission sees changes that happen while a stream waits for its connection slot. The tests hold the proxy's slot
//! and poll the admission future manually, so they do not depend on timing.

mod members;
mod stream_token;

use std::pin::pin;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use envoy_types::pb::envoy::config::core::v3::Node;
use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use envoy_types::pb::google::protobuf::value::Kind as ValueKind;
use envoy_types::pb::google::protobuf::{Struct, Value};
use futures::poll;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use identity::RsaPrivateKey;
use identity::token::{DataplaneClaims, SigningKey, issue, secret_spec};
use jiff::SignedDuration;
use model::kinds::dataplane::Registration;
use model::registry::{DATAPLANE, MESH, SECRET};
use model::{Key, Kind, Labels, Timestamp};
use prost::Message;
use serde_json::json;
use store::{MemoryStore, Txn};
use tokio::task::LocalSet;

use super::inline_dataplane::InlineDataplane;
use super::*;
use crate::arbiters::Arbiters;
use crate::authentication::{Authentication, ReviewError, ReviewedAccount, TokenReviewer};
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, Claimant, Grants, PresentedToken, RegistrationError};
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;
use crate::transport::WireRequest;

const WEB: &str = "default.web";
const SIGNING_KEY: &str = "dataplane-token-signing-key-default-1";
const REVOCATIONS: &str = "dataplane-token-revocations-default";

/// A mesh with a signing key, and a token for the Dataplane `web`.
struct World {
    shared: Arc<SharedContext>,
    headers: HeaderMap,
    /// When the token was issued. It is valid for an hour.
    issued: Timestamp,
    signing_key: String,
}

fn headers_with_token(key: RsaPrivateKey, issued: Timestamp) -> HeaderMap {
    let claims = DataplaneClaims { name: "web".into(), mesh: "default".into(), ..Default::default() };
    let token = issue(&claims, SignedDuration::from_hours(1), &SigningKey { id: "1".to_owned(), key }, issued).unwrap();
    HeaderMap::from_iter([(AUTHORIZATION, token.parse().unwrap())])
}

impl World {
    async fn new() -> Self {
        Self::with_token_of(clock::now(), ActorSettings::default()).await
    }

    async fn with_token_of(issued: Timestamp, settings: ActorSettings) -> Self {
        let key = RsaPrivateKey::generate().unwrap();
        let signing_key = key.to_pem().unwrap().to_string();
        let headers = headers_with_token(key, issued);
        let store = Arc::new(MemoryStore::new());
        let shared = Arc::new(SharedContext::new(settings, store, Arbiters::Local));
        let world = Self { shared, headers, issued, signing_key };
        world.put(Key::global(MESH, "default"), Labels::new(), json!({})).await;
        world.put_secret(SIGNING_KEY, world.signing_key.as_bytes()).await;
        world
    }

    fn token(&self) -> Arc<PresentedToken> {
        PresentedToken::from_headers(&self.headers, self.issued).unwrap()
    }

    async fn put(&self, key: Key, labels: Labels, spec: serde_json::Value) {
        let spec = key.kind.codec.admit(spec).unwrap();
        self.shared.store.commit(Txn::new().put(key, labels, spec)).await.unwrap();
    }

    async fn put_secret(&self, name: &str, data: &[u8]) {
        self.put(Key::new(SECRET, "default", name), Labels::new(), secret_spec(data)).await;
    }

    /// Stores a Dataplane as an operator does.
    async fn put_dataplane(&self, document: &str) {
        let dataplane = InlineDataplane::parse(document).unwrap();
        let labels = dataplane.stored_labels(&self.shared.settings);
        let txn = Txn::new().put(dataplane.id.dataplane(), labels, dataplane.spec);
        self.shared.store.commit(txn).await.unwrap();
    }

    async fn delete(&self, kind: Kind, name: &str) {
        self.shared.store.commit(Txn::new().delete(Key::new(kind, "default", name))).await.unwrap();
    }

    async fn revoke(&self) {
        let token = self.headers[AUTHORIZATION].to_str().unwrap();
        let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
        let claims: serde_json::Value = serde_json::from_slice(&claims).unwrap();
        self.put_secret(REVOCATIONS, claims["jti"].as_str().unwrap().as_bytes()).await;
    }

    /// Runs admission, and keeps the proxy waiting for its slot until `meanwhile` has completed. Returns why the proxy is
    /// refused, or `None` if it is admitted.
    async fn refusal_after(&self, inline: Option<&str>, meanwhile: impl Future<Output = ()>) -> Option<String> {
        let first = first_request(inline);
        let token = HeaderToken::Valid { _call: None };
        let previous = ConnectionSlot::take(&self.shared, ProxyId::parse(WEB).unwrap()).await.unwrap();
        let mut admission = pin!(admit(&self.shared, self.token(), &first, &token, std::future::pending()));
        assert!(poll!(&mut admission).is_pending(), "it waits for the slot");
        meanwhile.await;
        drop(previous);
        admission.await.err().map(|error| error.to_string())
    }
}

fn first_request(inline: Option<&str>) -> WireRequest {
    let fields = inline.map(|document| ("dataplane.resource".to_owned(), text(document)));
    let metadata = Struct { fields: fields.into_iter().collect() };
    let node = Node { id: WEB.to_owned(), metadata: Some(metadata), ..Node::default() };
    let first = DeltaDiscoveryRequest { node: Some(node), ..DeltaDiscoveryRequest::default() };
    WireRequest::decode(first.encode_to_vec().as_slice()).unwrap()
}

fn text(text: &str) -> Value {
    Value { kind: Some(ValueKind::StringValue(text.to_owned())) }
}

fn document(listeners: &serde_json::Value) -> String {
    json!({"type": "Dataplane", "mesh": "default", "name": "web",
        "networking": {"address": "10.0.0.1", "inbound": [{"port": 80}], "listeners": listeners}})
    .to_string()
}

fn egress() -> String {
    document(&json!([{"type": "ZoneEgress", "address": "10.0.0.1", "port": 10002, "name": "zone"}]))
}

#[tokio::test]
async fn a_role_that_is_taken_away_while_its_proxy_waits_stays_away() {
    let test = async {
        let world = World::new().await;
        for taken_away in [false, true] {
            world.put_dataplane(&egress()).await;
            let deleted = async {
                if taken_away {
                    world.delete(DATAPLANE, "web").await;
                }
            };
            let refused = world.refusal_after(Some(&egress()), deleted).await;
            assert_eq!(refused.is_some_and(|why| why.contains("dataplane is a zone egress")), taken_away);
        }
        assert!(world.shared.store.snapshot().get(&Key::new(DATAPLANE, "default", "web")).is_none());
        world.put_dataplane(&egress()).await;
        let without = document(&json!([]));
        let refused = world.refusal_after(Some(&egress()), world.put_dataplane(&without)).await.unwrap();
        assert!(refused.contains("dataplane is a zone egress"), "{refused}");
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn a_token_that_is_revoked_while_its_proxy_waits_opens_no_stream() {
    for inline in [None, Some(document(&json!([])))] {
        let world = World::new().await;
        world.put_dataplane(&document(&json!([]))).await;
        let refused = world.refusal_after(inline.as_deref(), world.revoke()).await;
        assert_eq!(refused.as_deref(), Some("authentication failed: token is revoked"));
    }
}

#[tokio::test]
async fn a_signature_is_verified_again_only_for_other_secrets() {
    let world = World::new().await;
    let token = world.token();
    let claims = |mesh| token.claims(&world.shared.settings, &world.shared.store.snapshot(), mesh).map(Option::unwrap);
    let first = claims("default").unwrap();
    world.put_secret("unrelated", b"a").await;
    assert!(Arc::ptr_eq(&first, &claims("default").unwrap()));
    assert!(claims("other").is_err());
    world.revoke().await;
    assert!(claims("default").is_err());
}

#[tokio::test]
async fn a_replica_that_is_behind_stores_nothing_for_a_revoked_proxy() {
    let world = World::new().await;
    let store = &world.shared.store;
    let token = world.token();
    let guarded = || {
        token.claims(&world.shared.settings, &store.snapshot(), "default").unwrap();
        token.guard(Txn::new(), &store.snapshot())
    };
    let forwarded = guarded();
    world.put_secret("unrelated", b"a").await;
    store.commit(forwarded.clone()).await.unwrap();
    world.delete(SECRET, SIGNING_KEY).await;
    store.commit(forwarded).await.unwrap_err();
    world.put_secret(SIGNING_KEY, world.signing_key.as_bytes()).await;
    let forwarded = guarded();
    world.revoke().await;
    store.commit(forwarded).await.unwrap_err();
}

#[tokio::test]
async fn a_replica_that_is_behind_deletes_no_dataplane_whose_proxy_has_connected_elsewhere() {
    LocalSet::new()
        .run_until(async {
            let world = World::new().await;
            let id = ProxyId::parse(WEB).unwrap();
            world.put_dataplane(&document(&json!([]))).await;
            let store = &world.shared.store;
            let token = world.token();
            let grants = Grants::everything();
            let build_deregistration =
                || register::build_deregistration(&world.shared, &store.snapshot(), &id, &grants, &token);
            let forwarded = build_deregistration().unwrap();
            world
                .put(
                    id.insight(),
                    Labels::new(),
                    json!({"subscriptions": [{"id": "1", "controlPlaneInstanceId": "other"}]}),
                )
                .await;
            store.commit(forwarded).await.unwrap_err();

            // A proxy may have reconnected with another token before its DataplaneInsight shows the new connection. The token
            // id in the Dataplane's status then prevents the deletion. A revoked token can delete only a Dataplane that was
            // registered with that same token.
            store.commit(Txn::new().delete(id.insight())).await.unwrap();
            let deletes = async |token_id: &str| {
                let status =
                    model::Spec::from_typed(Registration { token_id: token_id.to_owned(), ..Registration::default() });
                store.commit(Txn::new().put_status(id.dataplane(), status.unwrap())).await.unwrap();
                build_deregistration().is_some()
            };
            assert!(!deletes("other").await && deletes(&token.id()).await && deletes("").await);
            world.revoke().await;
            assert!(deletes(&token.id()).await && !deletes("").await);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn the_deregistration_delay_starts_again_when_another_stream_ends() {
    LocalSet::new()
        .run_until(async {
            let world = World::new().await;
            let id = ProxyId::parse(WEB).unwrap();
            world.put(id.dataplane(), Labels::new(), json!({"networking": {"address": "10.0.0.1"}})).await;
            for (reconnects, is_kept) in [(true, true), (true, true), (false, false)] {
                if reconnects {
                    let mut slot = ConnectionSlot::take(&world.shared, id.clone()).await.unwrap();
                    slot.deregister_on_drop(Grants::everything(), world.token());
                    slot.departure.is_closed_by_peer = true;
                }
                let time = world.shared.settings.deregistration_delay * 2 / 3;
                tokio::time::timeout(time, std::future::pending::<()>()).await.unwrap_err();
                assert_eq!(world.shared.store.snapshot().get(&id.dataplane()).is_some(), is_kept);
            }
            assert!(world.shared.last_ended_streams().is_empty());
        })
        .await;
}

#[tokio::test]
async fn a_token_with_a_name_has_few_streams() {
    let world = World::new().await;
    let mut streams = Vec::new();
    for _ in 0..20 {
        streams.extend(HeaderToken::check(&world.shared, &world.token()).await);
    }
    assert_eq!(streams.len(), 8);
    streams.pop();
    assert!(HeaderToken::check(&world.shared, &world.token()).await.is_ok());
}

#[tokio::test]
async fn streams_of_a_former_token_keep_no_proxy_out() {
    let world = World::new().await;
    let mut streams = Vec::new();
    while let Ok(stream) = HeaderToken::check(&world.shared, &world.token()).await {
        streams.push(stream);
    }
    let headers = headers_with_token(RsaPrivateKey::parse(world.signing_key.as_bytes()).unwrap(), world.issued);
    assert!(
        HeaderToken::check(&world.shared, &PresentedToken::from_headers(&headers, world.issued).unwrap()).await.is_ok()
    );
}

#[tokio::test]
async fn a_closed_stream_does_not_wait_for_its_slot() {
    let test = async {
        let world = World::new().await;
        let _former = ConnectionSlot::take(&world.shared, ProxyId::parse(WEB).unwrap()).await.unwrap();
        let first = first_request(Some(&document(&json!([]))));
        let token = HeaderToken::Valid { _call: None };
        let refused = admit(&world.shared, world.token(), &first, &token, async {}).await;
        assert!(matches!(refused, Err(AdmissionError::Closed)), "{refused:?}");
    };
    tokio::task::LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn a_proxy_does_not_wait_for_the_slot_of_a_dataplane_that_it_may_not_replace() {
    let test = async {
        let world = World::new().await;
        let of_other = InlineDataplane::parse(&egress()).unwrap();
        let inline = document(&json!([]));
        let key = of_other.id.dataplane();
        let labels = of_other.stored_labels(&world.shared.settings);
        // This Dataplane is stored as if another proxy had registered it: the mesh is its owner. Its zone egress role therefore
        // needs a grant from the token, and the test's token has no such grant.
        let txn = Txn::new().put_owned(key, labels, of_other.spec.clone(), Key::global(MESH, "default"));
        world.shared.store.commit(txn).await.unwrap();
        let _slot = ConnectionSlot::take(&world.shared, of_other.id).await.unwrap();
        let first = first_request(Some(&inline));
        let token = HeaderToken::Valid { _call: None };
        let refused = admit(&world.shared, world.token(), &first, &token, async {}).await;
        assert!(matches!(refused, Err(AdmissionError::Registration(RegistrationError::Override))), "{refused:?}");
    };
    LocalSet::new().run_until(test).await;
}
