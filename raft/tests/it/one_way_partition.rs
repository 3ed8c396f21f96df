//! A replica that receives nothing from the leader, while the leader receives everything from it.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use raft::{RaftSettings, RaftStore};
use store::{Revision, Store};
use store_conformance::fixture::{config, number, number_in, put, stored};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::fixture::{Group, applied, listening};
use crate::members::free_addresses;

/// Forwards connections to an address while the gate is open.
async fn gate(to: SocketAddr) -> (SocketAddr, watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (gate, is_open) = watch::channel(true);
    tokio::spawn(async move {
        while let Ok((from, _)) = listener.accept().await {
            let Ok(to) = TcpStream::connect(to).await else { continue };
            let (read, write) = from.into_split();
            let (read_back, write_back) = to.into_split();
            tokio::spawn(pass(read, write_back, is_open.clone()));
            tokio::spawn(pass(read_back, write, is_open.clone()));
        }
    });
    (address, gate)
}

async fn pass(
    mut from: impl AsyncReadExt + Unpin,
    mut to: impl AsyncWriteExt + Unpin,
    mut is_open: watch::Receiver<bool>,
) {
    let mut bytes = [0; 4096];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        if is_open.wait_for(|open| *open).await.is_err() || to.write_all(&bytes[..read]).await.is_err() {
            return;
        }
    }
}

/// No election takes place in this time, and a write waits two seconds.
fn impatient(dir: &Path) -> RaftSettings {
    RaftSettings { commit_timeout: Duration::from_secs(2), ..listening(dir) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_committed_write_is_acknowledged_before_it_is_applied_here() {
    let mut group = Group::with_replicas(2).await;
    let listen = free_addresses(1)[0];
    let (address, gate) = gate(listen).await;
    let dir = tempfile::tempdir().unwrap();
    let settings = RaftSettings {
        listen: Some(listen),
        advertise: Some(address.to_string()),
        join: Some(group.invitation()),
        ..impatient(dir.path())
    };
    group.replicas.push((RaftStore::open(settings).await.unwrap(), dir));
    group.until(|status| status.members.iter().filter(|m| m.voter).count() == 3).await;
    let behind = group.replicas[2].0.clone();
    let first = behind.commit(put(config("c"), number(1))).await.unwrap();
    assert_eq!(number_in(&stored(&behind, &config("c")).spec), 1, "who wrote it reads it");
    gate.send_replace(false);
    let second = behind.commit(put(config("c"), number(2))).await.expect("the leader has said that it is committed");
    assert_eq!(second.revision, Revision(first.revision.0 + 1));
    assert_eq!(number_in(&stored(&group.replicas[0].0, &config("c")).spec), 2);
    assert_eq!(number_in(&stored(&behind, &config("c")).spec), 1, "it does not have it");
    gate.send_replace(true);
    applied(&behind, second.revision).await;
    assert_eq!(number_in(&stored(&behind, &config("c")).spec), 2);
}
