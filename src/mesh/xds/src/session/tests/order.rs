//! Which type waits for which: Envoy answers clusters when they are warm, and refuses a listener whose address
//! another one has.

use super::*;

#[test]
fn endpoints_and_secrets_of_new_clusters_come_though_clusters_are_unanswered_and_listeners_wait() {
    let mut session = settled(&config(&[]), &[]);
    let after = [(Cluster, "a", "1"), (Endpoint, "a", "1"), (Listener, "l", "1"), (Secret, "s", "1")];
    session.offer(2, config(&after));
    let clusters = responses(&mut session);
    assert_eq!(words(&clusters[0]), list(&["+a=1"]));
    ask(&mut session, Endpoint, &["a"]);
    ask(&mut session, Secret, &["s"]);
    assert_eq!(accept_all(&mut session), [(Endpoint, list(&["+a=1"])), (Secret, list(&["+s=1"]))]);
    ack(&mut session, &clusters[0]);
    assert_eq!(accept_all(&mut session), [(Listener, list(&["+l=1"]))]);
}

#[test]
fn cluster_that_changes_again_while_endpoints_are_in_flight_gets_its_endpoints() {
    let with = |cluster: &str, b: &str| {
        let endpoints = format!("1+{cluster}");
        config(&[(Cluster, "a", cluster), (Endpoint, "a", &endpoints), (Endpoint, "b", b)])
    };
    let mut session = settled(&with("1", "1"), &["a", "b"]);
    session.offer(2, with("1", "2"));
    let endpoints = responses(&mut session);
    session.offer(3, with("2", "2"));
    let clusters = responses(&mut session);
    session.offer(4, with("3", "2"));
    assert_eq!(said(&mut session), []);
    ack(&mut session, &endpoints[0]);
    let endpoints = responses(&mut session);
    assert_eq!(words(&endpoints[0]), list(&["+a=1+3"]), "the cluster cannot get warm without them");
    ack(&mut session, &endpoints[0]);
    let newest = responses(&mut session);
    assert_eq!(words(&newest[0]), list(&["+a=3"]), "the proxy has read the former one and withholds its answer");
    ack(&mut session, &clusters[0]);
    ack(&mut session, &newest[0]);
    assert_eq!(accept_all(&mut session), [], "endpoints follow their cluster at once");
}

#[test]
fn cluster_that_is_gone_before_it_had_endpoints_keeps_nothing_waiting() {
    let mut session = settled(&config(&[]), &[]);
    session.offer(2, config(&[(Cluster, "a", "1"), (Endpoint, "a", "1")]));
    let clusters = responses(&mut session);
    session.offer(3, config(&[(Listener, "l", "1")]));
    assert_eq!(said(&mut session), []);
    ask(&mut session, Endpoint, &["a"]);
    assert_eq!(accept_all(&mut session), [(Endpoint, list(&["-a"]))], "or the cluster would wait for them");
    ack(&mut session, &clusters[0]);
    assert_eq!(accept_all(&mut session), [(Listener, list(&["+l=1"])), (Cluster, list(&["-a"]))]);
    assert_eq!(session.answered(), Some(3));
}

#[test]
fn clusters_that_take_long_hold_up_listeners_until_the_wait_is_ended() {
    let mut session = settled(&config(&[]), &[]);
    session.offer(2, config(&[(Cluster, "a", "slow"), (Listener, "l", "1")]));
    let clusters = responses(&mut session);
    assert!(session.waits_for_clusters());
    session.stop_waiting();
    assert_eq!(accept_all(&mut session), [(Listener, list(&["+l=1"]))]);
    assert!(!session.waits_for_clusters());
    session.offer(3, config(&[(Cluster, "a", "slow"), (Cluster, "b", "1"), (Listener, "l", "1")]));
    let others = responses(&mut session);
    assert_eq!(words(&others[0]), list(&["+b=1"]));
    assert_eq!(session.answered(), Some(1));
    ack(&mut session, &clusters[0]);
    ack(&mut session, &others[0]);
    assert_eq!(session.answered(), Some(3));
}

/// This many clusters and a listener, all with this text.
fn many_clusters(count: usize, text: &str) -> Arc<ProxyConfig> {
    let clusters = (0..count).map(|number| entry(Cluster, &format!("c{number:03}"), text));
    with_entries(clusters.chain([entry(Listener, "l", text)]).collect())
}

fn sizes(log: &[(ResourceType, Vec<String>)]) -> Vec<(ResourceType, usize)> {
    log.iter().map(|(ty, words)| (*ty, words.len())).collect()
}

#[test]
fn many_clusters_are_replaced_in_batches() {
    let mut session = settled(&many_clusters(300, "1"), &[]);
    session.offer(2, many_clusters(500, "2"));
    for size in [200 + 128, 128, 44, 1] {
        assert_eq!(session.answered(), Some(1));
        let sent = responses(&mut session);
        assert_eq!(sent.iter().map(|response| response.upserts.len()).collect::<Vec<_>>(), [size]);
        ack(&mut session, &sent[0]);
    }
    assert_eq!(session.answered(), Some(2));
}

