//! The netlink messages of nftables.
//!
//! The numbers of attributes are those of `linux/netfilter/nf_tables.h`.

use std::io::{self, ErrorKind, Read};

use nix::libc;
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Socket, Type};

/// The size of `nlmsghdr`.
const HEADER_LEN: usize = 16;
/// The send buffer must have room for all messages of a transaction, and a little more.
const SEND_BUFFER_MARGIN: usize = 4096;

/// A list of netlink attributes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attributes(Vec<u8>);

impl Attributes {
    pub(super) fn add_bytes(mut self, kind: u16, value: &[u8]) -> Self {
        self.0.extend((4 + value.len() as u16).to_ne_bytes());
        self.0.extend(kind.to_ne_bytes());
        self.0.extend(value);
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    pub(super) fn add_number(self, kind: u16, value: u32) -> Self {
        self.add_bytes(kind, &value.to_be_bytes())
    }

    pub(super) fn add_text(self, kind: u16, value: &str) -> Self {
        self.add_bytes(kind, &[value.as_bytes(), &[0]].concat())
    }

    pub(super) fn add_nested(self, kind: u16, inner: Self) -> Self {
        self.add_bytes(kind | libc::NLA_F_NESTED as u16, &inner.0)
    }

    /// Adds a constant, which is an `NFTA_DATA_VALUE`.
    pub(super) fn add_data(self, kind: u16, value: &[u8]) -> Self {
        self.add_nested(kind, Self::default().add_bytes(1, value))
    }

    /// Adds an `NFTA_LIST_ELEM`.
    pub(super) fn add_element(self, inner: Self) -> Self {
        self.add_nested(1, inner)
    }
}

/// A transaction for one table of the family `inet`.
#[derive(Debug)]
pub(super) struct TableUpdate {
    name: &'static str,
    messages: Vec<u8>,
}

impl TableUpdate {
    pub(super) fn new(name: &'static str) -> Self {
        let mut update = Self { name, messages: Vec::new() };
        update.add_delimiter(libc::NFNL_MSG_BATCH_BEGIN);
        update
    }

    /// In each command, attribute 1 is the name of the table.
    pub(super) fn add_command(&mut self, command: i32, attributes: &Attributes) {
        let table = Attributes::default().add_text(1, self.name);
        let is_deletion = matches!(command, libc::NFT_MSG_DELTABLE | libc::NFT_MSG_DELRULE | libc::NFT_MSG_DELSETELEM);
        let flags = if is_deletion { 0 } else { libc::NLM_F_CREATE | libc::NLM_F_APPEND };
        let body = [&[libc::NFPROTO_INET as u8, 0, 0, 0][..], &table.0, &attributes.0].concat();
        self.messages.extend(encode_message(libc::NFNL_SUBSYS_NFTABLES << 8 | command, flags, &body));
    }

    fn add_delimiter(&mut self, kind: i32) {
        self.messages.extend(encode_message(kind, 0, &[0, 0, 0, libc::NFNL_SUBSYS_NFTABLES as u8]));
    }
}

fn encode_message(kind: i32, flags: i32, body: &[u8]) -> Vec<u8> {
    let len = ((HEADER_LEN + body.len()) as u32).to_ne_bytes();
    let [kind, flags] = [kind, libc::NLM_F_REQUEST | flags].map(|field| (field as u16).to_ne_bytes());
    // The sequence number and the sender are not needed.
    [&len[..], &kind, &flags, &[0; 8], body].concat()
}

/// A socket to nftables. Child processes do not inherit it.
#[derive(Debug)]
pub struct NetfilterSocket(Socket);

impl NetfilterSocket {
    /// # Errors
    /// If the kernel lacks netlink for netfilter.
    pub fn open() -> io::Result<Self> {
        Socket::new(libc::AF_NETLINK.into(), Type::DGRAM.nonblocking(), Some(libc::NETLINK_NETFILTER.into())).map(Self)
    }

    /// The number that each transaction in this network namespace increases by one; `None` without nftables.
    pub fn read_generation(&mut self) -> Option<u32> {
        self.0.send(&encode_message(libc::NFNL_SUBSYS_NFTABLES << 8 | libc::NFT_MSG_GETGEN, 0, &[0; 4])).ok()?;
        // `nfgenmsg` and the header of an attribute precede the number. The rest of the reply is cut off.
        let mut reply = [0; HEADER_LEN + 12];
        self.0.read_exact(&mut reply).ok()?;
        let [_, _, _, _, low, high, .., a, b, c, d] = reply;
        (i32::from(u16::from_ne_bytes([low, high])) != libc::NLMSG_ERROR).then_some(u32::from_be_bytes([a, b, c, d]))
    }

    /// Applies all of the update, or nothing. The kernel does that during the system call, and replies only with errors.
    pub(super) fn commit(&mut self, mut update: TableUpdate) -> io::Result<()> {
        update.add_delimiter(libc::NFNL_MSG_BATCH_END);
        let needed = update.messages.len() + SEND_BUFFER_MARGIN;
        if self.0.send_buffer_size()? < needed {
            setsockopt(&self.0, sockopt::SndBufForce, &needed)?;
        }
        self.0.send(&update.messages)?;
        let mut outcome = Ok(());
        loop {
            // `nlmsgerr` begins with a negative error number. The rest of the reply is cut off.
            let mut reply = [0; HEADER_LEN + 4];
            let error = match self.0.read(&mut reply) {
                Ok(_) => {
                    let [.., a, b, c, d] = reply;
                    io::Error::from_raw_os_error(-i32::from_ne_bytes([a, b, c, d]))
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return outcome,
                // Some errors were lost, and others are still to be read.
                Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => error,
                Err(error) => return Err(error),
            };
            outcome = outcome.and(Err(error));
        }
    }
}
