//! Filters, routes and runtime keys.

use model::kinds::matches::Match;

use super::*;
use crate::encode::{encode, encode_grants};
use crate::envoy::core::TypedExtensionConfig;
use crate::envoy::pack;
use crate::generators::envoy_builders::tcp_proxy;
use crate::names::GRANTS;
use crate::proxy_config::ChainGrants;

const INBOUND: &str = "self_inbound_dp_db";

fn subscribed(config: &Arc<ProxyConfig>) -> Session {
    let mut session = settled(config, &[]);
    for entry in config.iter().filter(|entry| !matches!(entry.resource.ty, Cluster | Listener)) {
        ask(&mut session, entry.resource.ty, &[&entry.resource.name]);
    }
    accept_all(&mut session);
    session
}

#[test]
fn a_revision_is_answered_only_with_the_parts_of_its_new_listener() {
    for ty in [ExtensionConfig, Route, Secret] {
        let mut session = settled(&config(&[]), &[]);
        session.offer(2, config(&[(Listener, "l", "1"), (ty, "part", "1")]));
        let listeners = session.next_response().unwrap();
        ask(&mut session, ty, &["part"]);
        ack(&mut session, &listeners);
        assert_eq!((session.answered(), session.has_warming_listeners()), (Some(1), true), "{ty:?}");
        assert_eq!(accept_all(&mut session), [(ty, list(&["+part=1"]))]);
        assert_eq!((session.answered(), session.has_warming_listeners()), (Some(2), false));
    }
}

#[test]
fn parts_wait_for_their_clusters_and_are_never_removed() {
    for ty in [ExtensionConfig, Route] {
        let mut session = subscribed(&config(&[(Cluster, "a", "1"), (ty, "part", "a")]));
        session.offer(2, config(&[(Cluster, "b", "1"), (ty, "part", "b")]));
        for expected in ["+b=1", "+part=b", "-a"] {
            let [only] = &responses(&mut session)[..] else { panic!("{expected} is not sent alone") };
            assert_eq!(words(only), [expected]);
            ack(&mut session, only);
        }
        session.offer(3, config(&[(Cluster, "b", "1")]));
        assert_eq!((said(&mut session), session.answered()), (vec![], Some(3)));
    }
}

#[test]
fn only_its_acknowledgement_releases_what_names_a_new_cluster() {
    for ty in [ExtensionConfig, Route, Listener] {
        let with = |backend| config(&[(Cluster, "old", "1"), (Cluster, "new", "1"), (ty, "part", backend)]);
        let mut session = subscribed(&config(&[(Cluster, "old", "1"), (ty, "part", "to old")]));
        session.offer(2, with("to new"));
        let cluster = session.next_response().unwrap();
        for _ in 0..1200 {
            session.stop_waiting();
            assert_eq!(said(&mut session), [], "{ty:?}");
        }
        session.offer(3, with("again to old"));
        assert_eq!(accept_all(&mut session), [(ty, list(&["+part=again to old"]))]);
        session.offer(4, with("to new"));
        assert_eq!(said(&mut session), [], "{ty:?}");
        ack(&mut session, &cluster);
        assert_eq!(accept_all(&mut session), [(ty, list(&["+part=to new"]))]);
    }
}

#[test]
fn a_route_waits_for_the_endpoints_of_a_cluster_that_has_given_up_on_them() {
    let with = |endpoints, more: &[_]| config(&[&[(Cluster, "old", "1"), (Endpoint, "old", endpoints)], more].concat());
    let mut session = subscribed(&with("1", &[(Route, "part", "to old")]));
    session.offer(2, with("2", &[(Cluster, "new", "1"), (Endpoint, "new", "1"), (Route, "part", "to new")]));
    let sent = responses(&mut session);
    ask(&mut session, Endpoint, &["new"]);
    ack(&mut session, &sent[0]);
    assert_eq!(said(&mut session), []);
    ack(&mut session, &sent[1]);
    assert_eq!(said(&mut session), [(Endpoint, list(&["+new=1"])), (Route, list(&["+part=to new"]))]);
}

#[test]
fn a_filter_does_not_overtake_its_runtime_keys() {
    let with = |keys, filter| config(&[(Runtime, GRANTS, keys), (ExtensionConfig, INBOUND, filter)]);
    let mut session = subscribed(&with("1", "1"));
    session.offer(2, with("2", "1"));
    let unanswered = session.next_response().unwrap();
    session.offer(3, with("3", "3"));
    assert_eq!(said(&mut session), []);
    ack(&mut session, &unanswered);
    assert_eq!(responses(&mut session).iter().map(|it| it.ty).collect::<Vec<_>>(), [Runtime, ExtensionConfig]);
}

#[test]
fn the_key_of_a_removed_caller_ends_at_once_for_tcp_and_with_the_third_tick_for_http() {
    for (is_http, ticks) in [(false, 0), (true, 3)] {
        let allowing = |keys: &[&str]| {
            let callers = keys.iter().map(|key| ((*key).to_owned(), Match::default())).collect();
            let grants =
                [Arc::new(ChainGrants { listener: INBOUND.into(), chain_key: "chain".into(), is_http, callers })];
            let mut config = with_entries(vec![VersionedResource::new(Arc::new(encode_grants(&grants, &[])))]);
            Arc::make_mut(&mut config).grants = Some(grants.into());
            config
        };
        let mut session = subscribed(&allowing(&["kept", "removed"]));
        session.offer(2, allowing(&["kept"]));
        assert!(!is_http || accept_all(&mut session).remove(0).1.concat().contains("removed"));
        for _ in 0..ticks {
            assert_eq!((said(&mut session), session.answered(), session.has_retained()), (vec![], Some(2), true));
            session.tick_retained();
        }
        let sent = accept_all(&mut session).remove(0).1.concat();
        assert!(sent.contains("kept") && !sent.contains("removed") && !session.has_retained(), "{sent}");
    }
}

#[test]
fn a_filter_that_may_have_been_rejected_is_never_sent_with_the_same_bytes() {
    let filters = |cluster: &str| {
        let filter = |name: &str| {
            let filter =
                TypedExtensionConfig { name: name.into(), typed_config: Some(pack(&tcp_proxy(name, cluster))) };
            VersionedResource::new(Arc::new(encode(ExtensionConfig, name, &filter)))
        };
        with_entries(vec![filter("a"), filter("b")])
    };
    let mut session = subscribed(&filters("good"));
    session.offer(2, filters("bad"));
    let mut sent = refuse_each(&mut session, |_| Some("invalid".to_owned())).concat();
    assert_eq!(session.rejections().count(), 2);
    for seed in [1, 2] {
        let mut session = Session::with_seed(seed);
        session.offer(2, filters("bad"));
        ask(&mut session, Cluster, &[]);
        let subscribe = names(&["a"]);
        let initial_versions = [("a".into(), Some(ContentHash(1)))].into();
        heard(&mut session, DeltaRequest { subscribe, initial_versions, ..DeltaRequest::for_type(ExtensionConfig) });
        sent.extend(accept_all(&mut session).into_iter().flat_map(|(_, words)| words));
    }
    assert_eq!((sent.len(), sent.iter().collect::<BTreeSet<_>>().len()), (6, 6));
}