#[test]
fn a_batch_that_never_warms_delays_only_the_next_one_and_not_forever() {
    let mut session = settled(&many_clusters(200, "1"), &[]);
    session.offer(2, many_clusters(200, "2"));
    assert_eq!(sizes(&said(&mut session)), [(Cluster, 128)]);
    session.stop_waiting();
    assert_eq!(sizes(&accept_all(&mut session)), [(Listener, 1)]);
    session.offer(3, many_clusters(201, "2"));
    assert_eq!(said(&mut session), [(Cluster, list(&["+c200=2"]))]);
    for _ in 1..in_flight::BATCH_TIMEOUT.as_millis() / WARMING_TIMEOUT.as_millis() {
        assert_eq!(said(&mut session), []);
        assert!(session.waits_for_clusters());
        session.stop_waiting();
    }
    assert_eq!(sizes(&said(&mut session)), [(Cluster, 72)]);
    assert_eq!(session.answered(), Some(1));
}

#[test]
fn new_stream_that_begins_with_endpoints_is_sent_them_all() {
    let newest = config(&[(Cluster, "a", "1"), (Endpoint, "a", "1")]);
    let mut session = Session::new();
    session.offer(7, newest);
    let initial_versions = BTreeMap::from([("a".into(), Some(ContentHash::from_content(b"1")))]);
    heard(
        &mut session,
        DeltaRequest { initial_versions, subscribe: names(&["a"]), ..DeltaRequest::for_type(Endpoint) },
    );
    assert_eq!(accept_all(&mut session), [(Endpoint, list(&["+a=1"]))], "it keeps silent about clusters that warm");
}

fn at(ports: &[(&str, &str)]) -> Arc<ProxyConfig> {
    with_entries(ports.iter().map(|(name, port)| listener(name, "", port)).collect())
}

/// Names that are added, and with a minus those that are removed.
fn changes(session: &mut Session) -> Vec<Vec<String>> {
    let log = accept_all(session).into_iter();
    log.map(|(_, words)| words.iter().map(|w| w.split('=').next().unwrap().to_owned()).collect()).collect()
}

#[test]
fn listener_that_takes_over_an_address_comes_with_the_removal_of_the_other() {
    let mut session = settled(&at(&[("a", "1"), ("b", "2")]), &[]);
    session.offer(2, at(&[("b", "1")]));
    assert_eq!(changes(&mut session), [list(&["+b", "-a"])]);
}

#[test]
fn listeners_that_swap_their_addresses_are_removed_first() {
    let mut session = settled(&at(&[("a", "1"), ("b", "2"), ("c", "3")]), &[]);
    session.offer(2, at(&[("a", "2"), ("b", "1"), ("c", "3")]));
    assert_eq!(changes(&mut session), [list(&["-a", "-b"]), list(&["+a", "+b"])]);
    session.offer(3, at(&[("a", "4"), ("b", "2"), ("c", "3")]));
    assert_eq!(changes(&mut session), [list(&["+b", "-a"]), list(&["+a"])], "who makes room goes first");
    session.offer(4, at(&[("a", "5"), ("b", "2"), ("c", "3")]));
    assert_eq!(changes(&mut session), [list(&["+a"])], "nobody wants its former address");
}

#[test]
fn listener_that_was_refused_an_address_is_sent_again_when_that_is_free() {
    let mut session = settled(&at(&[("a", "1")]), &[]);
    session.offer(2, at(&[("a", "1"), ("b", "1")]));
    let sent = responses(&mut session);
    nack(&mut session, &sent[0], "b: duplicate address");
    session.offer(3, at(&[("a", "1"), ("b", "1"), ("c", "2")]));
    assert_eq!(changes(&mut session), [list(&["+c"])], "nothing has changed for it");
    session.offer(4, at(&[("b", "1"), ("c", "2")]));
    assert_eq!(changes(&mut session), [list(&["+b", "-a"])]);
    assert_eq!(session.rejections().count(), 0);
}

#[test]
fn listener_that_is_refused_whoever_has_its_address_is_sent_once() {
    let mut session = settled(&at(&[("a", "1")]), &[]);
    session.offer(2, at(&[("a", "2"), ("b", "1")]));
    let sent = responses(&mut session);
    assert_eq!(words(&sent[0]).last().map(String::as_str), Some("-a"));
    nack(&mut session, &sent[0], "b: bad");
    assert_eq!(changes(&mut session), [list(&["-a"]), list(&["+a"])], "the removal may not have been made");
    assert_eq!(session.rejections().map(|r| &*r.name).collect::<Vec<_>>(), ["b"]);
    assert_eq!(session.answered(), Some(2));
}

