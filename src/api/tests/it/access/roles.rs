//! Roles in whole requests. The crate `rbac` tests single decisions.

use serde_json::{Value, json};

use super::with_user_key;
use crate::server::{Answer, Server};

/// The user `ann` of the group `orders`, at a control plane with the meshes `shop` and `bank`.
struct Team {
    server: Server,
    bearer: String,
}

fn read(yaml: &str) -> Value {
    model::yaml::read(yaml).unwrap()
}

fn binding(name: &str, fields: &str) -> Value {
    read(&format!("{{type: AccessRoleBinding, name: {name}, subjects: [{{type: Group, name: orders}}], {fields}}}"))
}

fn timeout(name: &str, app: &str) -> Value {
    let spec = json!({"targetRef": {"kind": "Dataplane", "labels": {"app": app}}, "rules": [{"default": {"idleTimeout": "1h"}}]});
    json!({"type": "MeshTimeout", "mesh": "shop", "name": name, "spec": spec})
}

#[track_caller]
fn assert_answer(answer: &Answer, status: u16, text: &str) {
    assert!(answer.status == status && answer.text.contains(text), "expected {status} with {text:?}: {}", answer.text);
}

impl Team {
    /// `rules` are those of the role `own`, which the fields of the binding `team` may name.
    async fn new(rules: &str, fields: &str) -> Self {
        let server = Server::new();
        with_user_key(&server).await;
        server.mesh("shop").await;
        server.mesh("bank").await;
        let role = json!({"type": "AccessRole", "name": "own", "rules": read(rules)});
        assert_answer(
            &server.local("POST /apply", Some(json!({"apply": [binding("team", fields), role]}))).await,
            200,
            "",
        );
        let token =
            server.local("POST /tokens/user", Some(read("{name: ann, groups: [orders], validFor: 1h}"))).await.text;
        Self { server, bearer: format!("Bearer {token}") }
    }

    async fn send(&self, request: &str, body: Value) -> Answer {
        self.server.remote(request, Some(body).filter(|body| !body.is_null()), &[("authorization", &self.bearer)]).await
    }
}

#[tokio::test]
async fn the_target_restricts_direct_writes_transactions_and_rollouts() {
    let rules = "[{access: [CREATE, UPDATE, DELETE], when: [{targetRef: {kind: Dataplane, labels: {app: orders}}}]},
        {access: [CREATE, UPDATE, DELETE], types: [MeshRollout]}]";
    let team = Team::new(rules, "roles: [viewer, own], meshes: [shop]").await;
    let strategy = read("{stages: [{proxies: 1}, {proxies: all}]}");
    let rollout = |name: &str, app: &str| {
        let policies = json!([{"type": "MeshTimeout", "name": name, "spec": timeout(name, app)["spec"]}]);
        json!({"type": "MeshRollout", "mesh": "shop", "name": name, "spec": {"strategy": strategy, "policies": policies}})
    };
    let others = json!({"apply": [timeout("web", "web"), rollout("staged", "web")]});
    assert_answer(&team.server.local("POST /apply", Some(others)).await, 200, "");
    for (request, body, status) in [
        ("PUT /meshes/shop/meshtimeouts/a", timeout("a", "orders"), 201),
        ("PUT /meshes/shop/meshtimeouts/a", timeout("a", "web"), 403),
        ("PUT /meshes/shop/meshtimeouts/web", timeout("web", "orders"), 403),
        ("DELETE /meshes/shop/meshtimeouts/web", Value::Null, 403),
        ("POST /apply", json!({"apply": [timeout("b", "orders"), timeout("c", "web")]}), 403),
        ("GET /meshes/shop/meshtimeouts/b", Value::Null, 404),
        ("POST /apply", json!({"apply": [timeout("b", "web")], "rollout": strategy}), 403),
        ("POST /apply", json!({"apply": [timeout("b", "orders")], "rollout": strategy}), 200),
        ("PUT /meshes/shop/meshrollouts/d", rollout("d", "web"), 403),
        ("PUT /meshes/shop/meshrollouts/web", rollout("web", "orders"), 403),
        ("POST /meshes/shop/meshrollouts/staged/_promote", json!({"stage": 2}), 403),
        ("POST /meshes/shop/meshrollouts/staged/_abort", json!({}), 403),
        ("PUT /meshes/shop/meshtimeouts/staged", timeout("staged", "orders"), 403),
        ("DELETE /meshes/shop/meshrollouts/staged", Value::Null, 403),
        ("DELETE /meshes/shop/meshtimeouts/a", Value::Null, 200),
    ] {
        assert_answer(
            &team.send(request, body).await,
            status,
            if status == 403 { "with the target app=web" } else { "" },
        );
    }
    let can_i = "GET /_permissions?verb=CREATE&type=MeshRetry&mesh=shop";
    assert_answer(&team.send(can_i, Value::Null).await, 200, "without labels in spec.targetRef");
    assert_answer(
        &team.send(&format!("{can_i}&target=app=orders"), Value::Null).await,
        200,
        "AccessRoleBinding team gives the role own",
    );
}

