//! The ports of the agent. All generations share one socket for each, so what waits in its queue is never lost.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use crate::current::Generation;
use crate::hot_restart::{ChildRequest, HotRestartMessage, SocketRequest, receive_socket};

/// Distinguishes the addresses of the agent from those of Envoy.
pub const SCHEME: &str = "agent:";

static OPEN: Mutex<BTreeMap<String, OwnedFd>> = Mutex::new(BTreeMap::new());

/// The socket that the predecessor has under this name, or else a new one. Releases must agree on the names.
///
/// # Errors
/// Those of `bind`, or the predecessor is unreachable.
pub fn inherit_or_bind(name: &str, bind: impl FnOnce() -> io::Result<OwnedFd>) -> io::Result<OwnedFd> {
    let predecessor = Generation::current().inheritance.predecessor.as_deref();
    let inherited = predecessor.map(|broker| request(broker, name)).transpose()?.flatten();
    let socket = inherited.map_or_else(bind, Ok)?;
    keep(name, socket.try_clone()?);
    Ok(socket)
}

/// Keeps a socket open until the process exits.
pub fn keep(name: &str, socket: OwnedFd) {
    OPEN.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), socket);
}

/// A socket for the successor.
pub fn find(name: &str) -> io::Result<Option<OwnedFd>> {
    OPEN.lock().unwrap_or_else(PoisonError::into_inner).get(name).map(OwnedFd::try_clone).transpose()
}

/// Blocks. The supervisor ends a process that waits too long.
fn request(broker: &Path, name: &str) -> io::Result<Option<OwnedFd>> {
    let directory = broker.parent().ok_or(io::ErrorKind::NotFound)?;
    let own = tempfile::Builder::new().make_in(directory, |path| UnixDatagram::bind(path))?;
    let wanted = SocketRequest { address: format!("{SCHEME}{name}") };
    let request = ChildRequest { pass_listen_socket: Some(wanted), ..ChildRequest::default() };
    HotRestartMessage::from_request(request).send(own.as_file(), broker, None)?;
    receive_socket(own.as_file())
}
