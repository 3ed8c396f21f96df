//! Tests the dataplane tokens that machines receive when they join with a join token.

use identity::token::{JoinedMember, issue_with_id};
use model::registry::MESH_IDENTITY;

use super::super::authenticate::{Credential, check_claimant};
use super::*;

#[tokio::test]
async fn a_name_that_the_machine_has_chosen_gives_it_no_identity() {
    let world = World::new().await;
    let key = JoinedMember::key("default", "db-1");
    let of_member = JoinedMember::new_token_id(&key);
    let record = json!({
        "name": "db-1", "grant": {"workload": {"mesh": "default", "workload": "web"}}, "tokenId": of_member,
        "joinTokenId": "", "secretHash": "", "lifetimeS": 60, "expires": world.issued, "followsReplicas": true,
    });
    world.put(key, Labels::new(), json!({"config": record.to_string()})).await;
    let document = r#"{"type": "Dataplane", "mesh": "default", "name": "db-1", "labels": {"kuma.io/workload": "web"},
        "networking": {"address": "10.0.0.1"}}"#;
    let inline = InlineDataplane::parse(document).unwrap();
    let settings = &world.shared.settings;
    let labels = inline.stored_labels(settings);
    let claims =
        DataplaneClaims { name: "db-1".into(), mesh: "default".into(), workload: "web".into(), ..Default::default() };
    let key = SigningKey { id: "1".to_owned(), key: RsaPrivateKey::parse(world.signing_key.as_bytes()).unwrap() };
    let is_admitted = |id: &str| {
        let token = issue_with_id(&claims, id.to_owned(), SignedDuration::from_hours(1), &key, world.issued).unwrap();
        let headers = HeaderMap::from_iter([(AUTHORIZATION, token.parse().unwrap())]);
        let token = PresentedToken::from_headers(&headers, world.issued).unwrap();
        let claimant = Claimant { id: &inline.id, labels: &labels, spec: &inline.spec, created: None };
        let credential = Credential { token: &token, account: None };
        check_claimant(settings, &world.shared.store.snapshot(), &credential, claimant).is_ok()
    };
    for (selector, path, expected) in [
        (json!({}), "/{{ .Workload }}", true),
        (json!({}), r#"/{{ label "kuma.io/display-name" }}"#, false),
        (json!({"kuma.io/display-name": "db-1"}), "/database", false),
    ] {
        let spec = json!({
            "selector": {"dataplane": {"matchLabels": selector}}, "spiffeID": {"path": path},
            "provider": {"type": "Bundled", "bundled": {"autogenerate": {"enabled": true}}},
        });
        world.put(Key::new(MESH_IDENTITY, "default", "identity"), Labels::new(), spec).await;
        assert_eq!((is_admitted(&of_member), is_admitted("of-an-operator")), (expected, true), "{path}");
    }
    world.put_dataplane(document).await;
    assert!(is_admitted(&of_member));
}
