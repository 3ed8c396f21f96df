//! The embedded DNS server: names of the mesh are answered from a table, all else goes to the
//! machine's own resolvers.
//!
//! hickory-proto reads and writes the messages. The server is our own because it is one table and one forwarder.

mod answer;
mod counts;
mod destination;
mod lookups;
mod records;
mod resolv_conf;
mod server;
mod upstream;
mod waiting;

pub use answer::answer_from;
pub(crate) use records::{DnsHandler, SharedRecords};
pub(crate) use server::{DnsServer, listen_addresses};
pub(crate) use upstream::Upstreams;
