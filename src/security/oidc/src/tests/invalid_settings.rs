//! Settings that stop the start.

use serde_json::json;

use super::fake_provider::{load, merge};

#[test]
fn an_invalid_setting_is_named_with_its_remedy() {
    let people = json!({"issuer": "https://login.example.com", "clientId": "kuma"});
    let valid =
        json!({"issuer": "https://ci.example.com", "audience": "kuma", "prefix": "ci:", "requiredClaims": {"a": "b"}});
    let pipeline = |changes| json!({"pipelineIssuers": [merge(valid.clone(), &changes)]});
    assert!(load(&pipeline(json!({}))).unwrap().sign_in().is_none());
    for (changes, expected) in [
        (json!({"issuer": ""}), "oidc.issuer: set the URL of the provider, or remove clientId"),
        (json!({"issuer": "http://login.example.com"}), "oidc.issuer: use the HTTPS URL"),
        (json!({"issuer": "https://a/.well-known/openid-configuration"}), "oidc.issuer: use the HTTPS URL"),
        (json!({"clientId": ""}), "oidc.clientId: register"),
        (json!({"scopes": ["email"]}), "oidc.scopes: add"),
        (json!({"caFile": "/missing"}), "oidc.caFile: name a PEM file"),
        (json!({"caFile": "/dev/null"}), "oidc.caFile: name a PEM file"),
        (json!({"usernameClaim": ""}), "oidc.usernameClaim: name a claim"),
        (json!({"usernamePrefix": ""}), "oidc.usernamePrefix: use a prefix"),
        (json!({"groupsPrefix": "mesh-"}), "oidc.groupsPrefix: use a prefix"),
        (json!({"groupsPrefix": "mesh-system:"}), "oidc.groupsPrefix: choose a prefix"),
        (json!({"requiredClaim": {"a": "b"}}), r#"did you mean "requiredClaims""#),
        (json!({"pipelineIssuers": valid}), "pipelineIssuers: expected a list"),
        (json!({"pipelineIssuers": [valid, merge(valid.clone(), &json!({"audience": "b"}))]}), "[1].prefix: choose"),
        (pipeline(json!({"prefix": "oidc:ci:"})), "[0].prefix: choose"),
        (pipeline(json!({"issuer": people["issuer"]})), "[0].audience: set"),
        (pipeline(json!({"requiredClaims": {}})), "[0].requiredClaims: name a claim"),
        (pipeline(json!({"requiredClaims": {"a": null}})), "[0].requiredClaims.a: expected a single value"),
        (pipeline(json!({"groupClaim": "a"})), "unknown field `groupClaim`"),
    ] {
        let error = load(&merge(people.clone(), &changes)).unwrap_err().to_string();
        assert!(error.contains(expected), "{changes}: {error}");
    }
}