#[tokio::test]
async fn the_version_in_effect_restricts_a_policy_whose_deletion_is_held_back() {
    let rules = "[{access: [CREATE, UPDATE, DELETE], when: [{targetRef: {kind: Dataplane, labels: {app: orders}}}]},
        {access: [CREATE, UPDATE, DELETE], types: [MeshRollout]}]";
    let team = Team::new(rules, "roles: [viewer, own], meshes: [shop]").await;
    let mesh = read("{type: Mesh, name: shop, labels: {rollout.kuma.io/stages: enabled}}");
    team.server.local("PUT /meshes/shop/meshtimeouts/web", Some(timeout("web", "web"))).await;
    team.server.local("PUT /meshes/shop", Some(mesh)).await;
    let report = team.server.local("POST /apply", Some(json!({"delete": [timeout("web", "web")]}))).await.json();
    let rollout = format!("/meshes/shop/meshrollouts/{}", report["heldBy"][0]["name"].as_str().unwrap());
    for (request, body) in [
        (format!("POST {rollout}/_abort"), json!({})),
        (format!("POST {rollout}/_promote"), json!({"stage": 4})),
        ("PUT /meshes/shop/meshtimeouts/web?skipStages=true".to_owned(), timeout("web", "orders")),
    ] {
        assert_answer(&team.send(&request, body).await, 403, "with the target app=web");
    }
}

#[tokio::test]
async fn a_token_gives_no_more_than_its_issuer_has() {
    let rules =
        "[{access: [GENERATE_USER_TOKEN, GENERATE_ZONE_TOKEN]}, {access: [GENERATE_DATAPLANE_TOKEN], mesh: shop}]";
    let team = Team::new(rules, "roles: [own]").await;
    let mut egress = crate::server::dataplane("shop", "egress");
    egress["networking"]["listeners"] = read("[{type: ZoneEgress, address: 10.0.0.1, port: 10002}]");
    assert_answer(&team.server.local("PUT /meshes/shop/dataplanes/egress", Some(egress)).await, 201, "");
    let join =
        |grant: &str| format!("{{grant: {grant}, uses: 1, validForSeconds: 600, credentialValidForSeconds: 86400}}");
    for (kind, body, status, text) in [
        ("user", "{name: ann, groups: [orders], validFor: 1h}", 200, ""),
        ("user", "{name: bob, validFor: 1h}", 403, "another user or group"),
        ("user", "{name: ann, groups: ['mesh-system:admin'], validFor: 1h}", 403, "another user or group"),
        ("dataplane", "{mesh: shop}", 200, ""),
        ("dataplane", "{mesh: bank}", 403, "GENERATE_DATAPLANE_TOKEN"),
        ("dataplane", "{mesh: shop, tags: {kuma.io/listener-zoneegress: [enabled]}}", 403, "zone egress"),
        ("dataplane", "{mesh: shop, name: egress}", 403, "zone egress"),
        ("zone", "{zone: east}", 403, "a zone receives"),
        ("join", &join("{zone: {zone: east}}"), 403, "a zone receives"),
        ("join", &join("{zoneEgress: {mesh: shop}}"), 403, "zone egress"),
        ("join", &join("{workload: {mesh: bank, workload: a}}"), 403, "GENERATE_DATAPLANE_TOKEN"),
    ] {
        assert_answer(&team.send(&format!("POST /tokens/{kind}"), read(body)).await, status, text);
    }
}

