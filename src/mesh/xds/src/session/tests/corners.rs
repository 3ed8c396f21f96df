//! Corners of the protocol that broke others. `docs/develop/xds.md` lists them all.

use super::*;

#[test]
fn removed_secret_is_told() {
    let mut session = settled(&config(&[(Secret, "s", "1")]), &[]);
    ask(&mut session, Secret, &["s"]);
    accept_all(&mut session);
    session.offer(2, config(&[]));
    assert_eq!(accept_all(&mut session), [(Secret, list(&["-s"]))], "or what waits for it warms for ever");
    session.offer(3, config(&[(Secret, "s", "2")]));
    assert_eq!(accept_all(&mut session), [(Secret, list(&["+s=2"]))]);
}

#[test]
fn route_of_a_listener_that_is_gone_disturbs_nobody() {
    let mut session = settled(&config(&[(Cluster, "a", "1")]), &[]);
    let initial_versions = BTreeMap::from([("gone".into(), Some(ContentHash(7)))]);
    let request =
        DeltaRequest { initial_versions, subscribe: names(&["gone"]), ..DeltaRequest::for_type(ResourceType::Route) };
    heard(&mut session, request);
    session.offer(2, config(&[(Cluster, "a", "2")]));
    let log = accept_all(&mut session);
    assert_eq!(log[0], (Cluster, list(&["+a=2"])));
    assert_eq!(session.answered(), Some(2));
}

#[test]
fn renewed_certificate_between_clusters_and_endpoints_leaves_no_cluster_without_endpoints() {
    let with = |secret: &str| config(&[(Cluster, "a", "1"), (Endpoint, "a", "1"), (Secret, "s", secret)]);
    let mut session = Session::new();
    session.offer(1, with("1"));
    ask(&mut session, Cluster, &[]);
    ask(&mut session, Secret, &["s"]);
    let sent = responses(&mut session);
    session.offer(1, with("2"));
    ask(&mut session, Endpoint, &["a"]);
    for response in &sent {
        ack(&mut session, response);
    }
    let log = accept_all(&mut session);
    assert!(log.contains(&(Endpoint, list(&["+a=1"]))), "{log:?}");
    assert!(log.contains(&(Secret, list(&["+s=2"]))), "{log:?}");
}

#[test]
fn refused_cluster_leaves_the_endpoints_of_the_others_alone() {
    let mut session = settled(&config(&[(Cluster, "a", "1"), (Endpoint, "a", "1")]), &["a"]);
    session.offer(2, config(&[(Cluster, "a", "1"), (Cluster, "b", "unknown"), (Endpoint, "a", "1")]));
    let sent = responses(&mut session);
    nack(&mut session, &sent[0], "unknown extension");
    session.offer(3, config(&[(Cluster, "a", "1"), (Cluster, "b", "unknown"), (Endpoint, "a", "2")]));
    assert_eq!(accept_all(&mut session), [(Endpoint, list(&["+a=2"]))]);
    assert_eq!(session.answered(), Some(3));
}

#[test]
fn reconnect_with_old_versions_is_sent_the_newest() {
    let mut session = Session::new();
    session.offer(9, config(&[(Cluster, "a", "9")]));
    let initial_versions = BTreeMap::from([("a".into(), Some(ContentHash::from_content(b"1")))]);
    heard(&mut session, DeltaRequest { initial_versions, ..DeltaRequest::for_type(Cluster) });
    assert_eq!(
        accept_all(&mut session),
        [(Cluster, list(&["+a=9"]))],
        "a version is of its content, and never of another"
    );
}

#[test]
fn reader_that_answers_nothing_is_sent_one_response_of_a_type() {
    let with = |n: u64| {
        let text = n.to_string();
        config(&[(Cluster, "a", &text), (Endpoint, "a", &text), (Listener, "l", &text), (Secret, "s", &text)])
    };
    let mut session = settled(&with(1), &["a"]);
    ask(&mut session, Secret, &["s"]);
    accept_all(&mut session);
    let mut sent = Vec::new();
    for revision in 2..1000 {
        session.offer(revision, with(revision));
        sent.extend(responses(&mut session).iter().map(|response| response.ty));
    }
    assert_eq!(sent, [Cluster, Endpoint, Secret], "listeners wait for the answer to clusters");
    for revision in 1000..2000 {
        session.stop_waiting();
        session.offer(revision, with(revision));
        sent.extend(responses(&mut session).iter().map(|response| response.ty));
    }
    assert_eq!(sent[3..], [Cluster, Listener, Cluster, Cluster], "it may be reading");
}

