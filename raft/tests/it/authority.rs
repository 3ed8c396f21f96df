//! CA rotation: during writes, after an interruption at any step, and with a stolen old key.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aes_gcm_siv::aead::{Aead, KeyInit, Payload};
use aes_gcm_siv::{Aes256GcmSiv, Nonce};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use raft::{ChangeError, Join, OpenError, RaftSettings, RaftStore, ReplicaId, Status};
use store::{CommitError, Store};
use store_conformance::fixture::{config, number, put};
use tempfile::TempDir;
use test_support::{eventually, poll};

use crate::fixture::{Group, TIMEOUT, applied, electing, listening, surely, until};
use crate::members::{free_addresses, peer, soon};
use crate::stolen_ca_key::Thief;

/// Retries a rotation until its outcome is known, because the leader may change, or be busy with another one for over a second.
async fn rotate(store: &RaftStore) -> Result<(), ChangeError> {
    let is_final = |result: &Result<(), ChangeError>| match result {
        Ok(()) => true,
        Err(ChangeError::Refused(why)) => !why.contains("another change of the group"),
        Err(ChangeError::NoLeader { .. } | ChangeError::Unknown(_)) => false,
    };
    poll("the outcome of a rotation", TIMEOUT, async || Ok(store.rotate_ca().await), is_final)
        .await
        .expect("it is known")
}

async fn rotated(store: &RaftStore) {
    rotate(store).await.expect("the authority is replaced");
}

fn pki(dir: &TempDir) -> String {
    read_pki(dir.path())
}

/// The text of the CA file. These tests also write it unsealed, as release 0.3 did.
fn read_pki(dir: &Path) -> String {
    let bytes = std::fs::read(dir.join("cluster.pki")).unwrap();
    if bytes[0].is_ascii_graphic() {
        return String::from_utf8(bytes).unwrap();
    }
    // After the head of the record: the ID of the key, the nonce, and the length of the text.
    let id = format!("{} ", u32::from_le_bytes(bytes[9..13].try_into().unwrap()));
    let keys = std::fs::read_to_string(dir.join("cluster.keys")).unwrap();
    let key = STANDARD.decode(keys.lines().find_map(|line| line.strip_prefix(&id)).unwrap()).unwrap();
    let payload = Payload { msg: &bytes[33..], aad: b"cluster.pki" };
    let text = Aes256GcmSiv::new_from_slice(&key).unwrap().decrypt(Nonce::from_slice(&bytes[13..25]), payload);
    String::from_utf8(text.unwrap()).unwrap()
}

/// Whether a file at the top of the directory has a private key or the join secret.
fn reveals_credentials(dir: &Path, token: &str) -> bool {
    let secret = token.rsplit('.').next().unwrap();
    let mut files = dir.read_dir().unwrap().filter_map(|entry| std::fs::read(entry.unwrap().path()).ok());
    files.any(|bytes| ["PRIVATE KEY", secret].iter().any(|text| String::from_utf8_lossy(&bytes).contains(text)))
}

/// The CA file, which must be equal on all replicas.
fn agreed(group: &Group) -> String {
    let held: Vec<_> = group.replicas.iter().map(|(_, dir)| pki(dir)).collect();
    assert!(held.iter().all(|text| *text == held[0]), "{held:#?}");
    let token = group.replicas[0].0.join_token().unwrap();
    for (store, _) in &group.replicas {
        assert_eq!(store.join_token().unwrap(), token);
    }
    held[0].clone()
}

/// Stops the replica at an index, changes its directory, and starts it again.
async fn restart(group: &mut Group, at: usize, change: impl FnOnce(&Path)) {
    let (store, dir) = group.replicas.remove(at);
    let address: SocketAddr = store.address().parse().unwrap();
    store.shutdown().await;
    drop(store);
    change(dir.path());
    let settings = RaftSettings { listen: Some(address), ..electing(dir.path()) };
    group.replicas.insert(at, (RaftStore::open(settings).await.unwrap(), dir));
}

