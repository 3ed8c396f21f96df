//! The DNS server of `kuma-dp`: it answers the names of the mesh from a table, and forwards all other queries to the resolver that
//! the client has chosen, or to those of the machine.
//!
//! ```text
//! dynamic configuration --> DnsHandler --> SharedRecords <-- DnsServer --> Upstreams
//! ```
//!
//! hickory-proto reads and writes the messages. The server is our own because it is one table and one forwarder.

mod answer;
mod counts;
mod destination;
mod handler;
mod lookups;
mod records;
mod resolv_conf;
mod server;
mod settings;
mod upstream;
mod waiting;

pub use answer::answer_from;
pub use handler::DnsHandler;
pub use records::SharedRecords;
pub use server::DnsServer;
pub use settings::DnsSettings;
pub use upstream::Upstreams;