#[test]
fn revision_that_brings_a_refused_version_back_is_to_blame_too() {
    let mut session = settled(&config(&[(Listener, "l", "1")]), &[]);
    session.offer(4, config(&[(Listener, "l", "bad")]));
    let sent = responses(&mut session);
    session.offer(5, config(&[(Listener, "l", "1")]));
    session.offer(6, config(&[(Listener, "l", "bad")]));
    nack(&mut session, &sent[0], "no");
    assert_eq!(spans(&session), [(1, 4), (5, 6)]);
}

#[test]
fn refused_version_that_is_wanted_again_while_another_is_accepted_stays_refused() {
    let mut session = settled(&config(&[(Listener, "l", "1")]), &[]);
    session.offer(4, config(&[(Listener, "l", "bad")]));
    let sent = responses(&mut session);
    nack(&mut session, &sent[0], "no");
    session.offer(5, config(&[(Listener, "l", "2")]));
    let sent = responses(&mut session);
    session.offer(6, config(&[(Listener, "l", "bad")]));
    ack(&mut session, &sent[0]);
    assert_eq!((said(&mut session), session.answered()), (vec![], Some(6)));
    assert_eq!(spans(&session), [(1, 4), (5, 6)]);
    session.offer(7, config(&[(Listener, "l", "2")]));
    assert_eq!((said(&mut session), session.rejections().count()), (vec![], 0));
}

#[test]
fn each_of_many_listeners_has_its_own_reason_even_if_the_message_is_cut() {
    let mut session = settled(&config(&[]), &[]);
    let names: Vec<_> = (100..150).map(|port| port.to_string()).collect();
    session.offer(2, with_entries(names.iter().map(|port| listener(&format!("l{port}"), "1", port)).collect()));
    let line = |port: &String| format!("l{port}: cannot bind '127.1.0.1:{port}': Permission denied\n");
    let sent = responses(&mut session);
    nack(&mut session, &sent[0], &(names[..49].iter().map(line).collect::<String>() + "l149: can...(truncated)"));
    refuse_each(&mut session, |name| Some(line(&name[1..].to_owned())));
    assert_eq!(session.rejections().filter(|rejection| rejection.is_about_address()).count(), 50);
}

#[test]
fn a_name_within_the_name_of_a_refused_listener_is_not_refused() {
    let mut session = settled(&config(&[]), &[]);
    let evil = "evil_a\ninbound: b";
    session.offer(2, with_entries(vec![listener(evil, "1", "80"), listener("inbound", "1", "8080")]));
    refuse_each(&mut session, |name| (name == evil).then(|| format!("{evil}: cannot bind '127.1.0.1:80'")));
    assert_eq!(session.rejections().map(|rejection| &*rejection.name).collect::<Vec<_>>(), [evil]);
}

#[test]
fn a_resource_that_the_error_of_another_one_quotes_is_not_refused() {
    for message in ["outbound: the value 'a inbound b' is too long", "the value 'a inbound b' is too long"] {
        let mut session = settled(&config(&[]), &[]);
        session.offer(2, with_entries(vec![listener("inbound", "1", "8080"), listener("outbound", "1", "80")]));
        refuse_each(&mut session, |name| (name == "outbound").then(|| message.to_owned()));
        assert_eq!(session.rejections().map(|rejection| &*rejection.name).collect::<Vec<_>>(), ["outbound"]);
        assert_eq!(session.answered(), Some(2));
    }
}