#[test]
fn listener_that_was_refused_is_sent_again_when_a_cluster_came() {
    let with = |clusters: &str| config(&[(Cluster, "a", clusters), (Listener, "l", "needs a")]);
    let mut session = settled(&config(&[]), &[]);
    session.offer(2, with("bad"));
    let clusters = responses(&mut session);
    nack(&mut session, &clusters[0], "bad");
    let listeners = responses(&mut session);
    nack(&mut session, &listeners[0], "unknown cluster a");
    let spans = spans(&session);
    session.offer(3, with("good"));
    let clusters = responses(&mut session);
    ack(&mut session, &clusters[0]);
    let listeners = responses(&mut session);
    assert_eq!(words(&listeners[0]), list(&["+l=needs a"]));
    nack(&mut session, &listeners[0], "still bad");
    assert_eq!(
        (said(&mut session), super::spans(&session)),
        (vec![], spans[1..].to_vec()),
        "no revision brought it anew"
    );
}

#[test]
fn what_came_beside_a_refused_resource_and_is_not_wanted_any_more_is_removed() {
    let mut session = settled(&config(&[]), &[]);
    session.offer(2, config(&[(Cluster, "bad", "1"), (Cluster, "good", "1")]));
    let sent = responses(&mut session);
    nack(&mut session, &sent[0], "bad: no");
    session.offer(3, config(&[]));
    assert_eq!(accept_all(&mut session), [(Cluster, list(&["-bad", "-good"]))], "Envoy may have taken both");
}

#[test]
fn the_passthrough_changes_before_it_gets_the_calls_of_removed_listeners() {
    let with = |version, mut others: Vec<_>| {
        others.push(listener(&crate::names::passthrough_outbound(4), version, "15001"));
        with_entries(others)
    };
    let mut session = settled(&with("1", vec![listener("a", "", "1"), listener("b", "", "2")]), &[]);
    // `c` needs the address of `b`, and no removal waits twice.
    let steps = [("2", vec![listener("c", "", "2")], "b"), ("3", vec![], "a"), ("3", vec![], "c")];
    for (revision, (version, others, removed)) in (2..).zip(steps) {
        session.offer(revision, with(version, others));
        let response = session.next_response().unwrap();
        assert_eq!(response.removals, names(&[removed]));
        ack(&mut session, &response);
    }
    assert_eq!(session.answered(), Some(4));
}

#[test]
fn a_renamed_listener_comes_before_other_new_ones() {
    let mut session = settled(&with_entries(vec![listener("y", "1", "1")]), &[]);
    session.offer(2, with_entries(vec![listener("a", "1", "2"), listener("z", "1", "1")]));
    assert_eq!(said(&mut session), [(Listener, list(&["+z=1 port=1", "+a=1 port=2", "-y"]))]);
}

#[test]
fn clusters_in_the_mesh_outlast_their_listeners_without_delaying_the_answer() {
    let name = "kri_msvc_a";
    let external = "kri_extsvc_b";
    let service = [(Cluster, name, "1"), (Endpoint, name, "1"), (Listener, "l", "1")];
    let mut session = settled(&config(&[&service[..], &[(Cluster, external, "1")]].concat()), &[name]);
    let sent = |session: &mut Session| accept_all(session).into_iter().map(|(ty, _)| ty).collect::<Vec<_>>();
    session.retain_clusters();
    session.offer(2, config(&[]));
    assert_eq!(accept_all(&mut session)[..2], [(Listener, list(&["-l"])), (Cluster, list(&["-kri_extsvc_b"]))]);
    assert_eq!(session.answered(), Some(2));
    session.tick_retained();

    session.offer(3, config(&service));
    assert_eq!(sent(&mut session), [Endpoint, Listener], "a service that returns uses its cluster again");
    session.offer(4, config(&[]));
    assert_eq!(sent(&mut session), [Listener, Endpoint]);
    for wanted in [vec![], vec![], vec![], vec![], vec![Cluster]] {
        assert!(session.has_retained());
        session.tick_retained();
        assert_eq!(sent(&mut session), wanted);
    }
    assert!(!session.has_retained());
}

#[test]
fn clusters_from_kuma_outlast_their_listeners() {
    for offers_first in [true, false] {
        let mut session = Session::new();
        if offers_first {
            session.offer(1, config(&[]));
        }
        let initial_versions = BTreeMap::from([("kri_msvc_a_80".into(), None)]);
        heard(&mut session, DeltaRequest { initial_versions, ..DeltaRequest::for_type(Cluster) });
        session.offer(2, config(&[]));
        assert_eq!(accept_all(&mut session), [(Cluster, vec![])]);
        (0..5).for_each(|_| session.tick_retained());
        assert_eq!(accept_all(&mut session), [(Cluster, list(&["-kri_msvc_a_80"]))]);
    }
}
