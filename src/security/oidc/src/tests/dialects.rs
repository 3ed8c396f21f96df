//! The device flow with a provider that has the peculiarities of Keycloak, Google, Entra ID and Kubernetes together.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use aws_lc_rs::digest::{SHA256, digest};
use axum::http::{HeaderMap, StatusCode, Uri};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use serde_json::json;

use super::fake_provider::{Signer, load};
use crate::messages::{OidcGrant, OidcGrantResult};

#[tokio::test]
async fn a_device_signs_in_and_renews_its_token() {
    let signer = Signer::new("1");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let metadata = json!({"issuer": url, "jwks_uri": format!("{url}/keys"), "token_endpoint": format!("{url}/token"),
        "device_authorization_endpoint": format!("{url}/device")});
    let id_token = signer.sign(&json!({"iss": url, "aud": "kuma", "exp": 5_000_000_000_u64, "email": "a@corp"}));
    let keys = signer.key_set();
    let challenge = Arc::new(Mutex::new(String::new()));
    let answer = async move |uri: Uri, headers: HeaderMap, body: String| {
        let form = BTreeMap::from_iter(form_urlencoded::parse(body.as_bytes()).into_owned());
        let refuse = |status, error: &str, why: &str| (status, json!({"error": error, "error_description": why}));
        let proof = form.get("code_verifier").map(|it| BASE64.encode(digest(&SHA256, it.as_bytes())));
        let is_proven = proof == Some(challenge.lock().unwrap().clone()) && form["device_code"] == "d";
        let (status, body) = match uri.path() {
            "/keys" if headers["accept"].to_str().unwrap().contains("jwk-set+json") => (StatusCode::OK, keys.clone()),
            "/keys" => refuse(StatusCode::NOT_ACCEPTABLE, "", ""),
            "/device" if !form.contains_key("code_challenge") => refuse(StatusCode::BAD_REQUEST, "invalid_request", ""),
            "/device" => {
                challenge.lock().unwrap().clone_from(&form["code_challenge"]);
                (
                    StatusCode::OK,
                    json!({"device_code": "d", "user_code": "A", "expires_in": 9, "verification_url": "https://v"}),
                )
            }
            "/token" if headers.contains_key("authorization") => {
                refuse(StatusCode::UNAUTHORIZED, "invalid_client", "AADSTS700025: Client is public")
            }
            "/token" if is_proven || form.get("refresh_token").is_some_and(|it| it == "r") => {
                (StatusCode::OK, json!({"id_token": id_token, "refresh_token": "r"}))
            }
            "/token" => refuse(StatusCode::BAD_REQUEST, "invalid_grant", ""),
            _ => (StatusCode::OK, metadata.clone()),
        };
        (status, body.to_string())
    };
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    let authenticator = Arc::new(load(&json!({"issuer": url, "clientId": "kuma", "clientSecret": "secret"})).unwrap());
    let running = Arc::clone(&authenticator);
    tokio::spawn(async move { running.run().await });
    let sign_in = authenticator.sign_in().unwrap();

    let device = sign_in.authorize_device().await.unwrap();
    assert_eq!(device.verification_uri, "https://v");
    let refresh_token = "r".to_owned();
    for grant in [OidcGrant::DeviceCode { device_code: device.device_code }, OidcGrant::RefreshToken { refresh_token }]
    {
        let result = sign_in.exchange(&grant).await.unwrap();
        assert!(matches!(result, OidcGrantResult::Granted { tokens } if tokens.user == "oidc:a@corp"));
    }
}