#[test]
fn resources_that_are_refused_again_and_again_keep_no_other_back() {
    let with = |round: u64, inbound: &str| {
        let of_others = (0..50).map(|port| listener(&format!("evil{port}"), &round.to_string(), &port.to_string()));
        with_entries(of_others.chain([listener("inbound", inbound, "8080")]).collect())
    };
    // The proxy applies nothing of a response that it refuses, and names no resource.
    let mut session = settled(&with(0, "allow"), &[]);
    let mut first_sent = None;
    let mut accepted = None;
    for round in 2..30 {
        session.offer(round, with(round, if round < 20 { "allow" } else { "deny" }));
        let response = session.next_response().unwrap();
        let names: Vec<_> = response.upserts.iter().map(|entry| &*entry.resource.name).collect();
        first_sent = first_sent.or(names.contains(&"inbound").then_some(round));
        if names == ["inbound"] {
            accepted = Some(round);
            ack(&mut session, &response);
        } else {
            nack(&mut session, &response, "invalid");
        }
    }
    assert_eq!((first_sent, accepted), (Some(20), Some(21)));
}

#[test]
fn an_invalid_inbound_is_found_before_the_invalid_listeners_of_services() {
    let with = |services: usize, inbound: &str| {
        let of_others = (0..services).map(|port| listener(&format!("kri_{port}"), "1", &port.to_string()));
        with_entries(of_others.chain([listener("self_inbound_dp_main", inbound, "8080")]).collect())
    };
    let mut session = settled(&with(0, "allow"), &[]);
    let refuse_next = |session: &mut Session| {
        let response = session.next_response().unwrap();
        nack(session, &response, "invalid");
    };
    session.offer(2, with(500, "allow"));
    (0..100).for_each(|_| refuse_next(&mut session));
    session.offer(3, with(510, "deny"));
    (0..3).for_each(|_| refuse_next(&mut session));
    assert!(session.rejections().any(|rejection| &*rejection.name == "self_inbound_dp_main"));
}

#[test]
fn clusters_do_not_pile_up_behind_a_refused_listener() {
    let mut session = settled(&config(&[(Listener, "l", "good")]), &[]);
    let mut kept = 0;
    for round in 2..12 {
        let clusters = (0..100).map(|n| entry(Cluster, &format!("c{round}-{n}"), "1"));
        session.offer(round, with_entries(clusters.chain([entry(Listener, "l", "bad")]).collect()));
        let sent = refuse_each(&mut session, |name| (name == "l").then(|| "no".to_owned())).concat();
        kept = kept + 100 - sent.iter().filter(|word| word.starts_with("-c")).count();
        assert!((100..=100 + WITHHELD_REMOVALS_MAX).contains(&kept), "{kept}");
    }
}

#[test]
fn many_invalid_resources_are_not_sent_again_for_each_of_them() {
    let mut session = settled(&config(&[]), &[]);
    session
        .offer(2, with_entries((100..356).map(|port| listener(&format!("l{port}"), "1", &port.to_string())).collect()));
    let mut lens = Vec::new();
    while let Some(response) = session.next_response() {
        lens.push(response.upserts.len());
        nack(&mut session, &response, &format!("{}: a long text...(truncated)", response.upserts[0].resource.name));
    }
    assert_eq!((lens[1], session.rejections().count()), (1, 256), "the search for the first cause begins at once");
    assert!(lens.iter().sum::<usize>() < 256 * 9, "{lens:?}");
}

#[test]
fn resources_that_were_refused_alone_are_tried_again_together() {
    let listeners = || vec![listener("a", "1", "80"), listener("b", "1", "81")];
    let mut session = settled(&config(&[]), &[]);
    let error_of = |name: &str| (name != "cluster").then(|| format!("{name}: cannot bind\n"));
    session.offer(2, with_entries(listeners()));
    assert_eq!(refuse_each(&mut session, error_of).len(), 3);
    session.offer(3, with_entries([listeners(), vec![entry(Cluster, "cluster", "1")]].concat()));
    assert_eq!(refuse_each(&mut session, error_of).len(), 2);
    assert_eq!((session.rejections().count(), session.answered()), (2, Some(3)));
}

#[test]
fn no_message_keeps_a_former_version_from_being_sent_again() {
    let with = |text| config(&[(Cluster, "a", text), (Cluster, "b", text)]);
    let mut session = settled(&with("denied"), &[]);
    session.offer(2, with("allowed"));
    let sent = responses(&mut session);
    nack(&mut session, &sent[0], "a: the value 'b' is wrong");
    session.offer(3, with("denied"));
    assert_eq!(accept_all(&mut session), [(Cluster, list(&["+a=denied", "+b=denied"]))]);
}
