//! A provider on a local port, and an authenticator that trusts it.

use std::sync::{Arc, Mutex};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use axum::http::{StatusCode, Uri};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};

use crate::OidcAuthenticator;

pub(super) fn merge(mut base: Value, changes: &Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

pub(super) fn load(section: &Value) -> Result<OidcAuthenticator, settings::SettingsError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"apiServer": {"authn": {"oidc": section}}}).to_string()).unwrap();
    Ok(settings::load(Some(file.path()), &|_| None, |tree| OidcAuthenticator::from_tree(&tree))?.0)
}

pub(super) struct Signer(&'static str, EcdsaKeyPair);

impl Signer {
    pub(super) fn new(id: &'static str) -> Self {
        Self(id, EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap())
    }

    pub(super) fn key_set(&self) -> Value {
        let (x, y) = self.1.public_key().as_ref()[1..].split_at(32);
        json!({"keys": [
            {"kty": "oct", "kid": self.0, "k": "c2VjcmV0"},
            {"kty": "EC", "kid": self.0, "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y)},
        ]})
    }

    pub(super) fn sign(&self, claims: &Value) -> String {
        self.sign_with(&json!({}), claims)
    }

    pub(super) fn sign_with(&self, header: &Value, claims: &Value) -> String {
        let header = merge(json!({"alg": "ES256", "kid": self.0}), header);
        let signed = [&header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
        format!("{signed}.{}", BASE64.encode(self.1.sign(&SystemRandom::new(), signed.as_bytes()).unwrap()))
    }
}

#[derive(Default)]
pub(super) struct Answers {
    pub(super) metadata: Value,
    pub(super) keys: Value,
    pub(super) id_token: String,
    pub(super) is_down: bool,
    pub(super) key_requests: usize,
}

pub(super) struct FakeProvider {
    url: String,
    pub(super) answers: Arc<Mutex<Answers>>,
    pub(super) authenticator: Arc<OidcAuthenticator>,
}

impl FakeProvider {
    /// No request is made before the caller awaits something else.
    pub(super) async fn start(signer: &Signer) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let metadata =
            json!({"issuer": url, "jwks_uri": format!("{url}/keys"), "token_endpoint": format!("{url}/token")});
        let answers = Arc::new(Mutex::new(Answers { metadata, keys: signer.key_set(), ..Answers::default() }));
        let shared = Arc::clone(&answers);
        let router = axum::Router::new().fallback(async move |uri: Uri| {
            let mut answers = shared.lock().unwrap();
            answers.key_requests += usize::from(uri.path() == "/keys");
            let body = match uri.path() {
                "/keys" => &answers.keys,
                "/token" => &json!({"id_token": answers.id_token}),
                _ => &answers.metadata,
            };
            (if answers.is_down { StatusCode::BAD_GATEWAY } else { StatusCode::OK }, body.to_string())
        });
        tokio::spawn(axum::serve(listener, router).into_future());
        let pipeline = json!({"issuer": url, "audience": "ci", "prefix": "ci:", "requiredClaims": {"owner": 42}});
        let section =
            json!({"issuer": url, "clientId": "kuma", "requiredClaims": {"hd": "corp"}, "pipelineIssuers": [pipeline]});
        let authenticator = Arc::new(load(&section).unwrap());
        let running = Arc::clone(&authenticator);
        tokio::spawn(async move { running.run().await });
        Self { url, answers, authenticator }
    }

    /// The claims of a valid ID token.
    pub(super) fn claims(&self) -> Value {
        json!({"iss": self.url, "aud": "kuma", "exp": 5_000_000_000_u64, "sub": "7", "email": "a@corp", "hd": "corp"})
    }

    /// `name/groups`, or the error.
    pub(super) async fn identify(&self, token: &str) -> String {
        self.authenticator.fetch_missing_key(token).await;
        self.authenticator
            .authenticate(token, clock::now())
            .map_or_else(|error| error.to_string(), |found| found.user.to_string())
    }
}
