//! Limits for clients that have not authenticated: little time, small messages, and a shared number of
//! connections.
//!
//! Every server has its own [`Gate`], so clients of one server cannot exhaust another. Each connection of a
//! [`LimitedListener`] passes the gate and becomes a [`LimitedStream`]. Until its client has authenticated, it can be closed:
//! because it took too long, or because there are too many such connections. In the second case the gate closes
//! the oldest connection of the address that has the most, and serves the new one. So a client that only holds
//! connections open cannot keep others out, not even others behind the same load balancer. After
//! [`Client::authenticated`] the limits no longer apply, and neither do they while the connection has an
//! [`AuthenticatedStream`].
//!
//! Connections read and send requests in turns, so that no client keeps the threads of a server for itself.

mod budget;
mod certificate_chain;
mod gate;
mod json;
mod log_limit;
mod memory;
mod open_calls;
mod process;
mod shares;
mod stream;
mod threads;
mod turn;
mod unsent;

pub use budget::{Budget, Budgets};
pub use certificate_chain::{ChainTooLong, check_chain_length};
pub use gate::{AuthenticatedStream, Client, Gate, GateLimits, Requester, Unauthenticated};
pub use json::parsed_json_len;
pub use log_limit::{LogLimit, limit_panic_messages, short_reason};
pub use memory::Reservation;
pub use open_calls::{OpenCall, OpenCalls};
pub use process::{container_memory, process_memory, raise_open_files};
pub use shares::{Share, Shares, SharesByKey};
pub use stream::{ClientSocket, LimitedListener, LimitedStream, ReceiveBuffers};
pub use threads::lookups::Lookups;
pub use threads::parsing::{INLINE_BYTES_MAX, ParsingRoom};
pub use threads::pool::{PoolTurn, ThreadPool};
pub use unsent::{counted_body, counted_until_sent};
