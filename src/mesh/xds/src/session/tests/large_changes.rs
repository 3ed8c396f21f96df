//! What overtakes a change of all clusters and listeners.

use super::*;

const SERVICES: usize = 300;
const INBOUND: &str = "self_inbound_dp_80";

fn services() -> Vec<String> {
    (0..SERVICES).map(|number| format!("kri{number:03}")).collect()
}

/// Clusters and outbound listeners with these texts, endpoints and an inbound. `changed` replaces or adds resources.
fn mesh(clusters: &str, listeners: &str, changed: &[VersionedResource]) -> Arc<ProxyConfig> {
    let of_service = |name: String| {
        [entry(Cluster, &name, clusters), entry(Endpoint, &name, "1"), listener(&name, listeners, &name)]
    };
    let all = services().into_iter().flat_map(of_service).chain([inbound("allow")]);
    with_entries(all.chain(changed.iter().cloned()).collect())
}

fn inbound(permission: &str) -> VersionedResource {
    listener(INBOUND, permission, "80")
}

fn running() -> Session {
    settled(&mesh("1", "1", &[]), &services().iter().map(String::as_str).collect::<Vec<_>>())
}

fn denial() -> (ResourceType, Vec<String>) {
    (Listener, vec![format!("+{INBOUND}=deny port=80")])
}

#[test]
fn each_resource_of_a_large_change_is_sent_once() {
    let mut session = running();
    session.offer(2, mesh("2", "2", &[]));
    let mut sizes = Vec::new();
    for _ in 0..6 {
        assert_eq!(session.answered(), Some(1));
        for response in responses(&mut session) {
            sizes.push((response.ty, response.upserts.len()));
            ack(&mut session, &response);
        }
    }
    let batches = [128, 128, 44];
    let clusters = batches.into_iter().flat_map(|len| [(Cluster, len), (Endpoint, len)]);
    assert_eq!(sizes, clusters.chain(batches.map(|len| (Listener, len))).collect::<Vec<_>>());
    assert_eq!(session.answered(), Some(2));
}

#[test]
fn endpoints_and_permissions_do_not_wait_for_batches_of_clusters() {
    let mut session = running();
    session.offer(2, mesh("2", "2", &[]));
    let batch = responses(&mut session);
    ack(&mut session, &batch[1]);
    session.offer(3, mesh("2", "2", &[entry(Endpoint, "kri299", "moved"), inbound("deny")]));
    assert_eq!(accept_all(&mut session), [(Endpoint, list(&["+kri299=moved"])), denial()]);
    assert_eq!(session.answered(), Some(1));
}

#[test]
fn endpoints_and_permissions_overtake_large_responses() {
    for clusters in ["1", "2"] {
        let mut session = running();
        session.offer(2, mesh(clusters, "2", &[entry(Endpoint, "kri299", "moved"), inbound("deny")]));
        for expected in [(Endpoint, list(&["+kri299=moved"])), denial()] {
            let response = session.next_small_response().unwrap();
            assert_eq!((response.ty, words(&response)), expected);
            ack(&mut session, &response);
        }
        assert_eq!((session.next_small_response(), session.has_large_response()), (None, true));
        accept_all(&mut session);
        assert_eq!((session.answered(), session.has_large_response()), (Some(2), false));
    }
}

#[test]
fn a_permission_leads_the_next_batch_of_listeners_and_no_listener_starves() {
    let mut session = running();
    session.offer(2, mesh("1", "2", &[]));
    let batch = responses(&mut session);
    session.offer(3, mesh("1", "3", &[inbound("deny")]));
    ack(&mut session, &batch[0]);
    assert_eq!(said(&mut session)[0].1[..2], [&denial().1[0], "+kri128=3 port=kri128"]);
}

#[test]
fn a_permission_waits_for_a_cluster_that_the_proxy_lacks() {
    let mut session = running();
    session.offer(2, mesh("2", "2", &[entry(Cluster, "collector", "1"), inbound("deny")]));
    assert_eq!(session.next_small_response(), None);
    let batch = responses(&mut session);
    assert!(batch.iter().all(|response| response.ty != Listener));
    ack(&mut session, &batch[0]);
    assert_eq!(said(&mut session).pop(), Some(denial()));
}

#[test]
fn a_secret_is_not_removed_before_the_clusters_that_use_it_are_replaced() {
    let mut session = settled(&mesh("1", "1", &[entry(Secret, "old", "1")]), &[]);
    ask(&mut session, Secret, &["old"]);
    accept_all(&mut session);
    session.offer(2, mesh("2", "1", &[]));
    assert_eq!(session.next_small_response(), None);
    assert_eq!(accept_all(&mut session).pop(), Some((Secret, list(&["-old"]))));
}

