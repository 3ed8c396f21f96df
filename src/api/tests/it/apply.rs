//! `POST /apply` writes all or nothing, prunes only its own set, and creates rollouts that a direct write ends.

use model::Key;
use model::registry::MESH_TIMEOUT;
use serde_json::{Value, json};
use store::{State, Store};

use crate::server::{Server, dataplane};

const TIMEOUTS: &str = "/meshes/shop/meshtimeouts";

fn mesh() -> Value {
    json!({"type": "Mesh", "name": "shop"})
}

fn timeout(name: &str, idle: &str) -> Value {
    json!({"type": "MeshTimeout", "mesh": "shop", "name": name, "spec": {"rules": [{"default": {"idleTimeout": idle}}]}})
}

fn list_actions(report: &Value) -> String {
    let outcomes = report["resources"].as_array().unwrap().iter();
    Vec::from_iter(outcomes.map(|it| format!("{} {}", it["name"], it["action"]).replace('"', ""))).join(", ")
}

/// Checks that the preview agrees, and that the request takes at most one revision.
async fn apply(server: &Server, request: Value, expected: &str) -> Value {
    let before = server.store.snapshot().revision().0;
    let preview = server.local("POST /preview?effects=false", Some(request.clone())).await.json();
    let answer = server.local("POST /apply", Some(request)).await;
    assert_eq!(answer.status, 200, "{}", answer.text);
    let report = answer.json();
    assert_eq!([&preview, &report].map(list_actions), [expected; 2]);
    assert_eq!(server.store.snapshot().revision().0, before + u64::from(report["revision"].is_u64()));
    report
}

async fn refuse(server: &Server, request: Value, text: &str) {
    let before = server.store.snapshot().revision();
    let answer = server.local("POST /apply", Some(request)).await;
    assert!((400..500).contains(&answer.status) && answer.text.contains(text), "{text}: {}", answer.text);
    assert_eq!(server.store.snapshot().revision(), before);
}

