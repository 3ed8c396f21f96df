//! Writes one table of nftables over netlink. The program `nft` cannot do that for us, because the table would end with it.
//!
//! The numbers of attributes are those of `linux/netfilter/nf_tables.h`.

use std::io::{self, ErrorKind, Read};

use nix::libc;
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Socket, Type};

use crate::exclusions::Family;

/// The size of `nlmsghdr`.
const HEADER_LEN: usize = 16;
const TABLE_FLAG_OWNER: u32 = 2;
/// After the table `filter` of iptables, so that a closed port is still refused, and before source NAT.
const PRIORITY: u32 = 10;
/// The length of an attribute has 16 bits, and an element has at most 32 bytes.
const ELEMENTS_PER_MESSAGE: usize = 1000;
/// The send buffer must have room for all messages of a transaction, and a little more.
const SEND_BUFFER_MARGIN: usize = 4096;

/// A list of netlink attributes.
#[derive(Debug, Default)]
pub(super) struct Attributes(Vec<u8>);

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

/// Where a chain sees packets.
#[derive(Clone, Copy, Debug)]
pub(super) enum Hook {
    Input = 1,
    Forward = 2,
    Output = 3,
}

/// A transaction that creates a table of the family `inet` unless it exists, and replaces its rules.
#[derive(Debug)]
pub(super) struct TableUpdate {
    name: &'static str,
    messages: Vec<u8>,
}

impl TableUpdate {
    pub(super) fn new(name: &'static str) -> Self {
        let mut update = Self { name, messages: Vec::new() };
        update.add_delimiter(libc::NFNL_MSG_BATCH_BEGIN);
        update.add_command(libc::NFT_MSG_NEWTABLE, |table| table.add_number(2, TABLE_FLAG_OWNER));
        update.add_command(libc::NFT_MSG_DELRULE, |all_rules| all_rules);
        update
    }

    /// Adds a chain that accepts by default, unless it exists.
    pub(super) fn add_chain(&mut self, name: &str, hook: Hook) {
        let place = Attributes::default().add_number(1, hook as u32).add_number(2, PRIORITY);
        self.add_command(libc::NFT_MSG_NEWCHAIN, |chain| {
            chain.add_text(3, name).add_nested(4, place).add_text(7, "filter")
        });
    }

    pub(super) fn add_rule(&mut self, chain: &str, expressions: Attributes) {
        self.add_command(libc::NFT_MSG_NEWRULE, |rule| rule.add_text(2, chain).add_nested(4, expressions));
    }

    /// Gives a set of addresses with ports these keys, and no others.
    pub(super) fn replace_socket_set(&mut self, name: &str, family: Family, keys: &[Vec<u8>]) {
        // `nft` needs the type to print the set: that of the address, and that of a port in the last six bits.
        let (key_type, key_len) = match family {
            Family::V4 => (7 << 6 | 13, 8),
            Family::V6 => (8 << 6 | 13, 20),
        };
        self.add_command(libc::NFT_MSG_NEWSET, |set| {
            set.add_text(2, name).add_number(4, key_type).add_number(5, key_len).add_number(10, key_type)
        });
        self.add_command(libc::NFT_MSG_DELSETELEM, |all_elements| all_elements.add_text(2, name));
        for chunk in keys.chunks(ELEMENTS_PER_MESSAGE) {
            let elements = chunk.iter().map(|key| Attributes::default().add_data(1, key));
            let list = elements.fold(Attributes::default(), Attributes::add_element);
            self.add_command(libc::NFT_MSG_NEWSETELEM, |set| set.add_text(2, name).add_nested(3, list));
        }
    }

    /// In each command, attribute 1 is the name of the table.
    fn add_command(&mut self, command: i32, complete: impl FnOnce(Attributes) -> Attributes) {
        let attributes = complete(Attributes::default().add_text(1, self.name));
        let is_deletion = matches!(command, libc::NFT_MSG_DELRULE | libc::NFT_MSG_DELSETELEM);
        let flags = if is_deletion { 0 } else { libc::NLM_F_CREATE | libc::NLM_F_APPEND };
        let body = [&[libc::NFPROTO_INET as u8, 0, 0, 0][..], &attributes.0].concat();
        self.add_message(libc::NFNL_SUBSYS_NFTABLES << 8 | command, flags, &body);
    }

    fn add_delimiter(&mut self, kind: i32) {
        self.add_message(kind, 0, &[0, 0, 0, libc::NFNL_SUBSYS_NFTABLES as u8]);
    }

    fn add_message(&mut self, kind: i32, flags: i32, body: &[u8]) {
        self.messages.extend(((HEADER_LEN + body.len()) as u32).to_ne_bytes());
        self.messages.extend((kind as u16).to_ne_bytes());
        self.messages.extend(((libc::NLM_F_REQUEST | flags) as u16).to_ne_bytes());
        // The sequence number and the sender are not needed.
        self.messages.extend([0; 8]);
        self.messages.extend(body);
    }
}

/// The socket that owns the table. Child processes do not inherit it.
#[derive(Debug)]
pub(super) struct TableSocket(Socket);

impl TableSocket {
    pub(super) fn open() -> io::Result<Self> {
        Socket::new(libc::AF_NETLINK.into(), Type::DGRAM.nonblocking(), Some(libc::NETLINK_NETFILTER.into())).map(Self)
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
