//! Who gets the policies of a rollout. The properties of the fold cover all other changes during one.

use model::kinds::mesh_rollout::PolicyVersion;
use serde_json::{Value, json};

use super::{PROXIES, policies, universe};
use crate::Touched;
use crate::test_mesh::{World, resource};
use crate::view::PolicyReach;

/// It replaces the first variant of the timeout by the second, and deletes the route.
fn rollout(phase: &str, members: &Value) -> Value {
    let all = policies();
    let staged = |stored: &Value| json!({"name": stored["name"], "previous": PolicyVersion::from(&*resource(stored))});
    json!({
        "type": "MeshRollout", "name": "next",
        "spec": {"policies": [all[0][1], {"type": "MeshHTTPRoute", "name": "r", "delete": true}]},
        "status": {"phase": phase, "members": {"east": members}, "policies": [staged(&all[0][0]), staged(&all[1][0])]},
    })
}

pub(super) fn rollouts() -> Vec<Vec<Value>> {
    let one = json!({"proxies": ["narrow"]});
    let all = json!({"all": true});
    vec![vec![
        rollout("Progressing", &one),
        rollout("Paused", &one),
        rollout("Progressing", &all),
        rollout("Reverted", &all),
    ]]
}

fn start() -> World {
    World::new(&Vec::from_iter(universe().iter().map(|variants| variants[0].clone())))
}

#[test]
fn a_member_runs_what_the_last_stage_will_write_and_nobody_else_does() {
    let [mut staged, mut stored] = [start(), start()];
    let all = policies();
    let variants = rollouts().remove(0);
    assert_eq!(stored.delete(&variants[0]), Touched::Some(["narrow".into()].into()));
    assert_eq!(PROXIES.map(|name| staged.config(name) == stored.config(name)), [true, true, false, true, true]);
    assert_eq!(staged.put(&variants[1]), Touched::None, "progress changes no proxy");

    // A zone on Kubernetes gets the final write in parts.
    let expected = staged.config("narrow");
    staged.put(&all[0][1]);
    assert!(staged.config("narrow") == expected);
    for gone in [&all[1][0], &variants[0]] {
        staged.delete(gone);
        assert!(staged.config("narrow") == expected);
    }
}

#[test]
fn a_direct_write_or_an_abort_needs_no_controller() {
    let mut aborted = rollouts()[0][0].clone();
    aborted["spec"]["abort"] = json!(true);
    for write in [&policies()[0][2], &aborted] {
        let mut world = start();
        assert!(world.put(write).contains("narrow") && world.view.staged().is_none());
    }
}

#[test]
fn only_the_changed_parts_of_a_policy_reach_calls() {
    let to = |target: Value, value: &str| json!({"targetRef": target, "default": {"idleTimeout": value}});
    let timeout = |[all, db, inbound]: [&str; 3]| {
        let items = [to(json!({"kind": "Mesh"}), all), to(policies()[0][1]["spec"]["to"][0]["targetRef"].clone(), db)];
        json!({"type": "MeshTimeout", "name": "idle", "spec": {"to": items, "rules": [{"default": {"idleTimeout": inbound}}]}})
    };
    let mut world = start();
    let stored = timeout(["1s"; 3]);
    world.put(&stored);
    let before = world.view.clone();
    for (values, expected) in [
        (["2s", "1s", "1s"], (true, 0, false)),
        (["1s", "2s", "1s"], (false, 1, false)),
        (["1s", "1s", "2s"], (false, 0, true)),
    ] {
        world.put(&timeout(values));
        let reach = PolicyReach::compare([&before, &world.view], &resource(&stored).key);
        assert_eq!((reach.outbound, reach.services.len(), reach.inbound), expected, "{values:?}");
    }
}