#[tokio::test]
async fn all_documents_are_one_revision_with_a_record_each_and_a_second_run_writes_nothing() {
    let server = &Server::new();
    let mut probed = dataplane("shop", "web");
    probed["networking"]["inbound"][0]["serviceProbe"] = json!({"tcp": {}});
    refuse(server, json!({"apply": [mesh(), timeout("a", "1s"), timeout("b", "-1s")]}), r#""name": "b""#).await;

    let request = json!({"apply": [mesh(), timeout("a", "1s"), timeout("b", "1s"), probed]});
    let revision = &apply(server, request.clone(), "shop created, a created, b created, web created").await["revision"];
    assert!(
        apply(server, request, "shop unchanged, a unchanged, b unchanged, web unchanged").await["revision"].is_null()
    );
    let change = server.local(&format!("GET /history/{revision}?name=b"), None).await.json();
    assert_eq!((&change["undo"]["write"]["name"], change["others"].as_array().unwrap().len()), (&json!("b"), 3));
}

#[tokio::test]
async fn a_set_prunes_only_its_own_members() {
    let server = &Server::new();
    let set = |name: &str, documents: &[Value]| json!({"apply": documents, "set": {"name": name, "prune": true}});
    let all = [mesh(), dataplane("shop", "web"), timeout("a", "1s"), timeout("b", "1s")];
    apply(server, set("ours", &all), "shop created, web created, a created, b created").await;
    apply(server, set("theirs", &[timeout("c", "1s")]), "c created").await;
    refuse(server, set("ours", &[]), "the whole set would be pruned").await;
    refuse(server, set("uors", &all), "belongs to the set").await;
    refuse(server, set("", &all), "set.name").await;

    // An urgent fix leaves the policy in its set.
    assert_eq!(server.local(&format!("PUT {TIMEOUTS}/b"), Some(timeout("b", "9s"))).await.status, 200);
    apply(server, set("ours", &[timeout("a", "1s")]), "a unchanged, b deleted").await;
    let mut moved = timeout("c", "1s");
    moved["labels"] = json!({"applyset.kuma.io/name": "ours"});
    apply(server, set("ours", &[moved]), "c updated, a deleted").await;

    let mut staged = set("ours", &[timeout("c", "1s"), timeout("d", "1s")]);
    staged["rollout"] = json!({});
    apply(server, staged, "c unchanged, d created").await;
    apply(server, set("ours", &[timeout("c", "1s")]), "c unchanged, d unchanged").await;
    assert_eq!(server.local("GET /meshrollouts", None).await.json()["items"][0]["status"]["phase"], "Superseded");
}

#[tokio::test]
async fn a_set_that_claims_a_kind_prunes_what_was_added_by_hand() {
    let server = &Server::new();
    let claim =
        |kind: &str| json!({"apply": [timeout("a", "1s")], "set": {"name": "ours", "prune": true, "claim": [kind]}});
    apply(server, json!({"apply": [mesh(), timeout("manual", "1s")]}), "shop created, manual created").await;
    apply(server, json!({"apply": [timeout("b", "1s")], "set": {"name": "theirs"}}), "b created").await;
    refuse(server, claim("Secret"), "Secret is no kind of policy").await;
    apply(server, claim("MeshRetry"), "a created").await;
    apply(server, claim("MeshTimeout"), "a unchanged, manual deleted").await;
}

#[tokio::test]
async fn only_valid_policies_are_staged_and_any_direct_write_ends_their_rollout() {
    let server = &Server::new();
    apply(server, json!({"apply": [mesh(), timeout("a", "1s")]}), "shop created, a created").await;
    let staged = |document: Value| json!({"apply": [mesh(), document], "rollout": {}});
    let with_stages = |first: &str, last: &str| json!({"apply": [timeout("a", "2s")], "rollout": {"stages": [{"proxies": first}, {"proxies": last}]}});
    let own = |policy: Value| json!({"apply": [{"type": "MeshRollout", "mesh": "shop", "name": "own", "spec": {"policies": [policy]}}]});
    let tls =
        json!({"type": "MeshTLS", "mesh": "shop", "name": "tls", "spec": {"rules": [{"default": {"mode": "Strict"}}]}});
    for (request, text) in [
        (staged(tls), "both ends of a call must agree"),
        (staged(dataplane("shop", "web")), "it is no policy"),
        (with_stages("1", "50%"), "only the last is `all`"),
        (with_stages("0%", "all"), "rollout.stages[0].proxies"),
        (with_stages("zone=eats", "all"), "there is no zone"),
        (own(json!({"type": "Secret", "name": "a", "delete": true})), "it is no policy"),
        (own(json!({"type": "MeshTimeout", "name": "a"})), "either a spec or"),
        (own(json!({"type": "MeshTimeout", "name": "a", "spec": {"rulez": []}})), "spec.policies[0].spec.rulez"),
        (own(json!({"type": "MeshTimeout", "name": "typo", "delete": true})), "there is no MeshTimeout typo"),
    ] {
        refuse(server, request, text).await;
    }
    for (request, body) in [
        ("POST /apply".to_owned(), Some(json!({"apply": [timeout("a", "1s")]}))),
        ("POST /apply".to_owned(), Some(staged(timeout("a", "1s")))),
        (format!("PUT {TIMEOUTS}/a"), Some(timeout("a", "1s"))),
        (format!("DELETE {TIMEOUTS}/a"), None),
    ] {
        let first = apply(server, staged(timeout("a", "2s")), "shop unchanged, a updated").await;
        let again = apply(server, staged(timeout("a", "2s")), "shop unchanged, a updated").await;
        assert!(again["rollout"] == first["rollout"] && again["revision"].is_null());
        refuse(server, staged(timeout("a", "3s")), "already changes").await;
        let path = format!("/meshes/shop/meshrollouts/{}", first["rollout"]["name"].as_str().unwrap());
        let mut edited = server.local(&format!("GET {path}"), None).await.json();
        edited["labels"] = json!({});
        edited["spec"]["policies"][0]["name"] = json!("b");
        edited["spec"]["promoted"] = json!(1);
        refuse(server, json!({"apply": [edited]}), "would skip the stages").await;

        assert!(server.local(&request, body).await.text.contains("this ends rollout"), "{request}");
        assert_eq!(server.local(&format!("GET {path}"), None).await.json()["status"]["phase"], "Superseded");
        assert_eq!(server.local(&format!("POST {path}/_promote"), Some(json!({"stage": 9}))).await.status, 409);
    }
}

#[tokio::test]
async fn a_label_holds_each_change_back_until_its_rollout_completes() {
    let server = &Server::new();
    apply(server, json!({"apply": [mesh(), timeout("a", "1s")]}), "shop created, a created").await;
    let labelled = json!({"type": "Mesh", "name": "shop", "labels": {"rollout.kuma.io/stages": "enabled"}});
    apply(server, json!({"apply": [labelled]}), "shop updated").await;
    let key = Key::new(MESH_TIMEOUT, "shop", "a");
    let has_in_effect = |idle: &str| {
        // A restarted replica has only the stored resources.
        let state = server.store.snapshot();
        let restored = State::restore(state.revision(), state.iter().map(|it| (**it).clone()));
        [&*state, &restored].iter().all(|it| it.get_in_effect(&key).is_some_and(|it| it.spec.json().contains(idle)))
    };
    let name_rollout = || server.store.snapshot().find_held(&key).and_then(|held| held.rollout.clone()).unwrap().name;

    let report =
        apply(server, json!({"apply": [timeout("a", "2s"), timeout("b", "2s")]}), "a updated, b created").await;
    assert_eq!(report["heldBy"], json!([{"type": "MeshRollout", "mesh": "shop", "name": name_rollout()}]));
    assert!(has_in_effect("1s") && server.local(&format!("GET {TIMEOUTS}/a"), None).await.text.contains("2s"));
    let path = format!("/meshes/shop/meshrollouts/{}", name_rollout());
    let changes = server.local(&format!("GET {path}/_changes"), None).await.json();
    let fields = [0, 1].map(|index| changes["items"][index]["fields"]["items"][0].clone());
    let field = "spec.rules[0].default.idleTimeout";
    assert_eq!([&fields[0]["before"], &fields[1]["field"], &fields[1]["after"]], ["1s", field, "2s"], "{changes}");
    assert!(server.local(&format!("POST {path}/_undo"), Some(json!({}))).await.text.contains("has not ended"));
    refuse(server, json!({"apply": [timeout("a", "3s")], "rollout": {}}), "is held back").await;

    for (request, body, keeps_rollout) in [
        (format!("PUT {TIMEOUTS}/a"), Some(timeout("a", "2s")), true),
        (format!("PUT {TIMEOUTS}/a"), Some(timeout("a", "3s")), false),
        (format!("DELETE {TIMEOUTS}/a"), None, false),
        (format!("PUT {TIMEOUTS}/a"), Some(timeout("a", "4s")), false),
    ] {
        let previous = name_rollout();
        assert!(server.local(&request, body).await.text.contains("the change is stored, but"), "{request}");
        assert!(has_in_effect("1s") && (name_rollout() == previous) == keeps_rollout, "{request}");
    }
    server.local(&format!("DELETE /meshes/shop/meshrollouts/{}", name_rollout()), None).await;
    assert!(has_in_effect("1s"), "deleting a rollout does not release its policies");

    let directory = json!({"apply": [timeout("a", "4s"), timeout("urgent", "1s")]});
    server.local("POST /apply?skipStages=true", Some(directory)).await;
    assert!(has_in_effect("1s"), "an urgent change of another file releases nothing");
    server.local(&format!("PUT {TIMEOUTS}/a?skipStages=true"), Some(timeout("a", "4s"))).await;
    let held = Vec::from_iter(server.store.snapshot().list_held().map(|(key, _)| key.name.to_string()));
    assert!(has_in_effect("4s") && held == ["b"], "{held:?}");
}
