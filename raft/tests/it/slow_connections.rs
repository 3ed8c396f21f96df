//! Connections that take longer than an election, as between regions, or on a machine with too much to do.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use raft::{RaftSettings, RaftStore};
use store::Store;
use store_conformance::fixture::{config, number, put};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::fixture::{Group, alone, electing, leads, surely, until};
use crate::members::free_addresses;

/// Longer than an election timeout.
const SLOW: Duration = Duration::from_secs(3);

/// Copies bytes, each of them after `latency`.
async fn copy_late(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, latency: Duration) -> std::io::Result<()> {
    let (sender, mut in_flight) = mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(len @ 1..) = from.read(&mut buffer).await {
            sender.send((Instant::now() + latency, buffer[..len].to_vec())).unwrap();
        }
        Ok(())
    };
    let write = async {
        while let Some((due, bytes)) = in_flight.recv().await {
            tokio::time::sleep_until(due).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}

/// Forwards connections to an address, each of them only after `delay`. When the delay changes, all connections end.
async fn wire(to: SocketAddr, delay: watch::Receiver<Duration>, round_trip: Duration) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            let mut delay = delay.clone();
            tokio::spawn(async move {
                let slow = *delay.borrow_and_update();
                let forward = async {
                    tokio::time::sleep(slow).await;
                    let mut to = TcpStream::connect(to).await?;
                    let from = from.split();
                    let to = to.split();
                    tokio::try_join!(copy_late(from.0, to.1, round_trip / 2), copy_late(to.0, from.1, round_trip / 2))
                };
                tokio::select! {
                    _ = forward => {}
                    _ = delay.changed() => {}
                }
            });
        }
    });
    address
}

/// Three voters that reach each other through a [`wire`].
async fn wired_group(
    base: fn(&Path) -> RaftSettings,
    delays: watch::Receiver<Duration>,
    round_trip: Duration,
) -> Group {
    let mut group: Option<Group> = None;
    for listen in free_addresses(3) {
        let dir = tempfile::tempdir().unwrap();
        let settings = RaftSettings {
            listen: Some(listen),
            advertise: Some(wire(listen, delays.clone(), round_trip).await.to_string()),
            join: group.as_ref().map(Group::invitation),
            ..base(dir.path())
        };
        let store = RaftStore::open(settings).await.unwrap();
        match &mut group {
            Some(group) => group.replicas.push((store, dir)),
            None => group = Some(Group::founded_by(store, dir, base)),
        }
    }
    let group = group.unwrap();
    group.until(|status| status.members.iter().filter(|member| member.voter).count() == 3).await;
    group
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_on_three_continents_work_with_the_default_election_timeout() {
    let round_trip = Duration::from_millis(400);
    let handshake = watch::Sender::new(round_trip);
    let group = wired_group(alone, handshake.subscribe(), round_trip).await;
    let first = group.leader().await;
    let second = group.follower().await;
    let written = surely(second, put(config("c"), number(1))).await;
    assert!(second.consistent().await.unwrap().revision() >= written.revision);
    second.transfer_leadership(second.status().id).await.unwrap();
    until(second, leads).await;
    second.shutdown().await;
    surely(first, put(config("c"), number(2))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_is_elected_although_connections_take_longer_than_an_election() {
    let (delay, delays) = watch::channel(Duration::ZERO);
    let group = wired_group(electing, delays, Duration::ZERO).await;
    let leader = group.leader().await;
    let survivor = group.follower().await;
    delay.send_replace(SLOW);
    leader.shutdown().await;
    surely(survivor, put(config("c"), number(1))).await;
}
