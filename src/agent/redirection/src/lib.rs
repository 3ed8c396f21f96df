//! The proxy's side of transparent proxying on a joined machine.
//!
//! The proxy has no privileges, so a second process, the watcher, keeps the iptables rules as root (see the crate `joining`).
//! The two exchange files:
//!
//! ```text
//! address table in xDS --> RedirectRequester --RedirectRequest--> watcher --> kernel
//! dynamic configuration ----------------------VirtualRangesFile-> watcher
//! /ready, probes <-------- RulesMonitor <-----RulesStatus-------- watcher
//! ```

mod request;
mod requester;
mod status;
mod virtual_ranges;

pub use request::{DeclaredPort, RedirectRequest};
pub use requester::RedirectRequester;
pub use status::{RulesMonitor, RulesStatus};
pub use virtual_ranges::VirtualRangesFile;
