//! Keeps one table current. A change of its sets costs as much as their difference.
//!
//! The numbers of attributes are those of `linux/netfilter/nf_tables.h`.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use nix::libc;

use super::expressions::{SocketSet, encode_socket};
use super::netlink::{Attributes, NetfilterSocket, TableUpdate};
use crate::exclusions::Family;

/// The length of an attribute has 16 bits, and an element has at most 32 bytes.
const ELEMENTS_PER_MESSAGE: usize = 1000;
/// After the table `filter` of iptables, so that a closed port is still refused, and before source NAT.
const FILTER_PRIORITY: i32 = 10;
/// Before the table `nat` of iptables.
const NAT_PRIORITY: i32 = -101;

/// Where a chain sees packets.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Hook {
    Prerouting = 0,
    Input = 1,
    Forward = 2,
    Output = 3,
}

/// The processes that can change a table. The values are the flags of the table.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ownership {
    Anybody = 0,
    /// Only the socket that has created it, with which it also disappears.
    Creator = 2,
}

impl SocketSet {
    fn declare(self, family: Family, update: &mut TableUpdate) {
        // `nft` needs the type to print the set: that of the address, and that of a port in the last six bits.
        let (key_type, key_len) = match family {
            Family::V4 => (7 << 6 | 13, 8),
            Family::V6 => (8 << 6 | 13, 20),
        };
        let named = Attributes::default().add_text(2, &self.name(family));
        let described = named.clone().add_number(4, key_type).add_number(5, key_len).add_number(10, key_type);
        update.add_command(libc::NFT_MSG_NEWSET, &described);
        update.add_command(libc::NFT_MSG_DELSETELEM, &named);
    }

    /// `command` adds or deletes the elements.
    fn edit<'a>(self, command: i32, elements: impl Iterator<Item = &'a SocketAddr>, update: &mut TableUpdate) {
        let (v4, v6): (Vec<_>, Vec<_>) = elements.partition(|socket| socket.is_ipv4());
        for (family, sockets) in [(Family::V4, v4), (Family::V6, v6)] {
            for chunk in sockets.chunks(ELEMENTS_PER_MESSAGE) {
                let keys = chunk.iter().map(|socket| Attributes::default().add_data(1, &encode_socket(socket)));
                let list = keys.fold(Attributes::default(), Attributes::add_element);
                update.add_command(command, &Attributes::default().add_text(2, &self.name(family)).add_nested(3, list));
            }
        }
    }
}

/// The chains, rules and sets of a table. Each version of a table must have the same chains and sets.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TableContent {
    commands: Vec<(i32, Attributes)>,
    sets: Vec<(SocketSet, Arc<BTreeSet<SocketAddr>>)>,
}

impl TableContent {
    /// Adds a chain that accepts by default.
    pub(crate) fn add_filter_chain(&mut self, name: &str, hook: Hook) {
        self.add_chain(name, hook, "filter", FILTER_PRIORITY);
    }

    /// Adds a chain that sees the first packet of each connection.
    pub(crate) fn add_nat_chain(&mut self, name: &str, hook: Hook) {
        self.add_chain(name, hook, "nat", NAT_PRIORITY);
    }

    fn add_chain(&mut self, name: &str, hook: Hook, kind: &str, priority: i32) {
        let place = Attributes::default().add_number(1, hook as u32).add_number(2, priority.cast_unsigned());
        let chain = Attributes::default().add_text(3, name).add_nested(4, place).add_text(7, kind);
        self.commands.push((libc::NFT_MSG_NEWCHAIN, chain));
    }

    pub(crate) fn add_rule(&mut self, chain: &str, expressions: Attributes) {
        self.commands
            .push((libc::NFT_MSG_NEWRULE, Attributes::default().add_text(2, chain).add_nested(4, expressions)));
    }

    pub(crate) fn add_set(&mut self, set: SocketSet, elements: &Arc<BTreeSet<SocketAddr>>) {
        self.sets.push((set, Arc::clone(elements)));
    }
}

/// A table of the family `inet`, which exists from the first write on.
#[derive(Debug)]
pub(crate) struct KernelTable {
    name: &'static str,
    ownership: Ownership,
    socket: Option<NetfilterSocket>,
    /// `None` if the content in the kernel is unknown.
    written: Option<TableContent>,
}

impl KernelTable {
    pub(crate) fn new(name: &'static str, ownership: Ownership) -> Self {
        Self { name, ownership, socket: None, written: None }
    }

    /// Lets the next write replace all of the table, because another program may have changed it.
    pub(crate) fn forget(&mut self) {
        self.written = None;
    }

    /// Gives the table this content in one transaction. Returns `false` if it needs none.
    pub(crate) fn write(&mut self, content: TableContent) -> io::Result<bool> {
        if self.written.as_ref() == Some(&content) {
            self.written = Some(content);
            return Ok(false);
        }
        let mut update = TableUpdate::new(self.name);
        if let Some(previous) = self.written.take().filter(|previous| previous.commands == content.commands) {
            for ((set, new), (_, old)) in content.sets.iter().zip(&previous.sets) {
                set.edit(libc::NFT_MSG_DELSETELEM, old.difference(new), &mut update);
                set.edit(libc::NFT_MSG_NEWSETELEM, new.difference(old), &mut update);
            }
        } else {
            update.add_command(libc::NFT_MSG_NEWTABLE, &Attributes::default().add_number(2, self.ownership as u32));
            update.add_command(libc::NFT_MSG_DELRULE, &Attributes::default());
            for (set, elements) in &content.sets {
                Family::ALL.into_iter().for_each(|family| set.declare(family, &mut update));
                set.edit(libc::NFT_MSG_NEWSETELEM, elements.iter(), &mut update);
            }
            content.commands.iter().for_each(|(command, attributes)| update.add_command(*command, attributes));
        }
        self.commit(update)?;
        self.written = Some(content);
        Ok(true)
    }

    pub(crate) fn delete(mut self) -> io::Result<()> {
        let mut update = TableUpdate::new(self.name);
        update.add_command(libc::NFT_MSG_DELTABLE, &Attributes::default());
        self.commit(update)
    }

    fn commit(&mut self, update: TableUpdate) -> io::Result<()> {
        match &mut self.socket {
            Some(socket) => socket.commit(update),
            unopened => unopened.insert(NetfilterSocket::open()?).commit(update),
        }
    }
}
