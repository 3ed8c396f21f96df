//! The labels that a machine may claim after it has joined with a join token.

use std::collections::BTreeMap;
use std::time::Duration;

use actors::ActorSettings;
use identity::token::{
    DataplaneClaims, JoinGrant, JoinedMember, KeyRing, MemberClaims, issue_with_id, latest_signing_key,
};
use jiff::SignedDuration;
use model::Timestamp;
use model::registry::SECRET;
use store::{Store, Txn};

use crate::admission::{RESOURCE, world_with_tokens};
use crate::grants::refusal;
use crate::world::{Proxy, World, dataplane_document, settings};

/// Stores the record of the machine `web`, and returns its token.
async fn join(world: &World, labels: BTreeMap<String, Option<String>>) -> String {
    let tags = labels.iter().filter_map(|(key, value)| Some((key.clone(), vec![value.clone()?]))).collect();
    let record = JoinedMember::record("default", "web");
    let member = JoinedMember {
        name: "web".into(),
        grant: JoinGrant::Workload { mesh: "default".into(), workload: "web".into(), labels },
        token_id: format!("{}.same-for-each-join", record.key().name),
        join_token_id: String::new(),
        secret_hash: String::new(),
        lifetime_s: 3600,
        expires: Timestamp::MAX,
        follows_replicas: true,
        joined: None,
        address: None,
        serial: None,
        platform: None,
        invited_by: Vec::new(),
    };
    world.store.commit(Txn::new().put_record(&record, &member).unwrap()).await.unwrap();
    let state = world.store.snapshot();
    let secrets = state.in_mesh(SECRET, "default").map(|secret| &**secret);
    let signing_key = latest_signing_key(&KeyRing::dataplane("default"), secrets).unwrap();
    let claims = DataplaneClaims {
        name: "web".into(),
        mesh: "default".into(),
        workload: "web".into(),
        tags,
        ..Default::default()
    };
    let claims = MemberClaims { claims, member: &member };
    issue_with_id(&claims, member.token_id.clone(), SignedDuration::from_hours(1), &signing_key, clock::now()).unwrap()
}

async fn claim(world: &World, token: &str, labels: &[(&str, &str)]) -> Option<String> {
    refusal(world, token, &dataplane_document("web", &[labels, &[("kuma.io/workload", "web")]].concat())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joined_machine_has_only_the_labels_of_its_join_token() {
    let (world, _) = world_with_tokens(settings()).await;
    let token = join(&world, BTreeMap::new()).await;
    assert_eq!(claim(&world, &token, &[]).await, None);
    for key in ["tier", "k8s.kuma.io/namespace"] {
        let refused = claim(&world, &token, &[(key, "db")]).await.unwrap();
        assert!(refused.contains(&format!("does not allow the label {key:?}")), "{refused}");
    }

    let token = join(&world, [("tier".into(), Some("db".into())), ("rack".into(), None)].into()).await;
    assert_eq!(claim(&world, &token, &[("tier", "db")]).await, None);
    assert_eq!(claim(&world, &token, &[("tier", "db"), ("rack", "r7")]).await, None);
    assert!(claim(&world, &token, &[]).await.is_some() && claim(&world, &token, &[("tier", "web")]).await.is_some());
    let refused = claim(&world, &token, &[("tier", "db"), ("team", "payments")]).await.unwrap();
    assert!(refused.contains("--label team"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_joins_with_another_label_replaces_its_dataplane() {
    let (world, _) =
        world_with_tokens(ActorSettings { deregistration_delay: Duration::from_secs(600), ..settings() }).await;
    for tier in ["db", "cache"] {
        let token = join(&world, [("tier".into(), Some(tier.into()))].into()).await;
        let document = dataplane_document("web", &[("kuma.io/workload", "web"), ("tier", tier)]);
        let mut proxy =
            Proxy::with(world.channel().await, Some("default.web"), &[(RESOURCE, &document)], &[&token]).await;
        proxy.begin().await;
        assert_eq!(proxy.refused_or_served().await.map(|status| status.message().to_owned()), None, "{tier}");
        proxy.close().await;
        world.until(|control_plane| control_plane.proxies().is_empty()).await;
    }
}
