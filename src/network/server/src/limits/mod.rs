//! Protects servers from overload.
//!
//! - A [`Gate`] bounds the connections, time and memory of the anonymous clients of one server. At a limit it evicts the oldest
//!   connection of the address that uses the most, so a client that holds connections open cannot lock others out.
//! - A [`FairQueue`] orders waiting work by user, address or namespace. [`RequestQueue`] and [`BlockingPool`] apply it to requests.
//! - [`rate_limited`] bounds the message rate of a proxy or zone.

mod gate;
mod log_limit;
mod lookups;
mod open_calls;
mod process;
mod queue;
mod rate;
mod stream;

pub use gate::{AuthenticatedStream, Client, FirstMessageError, Gate, GateLimits, Reservation};
pub use log_limit::{LogLimit, limit_panic_messages, short_reason};
pub use lookups::Lookups;
pub use open_calls::{OpenCall, OpenCalls};
pub use process::{container_memory, process_memory, raise_open_files};
pub use queue::{BlockingPool, FairQueue, PoolError, Priority, QueueFull, QueueItem, QueuePermit, RequestQueue};
pub use rate::rate_limited;
pub use stream::{LimitedListener, LimitedStream, ReceiveBuffers};