#[tokio::test]
async fn administrators_keep_their_own_role_and_bindings_keep_their_roles() {
    let team = Team::new("[{access: [READ]}]", "roles: [admin, own]").await;
    for (request, body, status, text) in [
        ("DELETE /access-role-bindings/team", Value::Null, 400, "would lose the role admin"),
        (
            "PUT /access-role-bindings/team",
            binding("team", "roles: [admin], meshes: [shop]"),
            400,
            "would lose the role admin",
        ),
        ("POST /apply", json!({"apply": [binding("team", "roles: [viewer]")]}), 400, "would lose the role admin"),
        ("DELETE /access-roles/own", Value::Null, 400, "has this role"),
        ("PUT /access-role-bindings/a", binding("a", "roles: [editr]"), 400, "did you mean"),
        ("POST /apply", json!({"apply": [binding("a", "roles: [missing]")]}), 400, "there is no role"),
        ("PUT /access-role-bindings/a", binding("a", "roles: [viewer], meshes: [shpo]"), 201, "there is no Mesh"),
        (
            "POST /apply",
            json!({"apply": [binding("b", "roles: [admin]")], "delete": [read("{type: AccessRole, name: own}"), binding("team", "roles: []")]}),
            200,
            "",
        ),
    ] {
        assert_answer(&team.send(request, body).await, status, text);
    }
}

#[tokio::test]
async fn a_list_has_only_readable_names_and_its_watch_ends_with_the_role() {
    let team = Team::new("[{access: [READ], names: ['orders-*']}]", "roles: [own], meshes: [shop]").await;
    for name in ["a", "orders-1", "web"] {
        team.server.dataplane("shop", name).await;
    }
    for request in
        ["GET /meshes/shop/dataplanes?size=1", "GET /meshes/shop/dataplanes/_overview", "GET /history?size=1"]
    {
        let page = team.send(request, Value::Null).await;
        assert!(page.json()["total"] == 1 && page.text.contains("orders-1"), "{request}: {}", page.text);
    }
    assert_answer(&team.send("GET /meshes/shop/dataplanes/web", Value::Null).await, 403, "READ on Dataplane");
    assert_answer(&team.send("GET /meshes/shop/_proxies", Value::Null).await, 403, "READ on all resources");
    let request = http::Request::get("/meshes/shop/dataplanes?watch=true").header("authorization", &team.bearer);
    let watch =
        tower::ServiceExt::oneshot(team.server.router.clone(), request.body(axum::body::Body::empty()).unwrap())
            .await
            .unwrap();
    team.server.local("DELETE /access-role-bindings/team", None).await;
    let events = axum::body::to_bytes(watch.into_body(), usize::MAX).await.unwrap();
    assert!(String::from_utf8_lossy(&events).contains("your roles have changed"), "{events:?}");
}

#[tokio::test]
async fn a_team_takes_neither_the_set_nor_the_secret_names_of_another() {
    let team = Team::new("[{access: [READ]}]", "roles: [admin], meshes: [shop]").await;
    let set = read("{name: prod, prune: true}");
    let mut other = timeout("a", "a");
    other["mesh"] = "bank".into();
    assert_answer(&team.server.local("POST /apply", Some(json!({"apply": [other], "set": set}))).await, 200, "");
    assert_answer(&team.send("POST /apply", json!({"apply": [timeout("b", "b")], "set": set})).await, 200, "");
    assert_answer(&team.server.local("GET /meshes/bank/meshtimeouts/a", None).await, 200, "");
    for (name, status) in [
        ("dataplane-token-revocations-shop", 201),
        ("dataplane-token-revocations-bank", 403),
        ("user-token-revocations", 403),
    ] {
        let secret = json!({"type": "Secret", "mesh": "shop", "name": name, "data": "YQ=="});
        assert_answer(&team.send(&format!("PUT /meshes/shop/secrets/{name}"), secret).await, status, "");
    }
}

#[tokio::test]
async fn the_right_to_update_neither_reads_nor_deletes() {
    let team = Team::new("[{access: [UPDATE]}]", "roles: [own]").await;
    team.server
        .local("POST /apply", Some(json!({"apply": [timeout("a", "previous"), read("{type: Mesh, name: new}")]})))
        .await;
    let preview = team.send("POST /preview", json!({"apply": [timeout("a", "b")]})).await;
    assert!(preview.text.contains("updated") && !preview.text.contains("previous"), "{}", preview.text);
    let imported = read("{type: Mesh, name: new, creationTime: '2020-01-01T00:00:00Z'}");
    assert_answer(&team.send("PUT /meshes/new", imported).await, 403, "DELETE");
}

