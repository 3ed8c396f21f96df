//! Tests that a leader without a quorum steps down and that another leader is elected.

use std::time::Duration;

use model::{Key, Labels, Spec, registry};
use rand::SeedableRng;
use rand::rngs::StdRng;
use store::Txn;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::group::Group;
use super::machine::{ELECTION_TIMEOUT_MIN, Running};
use crate::consensus::proposer::Proposal;
use crate::errors::ProposeError;
use crate::format::raft_types::{Outcome, ReplicaId, encode_txn};
use crate::format::secret_encryption::Keyring;

const TIMEOUT: Duration = Duration::from_secs(60);

fn simulated(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    let test = async { tokio::time::timeout(TIMEOUT, test).await.expect("it happens") };
    runtime.expect("a runtime can be built").block_on(test);
}

async fn founded(seed: u64) -> Group {
    founded_apart(seed, Duration::ZERO).await
}

async fn founded_apart(seed: u64, round_trip: Duration) -> Group {
    let group = Group::new(seed, None);
    group.network.set_round_trip(round_trip);
    group.start_all(&mut StdRng::seed_from_u64(seed)).await;
    group.found().await;
    group
}

/// Waits until the group has a leader. Returns the leader and the IDs of the other replicas.
async fn led(group: &Group) -> (Running, Vec<ReplicaId>) {
    loop {
        for at in group.places() {
            let running = group.running(at).expect("it runs");
            if running.watches.leadership.borrow().leads {
                let id = group.at(at).id;
                return (running, group.ids().into_iter().filter(|other| *other != id).collect());
            }
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn id(running: &Running) -> ReplicaId {
    running.raft.metrics().borrow().id
}

fn running(group: &Group, wanted: ReplicaId) -> Running {
    let found = group.places().into_iter().find_map(|at| group.running(at).filter(|running| id(running) == wanted));
    found.expect("it runs")
}

async fn write(running: &Running) -> Result<Outcome, ProposeError> {
    let spec = Spec::from_typed(serde_json::json!({ "config": "1" })).expect("JSON");
    let txn = Txn::new().put(Key::global(registry::CONFIG, "c"), Labels::new(), spec);
    let (reply, outcome) = oneshot::channel();
    let bytes = encode_txn(&txn, &Keyring::generate()).expect("small");
    running.queue.send(Proposal { bytes, typed: None, reply }).await.expect("it runs");
    outcome.await.expect("it is answered")
}

#[test]
fn a_leader_without_quorum_rejects_writes() {
    simulated(async {
        let group = founded(1).await;
        let (leader, others) = led(&group).await;
        assert!(write(&leader).await.expect("it leads").is_ok());
        for other in &others {
            group.network.cut(id(&leader), *other);
            group.network.cut(*other, id(&leader));
        }
        // The outcome is unknown: the entry was appended to the log, and the next leader may still commit it.
        assert_eq!(write(&leader).await.unwrap_err(), ProposeError::Unknown);
        let contact = *leader.watches.contact.borrow();
        assert!(contact.lost_quorum && contact.leader.is_none());
        assert!(!leader.watches.leadership.borrow().leads);
        assert_eq!(write(&leader).await.unwrap_err(), ProposeError::NotLeader(None));
        group.network.heal();
        let mut contact = leader.watches.contact.clone();
        contact.wait_for(|now| now.leader.is_some() && !now.lost_quorum).await.expect("it runs");
    });
}

#[test]
fn a_leader_that_only_sends_is_replaced() {
    simulated(async {
        let group = founded(2).await;
        let (leader, others) = led(&group).await;
        for other in &others {
            group.network.cut(*other, id(&leader));
        }
        let mut contact = leader.watches.contact.clone();
        contact.wait_for(|now| now.lost_quorum).await.expect("it runs");
        let cut_off = Instant::now();
        let (next, _) = led_by_another(&group, id(&leader)).await;
        // The old leader reports its quorum loss to the followers. Without that report, followers that still receive
        // its heartbeats would wait for at least an election timeout. The duration is measured in virtual time.
        assert!(cut_off.elapsed() < ELECTION_TIMEOUT_MIN, "it took {:?}", cut_off.elapsed());
        assert!(write(&next).await.expect("it leads").is_ok());
    });
}

#[test]
fn a_lost_election_does_not_delay_the_next_one() {
    simulated(async {
        let group = founded(3).await;
        let (leader, others) = led(&group).await;
        let refused = others[0];
        let behind = others[1];
        // The follower `refused` receives nothing from the leader and starts an election. It loses, because the other
        // follower still receives heartbeats and has a longer log.
        group.network.cut(id(&leader), refused);
        assert!(write(&leader).await.expect("it leads").is_ok());
        running(&group, refused).raft.trigger().elect().await.expect("it runs");
        tokio::time::sleep(ELECTION_TIMEOUT_MIN * 4).await;
        group.network.heal();
        let (leader, _) = led(&group).await;
        assert!(![refused, behind].contains(&id(&leader)));
        assert!(write(&leader).await.expect("it leads").is_ok());
        // The leader's last write reaches only the follower `refused`, so only that follower can win the next election.
        group.network.cut(id(&leader), behind);
        assert!(write(&leader).await.expect("it leads").is_ok());
        for other in group.ids() {
            group.network.cut(id(&leader), other);
            group.network.cut(other, id(&leader));
        }
        let parted = Instant::now();
        let mut leadership = running(&group, refused).watches.leadership.clone();
        leadership.wait_for(|now| now.leads).await.expect("it runs");
        assert!(parted.elapsed() < ELECTION_TIMEOUT_MIN * 4, "it took {:?}", parted.elapsed());
    });
}

#[test]
fn a_returning_follower_does_not_cause_an_election_timeout() {
    simulated(async {
        let group = founded(4).await;
        let (leader, others) = led(&group).await;
        let away = others[0];
        for other in [id(&leader), others[1]] {
            group.network.cut(other, away);
            group.network.cut(away, other);
        }
        assert!(write(&leader).await.expect("it leads").is_ok());
        // Force an election on the isolated follower without a pre-vote, as a leadership transfer does.
        running(&group, away).raft.trigger().elect().await.expect("it runs");
        tokio::time::sleep(ELECTION_TIMEOUT_MIN * 8).await;
        group.network.heal();
        let mut leadership = leader.watches.leadership.clone();
        let term = leadership.borrow_and_update().term;
        leadership.wait_for(|now| !now.leads).await.expect("it runs");
        let deposed = Instant::now();
        let next = leadership.wait_for(|now| now.leads).await.expect("it runs").term;
        assert!(next > term && deposed.elapsed() < ELECTION_TIMEOUT_MIN, "it took {:?}", deposed.elapsed());
    });
}

#[test]
fn a_follower_that_does_not_hear_the_leader_does_not_depose_it() {
    // Each pair is a connection to cut, as (from, to): 0 is the leader, 1 is the follower that stops receiving
    // heartbeats, and 2 is the other follower.
    let deaf: &[_] = &[(0, 1)];
    let apart: &[_] = &[(0, 1), (1, 0)];
    for cuts in [deaf, apart, &[(1, 0), (0, 1), (1, 2), (2, 1)]] {
        for writes in [0, 1] {
            simulated(async {
                let group = founded(5).await;
                let (leader, others) = led(&group).await;
                let ids = [id(&leader), others[0], others[1]];
                let before = *leader.watches.leadership.borrow();
                tokio::time::sleep(ELECTION_TIMEOUT_MIN).await;
                cuts.iter().for_each(|(from, to)| group.network.cut(ids[*from], ids[*to]));
                for _ in 0..writes {
                    assert!(write(&leader).await.expect("it leads").is_ok());
                }
                tokio::time::sleep(ELECTION_TIMEOUT_MIN * 20).await;
                let contact = running(&group, ids[1]).watches.contact.clone();
                assert_eq!(contact.borrow().leader, None, "it must forward no writes");
                group.network.heal();
                tokio::time::sleep(ELECTION_TIMEOUT_MIN * 20).await;
                assert_eq!(contact.borrow().leader, Some(ids[0]));
                assert_eq!(*leader.watches.leadership.borrow(), before, "{cuts:?}, {writes} writes");
            });
        }
    }
}

#[test]
fn distant_replicas_elect_keep_and_replace_a_leader() {
    for round_trip_ms in [100, 280, 400, 700] {
        simulated(async {
            let group = founded_apart(round_trip_ms, Duration::from_millis(round_trip_ms)).await;
            let (leader, others) = led(&group).await;
            let before = *leader.watches.leadership.borrow();
            let follower = running(&group, others[0]);
            let contact = *follower.watches.contact.borrow();
            for _ in 0..5 {
                assert!(write(&leader).await.expect("it leads").is_ok());
                leader.raft.get_read_log_id().await.expect("a quorum confirms the read");
                tokio::time::sleep(Duration::from_secs(2)).await;
            }
            assert_eq!((*leader.watches.leadership.borrow(), *follower.watches.contact.borrow()), (before, contact));
            group.network.pause(id(&leader));
            let (next, _) = led_by_another(&group, id(&leader)).await;
            assert!(write(&next).await.expect("it leads").is_ok());
        });
    }
}

async fn led_by_another(group: &Group, former: ReplicaId) -> (Running, Vec<ReplicaId>) {
    loop {
        let (leader, others) = led(group).await;
        if id(&leader) != former {
            return (leader, others);
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
