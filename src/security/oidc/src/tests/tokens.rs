//! Which tokens are accepted, also when the provider changes its keys or fails.

use futures::future::join_all;
use identity::token::PlatformRequirement;
use serde_json::json;

use super::fake_provider::{FakeProvider, Signer, merge};
use crate::messages::OidcGrant;
use crate::{OidcTokenError, PlatformVerifier, ProviderError, SignInError};

const ACCEPTED: &str = "oidc:a@corp/mesh-system:authenticated";

#[tokio::test]
async fn claims_give_a_prefixed_user_or_a_reason() {
    let signer = Signer::new("1");
    let provider = FakeProvider::start(&signer).await;
    let now = clock::now().as_second();
    for (changes, expected) in [
        (json!({}), ACCEPTED),
        (json!({"aud": ["other", "kuma"], "email_verified": "true", "nbf": now + 60}), ACCEPTED),
        (json!({"groups": "ops"}), "oidc:a@corp/oidc:ops,"),
        (
            json!({"email": "mesh-system:admin", "groups": ["mesh-system:admin"]}),
            "oidc:mesh-system:admin/oidc:mesh-system:admin,",
        ),
        (json!({"aud": "ci", "owner": "42", "groups": ["ops"]}), "ci:7/mesh-system:authenticated"),
        (json!({"aud": "ci", "owner": "43"}), r#"the claim "owner""#),
        (json!({"hd": null}), r#"the claim "hd""#),
        (json!({"iss": "https://other"}), r#"the issuer "https://other""#),
        (json!({"aud": "other"}), r#"the token has the audience ["other"], but needs one of ["kuma", "ci"]"#),
        (json!({"aud": null}), "the token has the audience []"),
        (json!({"exp": now}), "the token expired at"),
        (json!({"exp": null}), r#"the claim "exp""#),
        (json!({"exp": 1e300}), r#"the claim "exp""#),
        (json!({"nbf": now + 3600}), "the token is not valid before"),
        (json!({"nbf": "soon"}), r#"the claim "nbf""#),
        (json!({"email": ""}), r#"the claim "email""#),
        (json!({"email": "a\nb"}), r#"the claim "email""#),
        (json!({"email_verified": false}), "the email address"),
        (json!({"email_verified": "false"}), "the email address"),
        (json!({"groups": [1]}), r#"the claim "groups""#),
        (json!({"_claim_names": {"groups": "src1"}}), "the provider has left the groups out"),
        (json!({"hasgroups": true}), "the provider has left the groups out"),
    ] {
        let found = provider.identify(&signer.sign(&merge(provider.claims(), &changes))).await;
        assert!(found.starts_with(expected), "{changes}: {found}");
    }
}

#[tokio::test]
async fn only_a_signature_of_the_provider_is_accepted() {
    let signer = Signer::new("1");
    let forger = Signer::new("1");
    let provider = FakeProvider::start(&signer).await;
    for (signer, header, expected) in [
        (&signer, json!({"kid": null}), ACCEPTED),
        (&signer, json!({"alg": "none"}), "the algorithm"),
        (&signer, json!({"alg": "HS256"}), "the algorithm"),
        (&signer, json!({"alg": "RS256"}), "the signature"),
        (&signer, json!({"alg": "ES384"}), "the signature"),
        (&signer, json!({"crit": ["b64"]}), "the token is not a signed"),
        (&forger, json!({"jwk": forger.key_set()["keys"][1]}), "the signature"),
    ] {
        let found = provider.identify(&signer.sign_with(&header, &provider.claims())).await;
        assert!(found.starts_with(expected), "{header}: {found}");
    }
    let token = signer.sign(&provider.claims());
    for index in 0..token.len() {
        let before = &token[..index];
        let after = &token[index + 1..];
        for changed in
            ["", ".", "A", "é"].map(|text| format!("{before}{text}{after}")).into_iter().chain([before.to_owned()])
        {
            assert_eq!(
                provider.authenticator.authenticate(&changed, clock::now()).is_ok(),
                changed == token,
                "{changed}"
            );
        }
    }
}

#[tokio::test]
async fn many_tokens_with_a_new_key_cause_one_fetch() {
    let previous = Signer::new("1");
    let next = Signer::new("2");
    let provider = FakeProvider::start(&previous).await;
    assert_eq!(provider.authenticator.check(None).await, []);
    provider.answers.lock().unwrap().keys = next.key_set();
    let before = provider.answers.lock().unwrap().key_requests;
    let token = next.sign(&provider.claims());
    assert_eq!(join_all((0..50).map(|_| provider.identify(&token))).await, [ACCEPTED; 50]);
    assert_eq!(provider.answers.lock().unwrap().key_requests, before + 1);
    assert!(provider.identify(&previous.sign(&provider.claims())).await.contains("does not publish the key"));
}

#[tokio::test]
async fn known_keys_outlast_an_outage() {
    let signer = Signer::new("1");
    let provider = FakeProvider::start(&signer).await;
    let known = signer.sign(&provider.claims());
    let unknown = Signer::new("2").sign(&provider.claims());
    for (is_down, token, expected) in [
        (true, &known, "unreachable"),
        (false, &known, ACCEPTED),
        (true, &unknown, "unreachable"),
        (true, &known, ACCEPTED),
    ] {
        provider.answers.lock().unwrap().is_down = is_down;
        let found = provider.identify(token).await;
        assert!(found.contains(expected), "{found}");
    }
    assert!(matches!(provider.authenticator.check(None).await[..], [ProviderError::Unreachable { .. }, ..]));
}

#[tokio::test]
async fn the_check_explains_a_wrong_discovery_document() {
    for (field, value, expected) in [
        ("issuer", json!("https://other/"), r#"its issuer is "https://other/""#),
        ("jwks_uri", json!("http://192.0.2.1/keys"), "not an HTTPS URL"),
        ("jwks_uri", json!(null), "its response is invalid"),
        ("padding", json!("x".repeat(1 << 20)), "its response exceeds"),
    ] {
        let provider = FakeProvider::start(&Signer::new("1")).await;
        provider.answers.lock().unwrap().metadata[field] = value;
        let found = provider.authenticator.check(None).await;
        assert!(
            matches!(&found[..], [ProviderError::Misconfigured { cause, .. }] if cause.contains(expected)),
            "{found:?}"
        );
    }
}

#[tokio::test]
async fn a_code_gives_tokens_only_with_their_nonce() {
    let signer = Signer::new("1");
    let provider = FakeProvider::start(&signer).await;
    provider.answers.lock().unwrap().id_token = signer.sign(&merge(provider.claims(), &json!({"nonce": "mine"})));
    let exchange = async |nonce: &str| {
        let [code, redirect_uri, code_verifier] = ["x"; 3].map(str::to_owned);
        let grant = OidcGrant::AuthorizationCode { code, redirect_uri, code_verifier, nonce: nonce.to_owned() };
        provider.authenticator.sign_in().unwrap().exchange(&grant).await
    };
    assert!(exchange("mine").await.is_ok());
    assert!(matches!(exchange("other").await, Err(SignInError::Nonce)));
}

#[tokio::test]
async fn the_token_of_a_platform_needs_nested_claims_and_identifies_a_machine() {
    let signer = Signer::new("1");
    let provider = FakeProvider::start(&signer).await;
    let claims = merge(provider.claims(), &json!({"cloud.io": {"project": {"id": 42}, "instance": "i-1"}}));
    let requirement = PlatformRequirement {
        issuer: claims["iss"].as_str().unwrap().to_owned(),
        ca_cert: None,
        audience: "kuma".to_owned(),
        required_claims: [("cloud.io.project.id".to_owned(), "42".to_owned())].into(),
        machine_claim: "cloud.io.instance".to_owned(),
    };
    let verifier = PlatformVerifier::default();
    assert!(verifier.check_requirement(&requirement).await.is_empty());
    let first = verifier.verify(&requirement, &signer.sign(&claims)).await.unwrap();
    assert_eq!(first.identity.id, "i-1");
    let with_other_signature = verifier.verify(&requirement, &signer.sign(&claims)).await.unwrap();
    assert_eq!(with_other_signature.fingerprint, first.fingerprint);

    let of_other_project = merge(claims.clone(), &json!({"cloud.io": {"project": {"id": 43}, "instance": "i-1"}}));
    let refusal = verifier.verify(&requirement, &signer.sign(&of_other_project)).await;
    assert_eq!(refusal, Err(OidcTokenError::RequiredClaim("cloud.io.project.id".to_owned())));
    assert_eq!(verifier.verify(&requirement, &Signer::new("1").sign(&claims)).await, Err(OidcTokenError::Signature));

    let for_everybody = PlatformRequirement { required_claims: [].into(), ..requirement.clone() };
    let with_typo = PlatformRequirement { issuer: format!("{}/typo", requirement.issuer), ..requirement };
    for (invalid, field) in [(for_everybody, "platform.requiredClaims"), (with_typo, "platform.issuer")] {
        assert!(verifier.check_requirement(&invalid).await.to_string().contains(field), "{field}");
    }
}
