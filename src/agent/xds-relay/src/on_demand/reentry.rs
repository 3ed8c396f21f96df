//! Tells Envoy when a held connection may send its first data.
//!
//! Envoy drops a connection whose FIN arrives before it has read the PROXY header. It has no event for that read, but the kernel shows
//! it: until then, the connection is unaccepted, or has exactly one header in its queue.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use server::socket_table::{UnixQueue, list_unix_queues};

/// The sizes of a PROXY header for IPv4 and IPv6.
const HEADER_LENS: [u32; 2] = [28, 52];
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The pause grows to this while a worker of Envoy is stalled.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(50);

/// Answers each request once Envoy has read the headers that were written before it. Requests that wait together share their polls.
pub(crate) async fn confirm_headers(socket: &Path, requests: mpsc::UnboundedReceiver<oneshot::Sender<()>>) {
    let mut batches = requests.ready_chunks(4096);
    while let Some(batch) = batches.next().await {
        if let Err(error) = wait_for_headers(socket).await {
            tracing::warn!(%error, "could not read the queues of held connections");
        }
        batch.into_iter().for_each(|request| _ = request.send(()));
    }
}

async fn wait_for_headers(socket: &Path) -> io::Result<()> {
    let mut pause = POLL_INTERVAL;
    let mut next_pause = || {
        let next = (2 * pause).min(POLL_INTERVAL_MAX);
        tokio::time::sleep(std::mem::replace(&mut pause, next))
    };
    while list_unix_queues(socket)?.iter().any(|queue| matches!(queue, UnixQueue::Connections(1..))) {
        next_pause().await;
    }
    // The list above may lack a connection that was accepted while it was made.
    let mut unread = list_unread(socket)?;
    while !unread.is_empty() {
        next_pause().await;
        unread = &unread & &list_unread(socket)?;
    }
    Ok(())
}

/// The inodes of the connections that may have an unread header.
fn list_unread(socket: &Path) -> io::Result<BTreeSet<u32>> {
    let unread = list_unix_queues(socket)?.into_iter().filter_map(|queue| match queue {
        UnixQueue::Bytes { inode, len } if HEADER_LENS.contains(&len) => Some(inode),
        UnixQueue::Bytes { .. } | UnixQueue::Connections(_) => None,
    });
    Ok(unread.collect())
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::unix::net::{UnixListener, UnixStream};

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_when_the_connection_is_accepted_and_its_header_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("reentry");
        let listener = UnixListener::bind(&path).unwrap();
        let mut client = UnixStream::connect(&path).unwrap();
        client.write_all(&[0; 28]).unwrap();
        let mut waiting = Box::pin(wait_for_headers(&path));
        assert!(timeout(Duration::from_secs(5), &mut waiting).await.is_err());
        let (mut accepted, _) = listener.accept().unwrap();
        assert!(timeout(Duration::from_secs(5), &mut waiting).await.is_err());
        accepted.read_exact(&mut [0; 28]).unwrap();
        timeout(Duration::from_secs(5), waiting).await.unwrap().unwrap();
    }
}
