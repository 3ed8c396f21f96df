//! The changes that a problem cites.

use api_types::RecentChange;

use super::*;

fn change_at(age_s: u32, versions: Vec<Arc<Resource>>) -> RecentChange {
    let time = Timestamp::from_second((NOW - age_s).into()).unwrap();
    let change = RecentChange::new(time, String::new(), (&versions[0].key).into());
    RecentChange { versions, revision: Some(1), ..change }
}

#[test]
fn a_change_is_cited_only_if_it_reached_the_proxies() {
    let timeout = |caller: &str, service: &str| {
        let to = json!({"targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": service}}, "default": {"idleTimeout": "1s"}});
        let spec = json!({"targetRef": {"kind": "Dataplane", "labels": {"app": caller}}, "to": [to]});
        resource(&json!({"type": "MeshTimeout", "name": "t", "spec": spec}))
    };
    let deny_port = |port: &str| {
        let target = json!({"kind": "Dataplane", "labels": {"app": "orders"}, "sectionName": port});
        resource(&with(permission("orders", "deny", ""), "spec.targetRef", target))
    };
    for (cause, versions, is_cited) in [
        (Denied, vec![deny_at("orders")], true),
        (Denied, vec![deny_at("polls")], false),
        (Denied, vec![deny_port("80")], true),
        (Denied, vec![deny_port("81")], false),
        (Denied, vec![deny_at("web")], false),
        (Denied, vec![deny_at("orders"), deny_at("polls")], true),
        (Timeout, vec![timeout("web", "orders")], true),
        (Timeout, vec![timeout("web", "polls")], false),
        (Timeout, vec![timeout("batch", "orders")], false),
        (NoInstance, vec![selecting("orders")], true),
        (NoInstance, vec![selecting("polls")], false),
    ] {
        let changes = [change_at(60, versions)];
        let flows = [breaks("web-1>orders", cause), breaks("orders-1", cause)];
        let problem = ask(&flows, |facts| facts.describe_problem(&facts.find_problems(&[])[0], &changes));
        assert_eq!(problem.details.iter().any(|it| it.label == "Change"), is_cited, "{changes:?}");
        let command = &problem.details.last().unwrap().text;
        assert!(command.starts_with("kumactl top service "), "no rollback was tried: {command}");
        let suspected = ask(&flows, |facts| facts.list_suspected_writes(&facts.find_problems(&[])[0], &changes));
        assert_eq!(!suspected.is_empty(), is_cited && cause == Denied);
    }
}

#[test]
fn steady_calls_that_stop_are_a_warning_only_after_a_change_that_reached_their_caller() {
    let scope = |app: &str| {
        let spec = json!({"targetRef": {"kind": "Dataplane", "labels": {"app": app}}, "default": {}});
        resource(&json!({"type": "MeshScope", "name": "scope", "spec": spec}))
    };
    let to = json!({"targetRef": {"kind": "MeshService", "labels": {}}, "rules": [{"default": {}}]});
    let route = resource(&json!({"type": "MeshTCPRoute", "name": "route", "spec": {"to": [to]}}));
    for (changes, expected) in [
        (vec![change_at(45, vec![scope("web")])], vec!["CallsStopped"]),
        (vec![change_at(45, vec![scope("batch")])], vec![]),
        (vec![change_at(200, vec![scope("web")])], vec![]),
        (vec![change_at(45, vec![scope("web")]), change_at(45, vec![route])], vec![]),
    ] {
        let flows = [stays("web-1>orders", good())];
        let mut reported = report(&flows, NOW - 100);
        let later = report(&flows, NOW - 40);
        for ((_, timeline), (_, rest)) in reported[0].1.series.iter_mut().zip(&later[0].1.series) {
            *timeline = rest.with_past(timeline);
        }
        let codes =
            ask_about(reported, |facts| Vec::from_iter(facts.find_problems(&changes).iter().map(|it| it.code.name)));
        assert_eq!(codes, expected);
    }
}

#[test]
fn denials_are_not_blamed_on_their_fix() {
    for (delay_s, is_allowed, is_reverted, cited) in [
        (4, false, false, "first"),
        (-1, true, false, "first"),
        (-1, false, false, "second"),
        (-1, true, true, "second"),
    ] {
        let problem = ask(&[breaks("web-1>orders", Denied)], |facts| {
            let mut problem = facts.find_problems(&[]).remove(0);
            if is_allowed {
                facts.add_explanation(&mut problem, &explain_call(&[]));
            }
            let changes = [("second", delay_s), ("first", -4)].map(|(name, delay_s)| {
                let time = Timestamp::from_second(i64::from(problem.episode.since) + delay_s).unwrap();
                let change = RecentChange::new(time, name.to_owned(), (&deny_at("orders").key).into());
                RecentChange { revert_time: (is_reverted && name == "second").then_some(time), ..change }
            });
            facts.describe_problem(&problem, &changes)
        });
        assert!(problem.details.iter().any(|it| it.label == "Change" && it.text.starts_with(cited)), "{problem:?}");
    }
}
