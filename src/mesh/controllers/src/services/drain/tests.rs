//! Which drains are refused, and what the others write.

use model::Labels;
use model::kinds::dataplane::Registration;
use model::labels::{ORIGIN, ORIGIN_ZONE};
use model::registry::MESH;
use serde_json::json;

use super::*;

const NOW: Timestamp = Timestamp::constant(1000, 0);
const DRAIN: DrainAction<'_> = DrainAction::Drain { reason: "kernel update", force: false };
const FORCE: DrainAction<'_> = DrainAction::Drain { reason: "new disk", force: true };
const ALICE: DrainAuthor<'_> = DrainAuthor::User("alice");

fn key(name: &str) -> Key {
    Key::new(DATAPLANE, "m", name)
}

/// The services `db` and `db-primary`, and the Dataplanes `a`, `b` and so on. Each word describes one Dataplane.
fn zone(instances: &str) -> State {
    let mesh = Key::global(MESH, "m");
    let mut txn = Txn::new().put(mesh.clone(), Labels::new(), MESH.codec.admit(json!({})).unwrap());
    for (name, target) in [("db", json!(5432)), ("db-primary", json!("primary"))] {
        let selector = json!({"dataplaneLabels": {"matchLabels": {"app": "db"}}});
        let spec = json!({"selector": selector, "ports": [{"port": 5432, "targetPort": target}]});
        txn = txn.put(Key::new(MESH_SERVICE, "m", name), Labels::new(), MESH_SERVICE.codec.admit(spec).unwrap());
    }
    for (word, name) in instances.split(' ').zip(["a", "b", "c"]) {
        let roles = json!([{"name": "primary", "active": word == "primary"}]);
        let state = if word == "unready" { "NotReady" } else { "Ready" };
        let inbound = json!({"port": 5432, "state": state, "health": {"ready": word != "unready"}, "roles": roles});
        let inbounds = if word == "client" { json!([]) } else { json!([inbound]) };
        let spec = DATAPLANE.codec.admit(json!({"networking": {"address": "10.0.0.1", "inbound": inbounds}})).unwrap();
        let app = if word == "unrelated" { "web" } else { "db" };
        let mut labels = vec![("app", app), (ORIGIN, ORIGIN_ZONE), (ZONE, "east")];
        labels.extend((word == "pod").then_some((SERVICE_ACCOUNT, "db")));
        let labels = labels.into_iter().map(|(label, value)| (label.to_owned(), value.to_owned())).collect();
        let presence = match word {
            "offline" => Presence::Offline(NOW),
            "pending" => Presence::Pending,
            _ => Presence::Serving,
        };
        let status = Registration { token_id: "id".to_owned(), presence, ..Registration::default() };
        txn = txn.put_owned(key(name), labels, spec, mesh.clone());
        txn = txn.put_status(key(name), Spec::from_typed(status).unwrap());
    }
    let mut state = State::new();
    state.apply(&txn, NOW, 1).unwrap();
    state
}

fn plan(state: &State, name: &str, action: DrainAction, author: DrainAuthor) -> Result<Option<Txn>, DrainRefusal> {
    let site = Site::Zone { name: "east".to_owned(), federated: true, kubernetes: false };
    let now = Timestamp::from_second(state.revision().0.cast_signed()).unwrap();
    plan_drain(state, &site, &key(name), action, author, now)
}

/// Commits an action on `a`, and describes the outcome.
fn run(state: &mut State, action: DrainAction, author: DrainAuthor) -> String {
    match plan(state, "a", action, author) {
        Ok(None) => "unchanged".to_owned(),
        Ok(Some(txn)) => {
            state.apply(&txn, NOW, 1).unwrap();
            let drain = state.spec::<Dataplane>(&key("a")).unwrap().drain();
            drain.map_or("in service".to_owned(), |it| format!("{}, {}, {}", it.reason, it.user, it.since.as_second()))
        }
        Err(refusal) => refusal.to_string(),
    }
}

#[test]
fn a_drain_is_refused_if_it_would_have_no_effect_or_cause_an_outage() {
    let long = "x".repeat(REASON_LEN_MAX + 1);
    let with_reason = |reason| DrainAction::Drain { reason, force: true };
    let last = "a is the last ready instance of the service db (port 5432)";
    for (instances, action, expected) in [
        ("ready ready", DRAIN, "kernel update, alice"),
        ("ready primary", DRAIN, "kernel update, alice"),
        ("ready unready ready", DRAIN, "kernel update, alice"),
        ("unready", DRAIN, "kernel update, alice"),
        ("pending", DRAIN, "kernel update, alice"),
        ("ready", DRAIN, last),
        ("offline", DRAIN, last),
        ("ready unready", DRAIN, last),
        ("ready offline pending", DRAIN, last),
        ("ready unrelated", DRAIN, last),
        ("primary ready", DRAIN, "a is the last ready instance of the service db-primary"),
        ("primary", FORCE, "new disk, alice"),
        ("client", FORCE, "a has no inbounds"),
        ("pod ready", FORCE, "a is a Pod"),
        ("ready", with_reason(" "), "reason:"),
        ("ready", with_reason("two\nlines"), "reason:"),
        ("ready", with_reason(&long), "reason:"),
    ] {
        let outcome = run(&mut zone(instances), action, ALICE);
        assert!(outcome.starts_with(expected), "{instances}: {outcome}");
    }
    let state = zone("ready ready");
    assert!(matches!(plan(&state, "c", FORCE, ALICE), Err(DrainRefusal::Unknown(_))));
    let on_global = plan_drain(&state, &Site::Global, &key("a"), FORCE, ALICE, NOW);
    assert!(matches!(on_global, Err(DrainRefusal::OtherZone { zone, .. }) if zone == "east"));
}

#[test]
fn a_user_can_change_the_drain_of_a_machine_but_not_the_other_way_round() {
    let mut state = zone("ready ready");
    let before = state.get(&key("a")).unwrap().clone();
    for (action, author, expected) in [
        (DrainAction::Undrain, ALICE, "unchanged"),
        (DRAIN, DrainAuthor::Machine, "kernel update, , 1"),
        (DRAIN, DrainAuthor::Machine, "unchanged"),
        (DrainAction::Undrain, DrainAuthor::Machine, "in service"),
        (DRAIN, DrainAuthor::Machine, "kernel update, , 3"),
        (FORCE, ALICE, "new disk, alice, 3"),
        (DRAIN, DrainAuthor::Machine, "the user alice has drained this instance (new disk)"),
        (DrainAction::Undrain, DrainAuthor::Machine, "the user alice has drained"),
        (DrainAction::Undrain, DrainAuthor::User("bob"), "in service"),
    ] {
        let outcome = run(&mut state, action, author);
        assert!(outcome.starts_with(expected), "{action:?} by {author:?}: {outcome}");
        let after = state.get(&key("a")).unwrap();
        assert_eq!(after.status, before.status);
        assert_eq!((&after.meta.labels, &after.meta.owner), (&before.meta.labels, &before.meta.owner));
    }
    assert_eq!(state.get(&key("a")).unwrap().spec, before.spec);
}

#[test]
fn the_last_two_instances_cannot_be_drained_at_the_same_time() {
    let mut state = zone("ready ready");
    let [first, second] = ["a", "b"].map(|name| plan(&state, name, DRAIN, ALICE).unwrap().unwrap());
    state.apply(&first, NOW, 1).unwrap();
    assert!(state.apply(&second, NOW, 1).is_err());
    assert!(matches!(plan(&state, "b", DRAIN, ALICE), Err(DrainRefusal::LastInstance { .. })));
}