/// Every replica accepts a write, and all apply it.
async fn works(group: &Group) {
    for (store, _) in &group.replicas {
        let revision = surely(store, put(config("c"), number(1))).await.revision;
        for (other, _) in &group.replicas {
            applied(other, revision).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ca_and_the_join_token_are_sealed_also_in_a_directory_of_an_earlier_release() {
    let mut group = Group::with(3, electing).await;
    let text = agreed(&group);
    let token = group.invitation().token;
    assert!(group.replicas.iter().all(|(_, dir)| !reveals_credentials(dir.path(), &token)));

    restart(&mut group, 2, |dir| {
        std::fs::write(dir.join("cluster.pki"), &text).unwrap();
        std::fs::write(dir.join("join-token"), &token).unwrap();
    })
    .await;
    let dir = group.replicas[2].1.path();
    eventually("it is sealed", async || !reveals_credentials(dir, &token)).await.unwrap();
    works(&group).await;

    group.leader().await.rotate_key().await.unwrap();
    let has_second_key = async || std::fs::read(dir.join("cluster.pki")).unwrap()[9] == 2;
    eventually("the new key seals it", has_second_key).await.unwrap();
    restart(&mut group, 2, |_| {}).await;
    works(&group).await;
    assert_eq!(agreed(&group), text);
}

/// The API has other threads than Raft. Here they end after the rotation, and with them all that was started there.
#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_leaves_no_server_on_the_threads_of_its_caller() {
    let group = Group::with_replicas(2).await;
    let leader = group.leader().await.clone();
    let rotate = move || tokio::runtime::Runtime::new().unwrap().block_on(rotated(&leader));
    tokio::task::spawn_blocking(rotate).await.unwrap();
    works(&group).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ca_is_rotated_during_writes() {
    let mut group = Group::with(3, electing).await;
    let before = agreed(&group);
    let stop = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = group
        .replicas
        .iter()
        .enumerate()
        .map(|(n, (store, _))| {
            let store = store.clone();
            let stop = Arc::clone(&stop);
            tokio::spawn(async move {
                let mut written = 0;
                let mut in_doubt = 0;
                while !stop.load(Ordering::Acquire) {
                    match store.commit(put(config(&format!("c{n}")), number(written))).await {
                        Ok(_) => written += 1,
                        Err(CommitError::Unknown | CommitError::NoLeader { .. }) => in_doubt += 1,
                        Err(error) => panic!("{error}"),
                    }
                }
                (written, in_doubt)
            })
        })
        .collect();
    for _ in 0..10 {
        rotated(&group.replicas[1].0).await;
    }
    stop.store(true, Ordering::Release);
    for writer in writers {
        let (written, in_doubt) = writer.await.unwrap();
        println!("{written} writes acknowledged, {in_doubt} to be tried again");
        assert!(written > 0);
    }
    let after = agreed(&group);
    assert_ne!(after, before);
    assert!(group.replicas.iter().all(|(_, dir)| !reveals_credentials(dir.path(), &group.invitation().token)));
    assert_eq!(after.matches("-----BEGIN").count(), 2, "the former one is gone: {after}");
    works(&group).await;
    for at in 0..3 {
        restart(&mut group, at, |_| {}).await;
        works(&group).await;
    }
    assert_eq!(agreed(&group), after);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stolen_old_ca_key_is_useless() {
    let group = Group::with_replicas(3).await;
    let before = agreed(&group);
    let id = group.replicas[0].0.status().id;
    let mut open = Vec::new();
    for (store, _) in &group.replicas {
        let thief = Thief::with(&before, id);
        assert!(thief.connect(store.address(), &before).await.unwrap().is_believed().await, "it is one of them");
        open.push(thief.connect(store.address(), &before).await.unwrap());
        assert!(open.last_mut().unwrap().is_believed().await);
    }
    rotated(&group.replicas[0].0).await;
    let after = agreed(&group);
    for ((store, _), open) in group.replicas.iter().zip(&mut open) {
        assert!(!open.is_believed().await, "by a connection that it has had before");
        let thief = Thief::with(&before, id);
        // The thief does not have to verify the replicas.
        let asked = thief.connect(store.address(), &after).await;
        if let Ok(mut connection) = asked {
            assert!(!connection.is_believed().await, "by a new connection");
        }
        assert!(thief.connect(store.address(), &before).await.is_err(), "nobody shows the former one");
        let mut member = Thief::with(&after, id).connect(store.address(), &after).await.unwrap();
        assert!(member.is_believed().await, "who has the new one is believed");
    }
    works(&group).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_rotation_succeeds_while_a_join_secret_cannot_be_replaced() {
    let mut group = Group::with_replicas(3).await;
    restart(&mut group, 2, |dir| {
        let text = read_pki(dir);
        std::fs::write(dir.join("cluster.pki"), text.replacen('\n', &format!(" {}\n", u64::MAX), 1)).unwrap();
    })
    .await;
    works(&group).await;
    let store = &group.replicas[0].0;
    for refused in [store.rotate_ca().await, store.rotate_join_token().await] {
        assert!(matches!(&refused, Err(ChangeError::Refused(why)) if why.contains("tampered")), "{refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_ca_rotation_only_the_new_join_token_is_valid() {
    let mut group = Group::with_replicas(2).await;
    let former = group.invitation();
    rotated(&group.replicas[1].0).await;
    let dir = tempfile::tempdir().unwrap();
    let join = |join: Join| RaftStore::open(RaftSettings { join: Some(join), ..listening(dir.path()) });
    let error = join(former.clone()).await.unwrap_err();
    assert!(matches!(error, OpenError::Settings(_)), "{error}");
    assert!(error.to_string().contains("last rotation of its certificate authority"), "{error}");
    // A token with the new CA but the old secret.
    let part = |token: &str, n: usize| token.split('.').nth(n).unwrap().to_owned();
    let token = group.invitation().token;
    let forged = format!("kuma-join.{}.{}", part(&token, 1), part(&former.token, 2));
    let error = join(Join { token: forged, ..former }).await.unwrap_err();
    assert!(error.to_string().contains("join token is not valid"), "{error}");
    group.join().await;
    works(&group).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ca_rotation_needs_an_answer_from_every_replica() {
    let mut group = Group::with(3, electing).await;
    let before = agreed(&group);
    let (away, dir) = group.replicas.remove(2);
    let id: ReplicaId = away.status().id;
    let address: SocketAddr = away.address().parse().unwrap();
    away.shutdown().await;
    drop(away);
    let refused = async |group: &Group, reason: &str| {
        let Err(ChangeError::Refused(why)) = rotate(&group.replicas[0].0).await else { panic!("not all got it") };
        assert!(why.contains(&format!("replica {id} {reason}")) && why.contains("nothing was changed"), "{why}");
    };
    refused(&group, "does not answer, bring it back or remove it").await;
    assert!(group.replicas.iter().all(|(_, dir)| pki(dir) == before));
    let settings = RaftSettings { listen: Some(address), ..electing(dir.path()) };
    group.replicas.push((RaftStore::open(settings).await.unwrap(), dir));
    assert_eq!(agreed(&group), before);
    rotated(&group.replicas[0].0).await;
    assert_ne!(agreed(&group), before);
    works(&group).await;
}

/// The CA file of a replica after the first `steps` of a rotation.
fn held(from: &str, to: &str, steps: usize) -> String {
    // Secret, certificate, key.
    let parts = |text: &str| {
        let (secret, rest) = text.split_once('\n').unwrap();
        let key = rest.find("-----BEGIN PRIVATE").unwrap();
        (secret.to_owned(), rest[..key].to_owned(), rest[key..].to_owned())
    };
    let (secret, certificate, key) = parts(from);
    let (_, next, next_key) = parts(to);
    let (text, generation) = secret.split_once(' ').unwrap_or((&secret, "0"));
    let newer = format!("{text} {}", generation.parse::<u64>().unwrap() + 1);
    match steps {
        0 => from.to_owned(),
        1 => format!("{secret}\n{certificate}{key}next\n{next}{next_key}"),
        2 => format!("{newer}\n{next}{next_key}former\n{certificate}"),
        _ => format!("{newer}\n{next}{next_key}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_ca_rotation_is_continued() {
    let mut group = Group::with(3, electing).await;
    let foreign = Group::with_replicas(1).await;
    for steps in [[1, 0, 0], [1, 1, 0], [1, 1, 1], [2, 1, 1], [1, 2, 2], [2, 2, 2], [2, 3, 2], [3, 2, 3]] {
        // Each time with another CA.
        rotated(&foreign.replicas[0].0).await;
        let from = agreed(&group);
        let to = pki(&foreign.replicas[0].1);
        for (at, steps) in steps.into_iter().enumerate() {
            let text = held(&from, &to, steps);
            restart(&mut group, at, |dir| std::fs::write(dir.join("cluster.pki"), text).unwrap()).await;
        }
        works(&group).await;
        rotated(&group.replicas[0].0).await;
        let now = agreed(&group);
        assert_eq!(now.matches("-----BEGIN").count(), 2, "{steps:?}: the former one is gone");
        assert!(steps.iter().all(|steps| *steps < 2) || now.contains(to.split_once('\n').unwrap().1), "{steps:?}");
        works(&group).await;
    }
}

/// As if its disk had been restored from an old copy.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_missed_the_rotation_needs_the_file_of_another_one() {
    let mut group = Group::with(3, electing).await;
    let before = agreed(&group);
    rotated(&group.replicas[0].0).await;
    let after = agreed(&group);
    restart(&mut group, 2, |dir| std::fs::write(dir.join("cluster.pki"), before).unwrap()).await;
    let reports = group.replicas[2].0.member_reports().await;
    let own = group.replicas[2].0.status().id;
    for member in reports.iter().filter(|member| member.id != own) {
        let why = member.report.as_ref().unwrap_err().to_string();
        assert!(why.contains("UnknownIssuer"), "{why}");
    }
    restart(&mut group, 2, |dir| std::fs::write(dir.join("cluster.pki"), after).unwrap()).await;
    works(&group).await;
}

/// The shared secret of the peers gives only the first CA and the first join secret.
#[tokio::test(flavor = "multi_thread")]
async fn a_peer_without_disk_joins_again_with_the_new_token() {
    let addresses = free_addresses(3);
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let opened = (0..3).map(|at| RaftStore::open(peer(dirs[at].path(), &addresses, addresses[at])));
    let opened = soon(futures::future::join_all(opened)).await;
    let replicas = opened.into_iter().map(Result::unwrap).zip(dirs).collect();
    let mut group = Group { replicas, settings: electing };
    let all_vote = |status: &Status| status.members.iter().filter(|m| m.voter).count() == 3;
    group.until(all_vote).await;
    rotated(&group.replicas[0].0).await;
    let after = agreed(&group);
    let token = group.invitation().token;
    let (lost, _) = group.replicas.remove(0);
    let id = lost.status().id;
    lost.shutdown().await;
    drop(lost);
    let dir = tempfile::tempdir().unwrap();
    let without = peer(dir.path(), &addresses, addresses[0]);
    let others = addresses[1..].iter().map(ToString::to_string).collect();
    let with = RaftSettings { join: Some(Join { addresses: others, token }), ..without };
    group.replicas.insert(0, (soon(RaftStore::open(with)).await.unwrap(), dir));
    let is_replaced = |status: &Status| all_vote(status) && status.members.iter().all(|m| m.id != id);
    group.until(is_replaced).await;
    works(&group).await;
    assert_eq!(pki(&group.replicas[0].1), after);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_concurrent_ca_rotations_both_succeed() {
    let group = Group::with_replicas(3).await;
    let before = agreed(&group);
    tokio::join!(rotated(&group.replicas[0].0), rotated(&group.replicas[2].0));
    assert_ne!(agreed(&group), before);
    works(&group).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_certificate_chain_is_refused_by_a_replica() {
    let group = Group::with_replicas(1).await;
    let pki = agreed(&group);
    let store = &group.replicas[0].0;
    for (intermediates, is_accepted) in [(4, true), (5, false)] {
        let is_believed =
            match Thief::with_chain(&pki, store.status().id, intermediates).connect(store.address(), &pki).await {
                Ok(mut connection) => connection.is_believed().await,
                Err(_) => false,
            };
        assert_eq!(is_believed, is_accepted);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_headers_are_refused_by_a_replica() {
    let group = Group::with_replicas(1).await;
    let pki = agreed(&group);
    let store = &group.replicas[0].0;
    let mut connection = Thief::with(&pki, store.status().id).connect(store.address(), &pki).await.unwrap();
    assert!(connection.is_believed_with_header(1024).await);
    assert!(!connection.is_believed_with_header(2048).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_replica_can_rotate_its_ca() {
    let group = Group::with_replicas(1).await;
    let before = agreed(&group);
    rotated(&group.replicas[0].0).await;
    assert_ne!(agreed(&group), before);
    let (alone, _dir) = crate::fixture::open().await;
    let error = alone.rotate_ca().await.unwrap_err();
    assert!(error.to_string().contains("no replica listener"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn renewed_certificates_are_signed_by_the_new_ca() {
    let group =
        Group::with(3, |dir| RaftSettings { certificate_renewal: Duration::from_millis(200), ..electing(dir) }).await;
    rotated(&group.replicas[0].0).await;
    let after = agreed(&group);
    let id = group.replicas[0].0.status().id;
    for _ in 0..3 {
        works(&group).await;
        for (store, _) in &group.replicas {
            until(store, |status| status.leader.is_some()).await;
            assert!(Thief::with(&after, id).connect(store.address(), &after).await.unwrap().is_believed().await);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_joins_during_a_rotation_succeeds_or_gets_a_clear_error() {
    let mut group = Group::with_replicas(2).await;
    for _ in 0..6 {
        let dir = tempfile::tempdir().unwrap();
        let join = |join: Join| RaftStore::open(RaftSettings { join: Some(join), ..listening(dir.path()) });
        let (opened, ()) = tokio::join!(join(group.invitation()), rotated(&group.replicas[0].0));
        let store = match opened {
            Ok(store) => store,
            Err(error) => {
                let why = error.to_string();
                assert!(why.contains("certificate authority") || why.contains("join token is not valid"), "{why}");
                soon(join(group.invitation())).await.unwrap()
            }
        };
        let id = store.status().id;
        group.replicas.push((store, dir));
        works(&group).await;
        let (gone, _dir) = group.replicas.pop().unwrap();
        group.leader().await.remove(id).await.unwrap();
        gone.shutdown().await;
    }
}
