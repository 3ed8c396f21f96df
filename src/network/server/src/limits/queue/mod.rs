//! Fair queueing: the queue itself, and its use for requests and for CPU-bound work.

mod blocking_pool;
mod fair_queue;
mod request_queue;

pub use blocking_pool::{BlockingPool, PoolError};
pub use fair_queue::{FairQueue, Priority, QueueItem};
pub use request_queue::{QueueFull, QueuePermit, RequestQueue};
