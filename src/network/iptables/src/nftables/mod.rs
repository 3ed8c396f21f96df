//! Writes tables of nftables over netlink. The program `nft` need not be installed, and a table that it owned would end with it.

mod expressions;
mod netlink;
mod table;

pub(crate) use expressions::{Expressions, SocketSet};
pub use netlink::NetfilterSocket;
pub(crate) use table::{Hook, KernelTable, Ownership, TableContent};