#[tokio::test]
async fn a_viewer_previews_what_it_may_read_and_writes_nothing() {
    let team = Team::new("[{access: [READ]}]", "roles: [viewer], meshes: [shop]").await;
    let external = |key: &str| {
        let inline = |value| json!({"type": "InsecureInline", "insecureInline": {"value": value}});
        let pair = rcgen::generate_simple_self_signed([key.to_owned()]).unwrap();
        let verification =
            json!({"clientCert": inline(pair.cert.pem()), "clientKey": inline(pair.signing_key.serialize_pem())});
        let spec = json!({"match": {"type": "HostnameGenerator", "port": 80, "protocol": "tcp"},
            "endpoints": [{"address": "192.0.2.1", "port": 443}], "tls": {"enabled": true, "verification": verification}});
        json!({"type": "MeshExternalService", "mesh": "shop", "name": "bank", "spec": spec})
    };
    let stored = json!({"apply": [timeout("a", "previous"), external("stored")]});
    assert_answer(&team.server.local("POST /apply", Some(stored)).await, 200, "");
    let mut elsewhere = timeout("a", "b");
    elsewhere["mesh"] = "bank".into();
    let secret = json!({"type": "Secret", "mesh": "shop", "name": "a", "data": "YQ=="});
    for (resource, action, text) in [
        (timeout("a", "previous"), "unchanged", ""),
        (timeout("a", "b"), "updated", "previous"),
        (timeout("b", "b"), "created", "but not write it"),
        (external("other"), "updated", "but not write it"),
        (elsewhere, "refused", "needs the right"),
        (secret, "refused", "needs the right"),
    ] {
        let request = json!({"apply": [resource]});
        let preview = team.send("POST /preview", request.clone()).await;
        assert_answer(&preview, 200, text);
        assert_eq!(preview.json()["resources"][0]["action"], action, "{}", preview.text);
        assert!(!preview.text.contains("PRIVATE KEY"), "{}", preview.text);
        assert_answer(&team.send("POST /apply", request).await, 403, "");
    }
}

#[tokio::test]
async fn a_condition_for_a_gateway_matches_that_gateway_and_no_dataplane_of_its_name() {
    let condition = "{targetRef: {kind: MeshGateway, labels: {kuma.io/display-name: edge}}}";
    let team = Team::new(&format!("[{{access: [CREATE], when: [{condition}]}}]"), "roles: [own]").await;
    for (kind, name, status) in
        [("Dataplane", "edge", 403), ("MeshGateway", "other", 403), ("MeshGateway", "edge", 201)]
    {
        let spec =
            json!({"targetRef": {"kind": kind, "labels": {"kuma.io/display-name": name}}, "default": {"backends": []}});
        let policy = json!({"type": "MeshTrace", "mesh": "shop", "name": "a", "spec": spec});
        assert_answer(&team.send("PUT /meshes/shop/meshtraces/a", policy).await, status, "");
    }
}

#[tokio::test]
async fn a_new_identity_of_a_dataplane_needs_the_right_to_issue_its_token() {
    let team = Team::new("[{access: [GENERATE_DATAPLANE_TOKEN], mesh: bank}]", "roles: [editor, own]").await;
    let dataplane = |mesh: &str, name: &str, labels: &str| {
        let mut dataplane = crate::server::dataplane(mesh, name);
        dataplane["labels"] = read(labels);
        dataplane
    };
    let identity = read(
        "{type: MeshIdentity, mesh: shop, name: teams, spec: {selector: {dataplane: {matchLabels: {}}},
          spiffeID: {path: '/team/{{ label \"team\" }}'}}}",
    );
    let stored = json!({"apply": [identity, dataplane("shop", "web", "{kuma.io/workload: web, team: a}")]});
    assert_answer(&team.server.local("POST /apply", Some(stored)).await, 200, "");
    for (mesh, name, labels, status) in [
        ("shop", "web", "{kuma.io/workload: payments, team: a}", 403),
        ("shop", "web", "{kuma.io/workload: web, team: b}", 403),
        ("shop", "new", "{kuma.io/workload: web, team: a}", 403),
        ("shop", "web", "{kuma.io/workload: web, team: a, version: v2}", 200),
        ("bank", "new", "{kuma.io/workload: web}", 201),
        ("bank", "new", "{kuma.io/workload: payments}", 200),
    ] {
        let answer = team.send(&format!("PUT /meshes/{mesh}/dataplanes/{name}"), dataplane(mesh, name, labels)).await;
        assert_answer(&answer, status, if status == 403 { "GENERATE_DATAPLANE_TOKEN" } else { "" });
    }
}