#[test]
fn endpoints_are_sent_again_if_the_stream_ended_after_their_cluster() {
    let with = |cluster| config(&[(Cluster, "a", cluster), (Endpoint, "a", "1")]);
    let mut former = settled(&with("1"), &[]);
    ask(&mut former, Endpoint, &["a"]);
    let endpoints = responses(&mut former)[0].upserts[0].version;
    for (cluster, is_sent_again) in [("1", false), ("2", true)] {
        let mut session = Session::new();
        for (ty, version) in [(Cluster, ContentHash::from_content(cluster.as_bytes())), (Endpoint, endpoints)] {
            let initial_versions = BTreeMap::from([("a".into(), Some(version))]);
            heard(
                &mut session,
                DeltaRequest { initial_versions, subscribe: names(&["a"]), ..DeltaRequest::for_type(ty) },
            );
        }
        session.offer(2, with(cluster));
        assert_eq!(said(&mut session).contains(&(Endpoint, list(&["+a=1"]))), is_sent_again);
    }
}

#[test]
fn rejected_endpoints_are_sent_again_after_their_cluster() {
    let with = |cluster, endpoints| config(&[(Cluster, "a", cluster), (Endpoint, "a", endpoints)]);
    for first in [with("1", "good"), config(&[(Cluster, "a", "1")])] {
        let mut session = settled(&first, &["a"]);
        session.offer(2, with("1", "bad"));
        refuse_each(&mut session, |_| Some("no".to_owned()));
        session.offer(3, with("2", "bad"));
        assert_eq!(accept_all(&mut session), [(Cluster, list(&["+a=2"])), (Endpoint, list(&["+a=bad"]))]);
        assert_eq!(session.rejections().count(), 0);
    }
}

fn small_types(session: &mut Session) -> Vec<ResourceType> {
    std::iter::from_fn(|| session.next_small_response()).map(|response| response.ty).collect()
}

#[test]
fn a_listener_that_waits_no_longer_does_not_overtake_new_clusters() {
    let mut session = settled(&mesh("1", "1", &[]), &[]);
    session.offer(2, mesh("2", "1", &[entry(Cluster, "new", "1"), listener("new", "1", "new")]));
    assert_eq!(small_types(&mut session), []);
    session.stop_waiting();
    let cluster = session.next_small_response().unwrap();
    assert_eq!((cluster.ty, small_types(&mut session)), (Cluster, vec![]));
    ack(&mut session, &cluster);
    assert_eq!(small_types(&mut session), [Listener]);
}

#[test]
fn listeners_wait_again_for_a_cluster_that_came_after_their_wait() {
    let mut session = running();
    let slow = entry(Cluster, "slow", "1");
    session.offer(2, mesh("1", "2", std::slice::from_ref(&slow)));
    assert_eq!(small_types(&mut session), [Cluster]);
    session.stop_waiting();
    session.offer(3, mesh("1", "3", &[slow, entry(Cluster, "new", "1")]));
    assert_eq!(said(&mut session), [(Cluster, list(&["+new=1"]))]);
    assert!(session.waits_for_clusters());
}

#[test]
fn endpoints_wait_for_their_cluster_if_the_old_one_selects_by_labels() {
    use envoy_types::pb::envoy::config::cluster::v3::Cluster as Message;
    let message = Message { lb_subset_config: Some(Default::default()), ..Message::default() };
    let mut subsets = entry(Cluster, "kri299", "subsets");
    Arc::make_mut(&mut subsets.resource).body = prost::Message::encode_to_vec(&message).into();
    for is_undone in [false, true] {
        let mut session = settled(&mesh("1", "1", std::slice::from_ref(&subsets)), &["kri299"]);
        session.offer(2, mesh("2", "1", &[entry(Endpoint, "kri299", "without labels")]));
        assert_eq!(small_types(&mut session), []);
        if is_undone {
            session.offer(3, mesh("2", "1", &[subsets.clone(), entry(Endpoint, "kri299", "moved")]));
            assert_eq!(small_types(&mut session), [Endpoint]);
            continue;
        }
        for expected in [&[Cluster][..], &[Cluster], &[Cluster, Endpoint]] {
            let sent = responses(&mut session);
            assert_eq!(sent.iter().map(|response| response.ty).collect::<Vec<_>>(), expected);
            ack(&mut session, &sent[0]);
        }
    }
}

#[test]
fn the_endpoints_of_a_replaced_backend_stay_while_its_listener_waits() {
    let with = |backend, port| {
        with_entries(vec![entry(Cluster, backend, "1"), entry(Endpoint, backend, "1"), listener("web", backend, port)])
    };
    let mut session = settled(&with("former", "80"), &["former"]);
    session.offer(2, with("next", "80"));
    assert_eq!(said(&mut session), [(Cluster, list(&["+next=1"]))]);
    session.offer(3, with("next", "81"));
    assert_eq!(said(&mut session), []);
}

#[test]
fn a_removed_cluster_whose_update_is_on_its_way_warms_with_its_endpoints() {
    let mut session = settled(&config(&[(Cluster, "a", "1"), (Endpoint, "a", "1")]), &["a"]);
    session.offer(2, config(&[(Cluster, "a", "2"), (Endpoint, "a", "1")]));
    assert_eq!(said(&mut session), [(Cluster, list(&["+a=2"])), (Endpoint, list(&["+a=1"]))]);
    session.offer(3, config(&[]));
    ask(&mut session, Endpoint, &["a"]);
    assert!(said(&mut session).iter().all(|(ty, words)| *ty != Endpoint || *words == list(&["+a=1"])));
}
