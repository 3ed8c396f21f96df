//! Envoy's hot restart protocol (`source/server/hot_restart.proto`): datagrams with a length, a message and at most one socket.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use prost::Message;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    SocketAddrUnix,
};

/// Envoy splits longer messages. Only statistics are longer, and they are not passed on.
pub const DATAGRAM_LEN_MAX: usize = 4096;

#[derive(Clone, PartialEq, Message)]
pub struct HotRestartMessage {
    #[prost(message, optional, tag = "1")]
    pub request: Option<ChildRequest>,
    #[prost(message, optional, tag = "2")]
    reply: Option<ParentReply>,
}

/// A request of the new process. Exactly one field is set.
#[derive(Clone, PartialEq, Message)]
pub struct ChildRequest {
    #[prost(message, optional, tag = "1")]
    pub pass_listen_socket: Option<SocketRequest>,
    #[prost(message, optional, tag = "2")]
    pub shutdown_admin: Option<()>,
    #[prost(message, optional, tag = "4")]
    pub drain_listeners: Option<()>,
}

#[derive(Clone, PartialEq, Message)]
pub struct SocketRequest {
    /// Such as `tcp://127.0.0.1:8080`.
    #[prost(string, tag = "1")]
    pub address: String,
}

#[derive(Clone, PartialEq, Message)]
struct ParentReply {
    #[prost(message, optional, tag = "1")]
    pass_listen_socket: Option<SocketReply>,
    #[prost(message, optional, tag = "2")]
    shutdown_admin: Option<AdminReply>,
}

#[derive(Clone, PartialEq, Message)]
struct SocketReply {
    /// The receiver replaces it if a socket is attached.
    #[prost(int32, tag = "1")]
    fd: i32,
}

#[derive(Clone, PartialEq, Message)]
struct AdminReply {
    #[prost(uint64, tag = "1")]
    original_start_time_unix_seconds: u64,
    #[prost(bool, tag = "2")]
    enable_reuse_port_default: bool,
}

impl HotRestartMessage {
    pub fn from_request(request: ChildRequest) -> Self {
        Self { request: Some(request), reply: None }
    }

    pub fn socket_reply() -> Self {
        let reply = ParentReply { pass_listen_socket: Some(SocketReply { fd: -1 }), shutdown_admin: None };
        Self { request: None, reply: Some(reply) }
    }

    pub fn admin_reply() -> Self {
        let now = clock::now().as_second().unsigned_abs();
        let admin = AdminReply { original_start_time_unix_seconds: now, enable_reuse_port_default: true };
        Self { request: None, reply: Some(ParentReply { pass_listen_socket: None, shutdown_admin: Some(admin) }) }
    }

    pub fn parse(datagram: &[u8]) -> Option<Self> {
        Self::decode(datagram.get(size_of::<u64>()..)?).ok()
    }

    pub fn send(&self, from: &UnixDatagram, to: &Path, socket: Option<&OwnedFd>) -> io::Result<()> {
        let len = (self.encoded_len() as u64).to_be_bytes();
        let body = self.encode_to_vec();
        let attached = socket.map(AsFd::as_fd);
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        if attached.is_some() {
            control.push(SendAncillaryMessage::ScmRights(attached.as_slice()));
        }
        let to = SocketAddrUnix::new(to)?;
        let parts = [IoSlice::new(&len), IoSlice::new(&body)];
        rustix::io::retry_on_intr(|| rustix::net::sendmsg_addr(from, &to, &parts, &mut control, SendFlags::empty()))?;
        Ok(())
    }
}

/// Reads the reply to a [`SocketRequest`].
pub fn receive_socket(from: &UnixDatagram) -> io::Result<Option<OwnedFd>> {
    let mut datagram = [0; DATAGRAM_LEN_MAX];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut parts = [IoSliceMut::new(&mut datagram)];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    rustix::io::retry_on_intr(|| rustix::net::recvmsg(from, &mut parts, &mut control, RecvFlags::CMSG_CLOEXEC))?;
    Ok(control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
        _ => None,
    }))
}
