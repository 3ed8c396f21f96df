//! Membership: removed replicas, bootstrap with peers, a lost disk, and a rotated join
//! token.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use raft::{Join, OpenError, Peers, RaftSettings, RaftStore};
use store_conformance::fixture::{commit, config, number, number_in, put, stored};
use tempfile::TempDir;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::fixture::{Group, TIMEOUT, applied, electing, listening, surely, until};

pub(crate) async fn soon<T>(event: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, event).await.expect("it happens")
}

#[tokio::test(flavor = "multi_thread")]
async fn all_replicas_return_with_new_addresses_and_find_each_other() {
    let group = Group::with(3, electing).await;
    let written = surely(group.leader().await, put(config("c"), number(1))).await;
    let token = group.invitation().token;
    let addresses = free_addresses(3);
    let join = Join { addresses: addresses.iter().map(ToString::to_string).collect(), token };
    futures::future::join_all(group.replicas.iter().map(|(store, _)| store.shutdown())).await;
    let mut moved = Group { replicas: Vec::new(), settings: electing };
    for ((store, dir), listen) in group.replicas.into_iter().zip(addresses) {
        drop(store);
        let settings = RaftSettings { listen: Some(listen), join: Some(join.clone()), ..electing(dir.path()) };
        moved.replicas.push((RaftStore::open(settings).await.unwrap(), dir));
    }
    moved.until(|status| status.members.iter().all(|it| it.voter && join.addresses.contains(&it.address))).await;
    moved.until(|status| status.revision >= written.revision).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_replica_notices_and_cannot_come_back() {
    let mut group = Group::with_replicas(3).await;
    let gone = group.follower().await.status().id;
    group.leader().await.remove(gone).await.unwrap();
    let at = group.replicas.iter().position(|(store, _)| store.status().id == gone).unwrap();
    let (removed, dir) = group.replicas.swap_remove(at);
    let why = soon(removed.failed()).await;
    assert!(why.contains(&format!("replica {gone} was removed")), "{why}");
    // It did not disturb the others.
    commit(&group.replicas[0].0, put(config("c"), number(1))).await;
    removed.shutdown().await;
    drop(removed);
    let error = RaftStore::open(listening(dir.path())).await.unwrap_err();
    assert!(matches!(error, OpenError::Removed { id, .. } if id == gone), "{error}");
    // Its certificate is rejected even if it has forgotten that it was removed.
    std::fs::remove_file(dir.path().join("expelled")).unwrap();
    let unaware = RaftStore::open(listening(dir.path())).await.unwrap();
    let why = soon(unaware.failed()).await;
    assert!(why.contains("was removed"), "{why}");
    assert!(group.leader().await.status().members.iter().all(|m| m.id != gone));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_returning_replica_learns_about_removals() {
    let mut group = Group::with_replicas(4).await;
    let leader = group.leader().await.status().id;
    let follows = |(store, _): &(RaftStore, TempDir)| store.status().id != leader;
    let at = group.replicas.iter().position(follows).unwrap();
    let (away, dir) = group.replicas.remove(at);
    away.shutdown().await;
    drop(away);
    let gone = group.follower().await.status().id;
    group.leader().await.remove(gone).await.unwrap();
    let back = RaftStore::open(listening(dir.path())).await.unwrap();
    until(&back, |status| status.members.len() == 3).await;
    test_support::eventually("the removal is known", async || back.report().removed.contains(&gone)).await.unwrap();
}

/// Addresses that are not in use.
pub(crate) fn free_addresses(count: usize) -> Vec<SocketAddr> {
    (0..count).map(|_| ([127, 0, 0, 1], sandbox::free_port().unwrap()).into()).collect()
}

/// The settings of the peer at `own`.
pub(crate) fn peer(dir: &Path, addresses: &[SocketAddr], own: SocketAddr) -> RaftSettings {
    let peers = Peers {
        addresses: addresses.iter().map(ToString::to_string).collect(),
        own: own.to_string(),
        secret: "correct horse battery staple".to_owned(),
    };
    RaftSettings { listen: Some(own), peers: Some(peers), ..electing(dir) }
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_create_one_group_and_replace_a_peer_without_disk() {
    let addresses = free_addresses(3);
    let mut dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    // The first peer starts last, and no group is created without it.
    let start =
        |at: usize, dirs: &[TempDir]| tokio::spawn(RaftStore::open(peer(dirs[at].path(), &addresses, addresses[at])));
    let late = [start(2, &dirs), start(1, &dirs)];
    let founder = soon(start(0, &dirs)).await.unwrap().unwrap();
    let mut replicas = vec![founder];
    for opened in late {
        replicas.push(soon(opened).await.unwrap().unwrap());
    }
    let all_vote = |status: &raft::Status| status.members.iter().filter(|m| m.voter).count() == 3;
    for store in &replicas {
        until(store, all_vote).await;
    }
    surely(&replicas[1], put(config("c"), number(1))).await;
    // The first peer loses its disk while the others are running.
    let lost = replicas[0].status().id;
    replicas.remove(0).shutdown().await;
    dirs[0] = tempfile::tempdir().unwrap();
    replicas.insert(0, soon(start(0, &dirs)).await.unwrap().unwrap());
    for store in &replicas {
        until(store, |status| all_vote(status) && status.members.len() == 3).await;
        assert!(store.status().members.iter().all(|m| m.id != lost), "the lost one is gone");
        applied(store, store::Revision(1)).await;
        assert_eq!(number_in(&stored(store, &config("c")).spec), 1);
    }
    // All restart at the same time and keep their ids. They are ordered by their first start.
    let ids: Vec<_> = replicas.iter().map(|store| store.status().id).collect();
    for store in replicas.drain(..) {
        store.shutdown().await;
    }
    let opened: Vec<_> = [0, 2, 1].into_iter().map(|at| start(at, &dirs)).collect();
    for opened in opened {
        replicas.push(soon(opened).await.unwrap().unwrap());
    }
    assert_eq!(replicas.iter().map(|store| store.status().id).collect::<Vec<_>>(), ids);
    surely(&replicas[1], put(config("c"), number(2))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_replica_does_not_answer_for_the_old_one_at_its_address() {
    let mut group = Group::with_replicas(3).await;
    let lost = group.follower().await.status().id;
    let at = group.replicas.iter().position(|(store, _)| store.status().id == lost).unwrap();
    let (store, _dir) = group.replicas.swap_remove(at);
    let address: SocketAddr = store.address().parse().unwrap();
    store.shutdown().await;
    drop(store);
    let dir = tempfile::tempdir().unwrap();
    let settings = RaftSettings { listen: Some(address), join: Some(group.invitation()), ..listening(dir.path()) };
    let newcomer = RaftStore::open(settings).await.unwrap();
    let leader = group.leader().await;
    let revision = commit(leader, put(config("c"), number(1))).await.revision;
    applied(&newcomer, revision).await;
    let reached = leader.member_reports().await;
    let member = |id| &reached.iter().find(|member| member.id == id).unwrap().report;
    assert!(member(newcomer.status().id).is_ok());
    let why = member(lost).as_ref().unwrap_err().to_string();
    assert!(why.contains(&format!("replica {lost} is not at this address")), "{why}");
    let replicated = leader.status().members.iter().find(|m| m.id == lost).unwrap().replicated;
    assert!(replicated.is_none_or(|index| index < leader.status().last_log_index));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_rotation_only_the_new_join_token_is_valid() {
    let mut group = Group::with_replicas(2).await;
    let former = group.invitation();
    group.replicas[1].0.rotate_join_token().await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let error = RaftStore::open(RaftSettings { join: Some(former), ..listening(dir.path()) }).await.unwrap_err();
    assert!(error.to_string().contains("join token is not valid"), "{error}");
    assert_eq!(group.replicas[0].0.join_token(), group.replicas[1].0.join_token());
    group.join().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_are_exchanged_and_missing_ones_are_marked() {
    let group = Group::with_replicas(3).await;
    group.replicas[2].0.set_note(serde_json::json!({"proxies": 7}));
    let follower = &group.replicas[1].0;
    let reports = follower.member_reports().await;
    assert_eq!(reports.len(), 3);
    assert!(
        reports.iter().all(|member| member.report.as_ref().is_ok_and(|report| report.id == member.id)),
        "{reports:?}"
    );
    let third = group.replicas[2].0.status().id;
    let of_third = reports.iter().find(|member| member.id == third).unwrap().report.clone().unwrap();
    assert_eq!(of_third.note["proxies"], 7);
    group.replicas[2].0.shutdown().await;
    let reports = follower.member_reports().await;
    assert!(reports.iter().all(|member| member.report.is_err() == (member.id == third)), "{reports:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_begins_no_tls_handshake_is_disconnected() {
    let dir = tempfile::tempdir().unwrap();
    let mut settings = RaftSettings { tls_timeout: Duration::from_millis(50), ..listening(dir.path()) };
    settings.limits.authentication_timeout = None;
    let store = RaftStore::open(settings).await.unwrap();
    // The second one shows that the server goes on.
    for _ in 0..2 {
        let mut silent = TcpStream::connect(store.address()).await.unwrap();
        assert_eq!(soon(silent.read(&mut [0])).await.unwrap(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn renewed_certificates_replace_expired_ones() {
    let renewal = Duration::from_secs(1);
    let group =
        Group::with(3, |dir| RaftSettings { certificate_renewal: Duration::from_secs(1), ..electing(dir) }).await;
    let start = Instant::now();
    // For longer than the first certificates are valid.
    while start.elapsed() < renewal * 5 {
        surely(&group.replicas[2].0, put(config("c"), number(1))).await;
    }
    assert!(group.replicas[0].0.member_reports().await.iter().any(|member| member.report.is_ok()));
}

/// Messages between control planes are not read by this crate.
#[tokio::test(flavor = "multi_thread")]
async fn messages_reach_all_other_replicas_and_missing_answers_are_marked() {
    let group = Group::with_replicas(3).await;
    let [(first, _), (second, _), (third, _)] = &group.replicas[..] else { panic!("three") };
    let id = second.status().id;
    second.respond(std::sync::Arc::new(move |question| Box::pin(async move { serde_json::json!([id, question]) })));
    let question = serde_json::json!({"what": 1});
    let said = futures::future::join_all(first.ask_others(&question, TIMEOUT)).await;
    let of =
        |id: u64| said.iter().find(|said| said.id == id).unwrap().answer.as_ref().cloned().map_err(ToString::to_string);
    assert_eq!((said.len(), of(id)), (2, Ok(serde_json::json!([id, question]))));
    assert_eq!(of(third.status().id), Err("this replica serves no proxies".to_owned()));
    third.shutdown().await;
    let said = futures::future::join_all(first.ask_others(&question, TIMEOUT)).await;
    assert_eq!(said.iter().filter(|said| said.answer.is_ok()).map(|said| said.id).collect::<Vec<_>>(), [id]);
}

#[tokio::test(flavor = "multi_thread")]
async fn questions_that_wait_leave_streams_for_raft() {
    let group = Group::with_replicas(2).await;
    let leader = group.leader().await;
    let follower = group.follower().await;
    follower.respond(std::sync::Arc::new(|_| Box::pin(std::future::pending())));
    let questions = (0..1100).flat_map(|_| leader.ask_others(&serde_json::Value::Null, TIMEOUT));
    let mut open: tokio::task::JoinSet<_> = questions.collect();
    assert!(open.join_next().await.unwrap().unwrap().answer.unwrap_err().to_string().contains("too many questions"));
    crate::fixture::surely(leader, store::Txn::new().delete(store_conformance::fixture::config("any"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_are_not_answered_on_the_threads_of_raft() {
    let group = Group::with_replicas(2).await;
    let of_api = tokio::runtime::Builder::new_multi_thread().worker_threads(1).thread_name("api").build().unwrap();
    let follower = group.follower().await.clone();
    let thread = |_| futures::FutureExt::boxed(std::future::ready(serde_json::json!(std::thread::current().name())));
    of_api.spawn(async move { follower.respond(std::sync::Arc::new(thread)) }).await.unwrap();
    let said = futures::future::join_all(group.leader().await.ask_others(&serde_json::Value::Null, TIMEOUT)).await;
    of_api.shutdown_background();
    assert_eq!(said[0].answer.as_ref().unwrap(), "api");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_non_voting_replica_is_promoted_only_on_request() {
    let mut group = Group::with_replicas(1).await;
    let dir = TempDir::new().unwrap();
    let founding = RaftSettings { non_voting: true, ..listening(dir.path()) };
    assert!(matches!(RaftStore::open(founding.clone()).await, Err(OpenError::Settings(_))));
    let reader = RaftStore::open(RaftSettings { join: Some(group.invitation()), ..founding }).await.unwrap();
    let id = reader.status().id;
    let later = group.join().await;
    until(&reader, |status| status.members.iter().any(|member| member.id == later && member.voter)).await;
    let written = surely(&reader, put(config("c"), number(1))).await;
    applied(&reader, written.revision).await;
    assert!(reader.status().members.iter().all(|member| member.is_non_voting() == (member.id == id)));
    reader.promote(id).await.unwrap();
    until(&reader, |status| status.members.iter().all(|member| member.voter)).await;
}
