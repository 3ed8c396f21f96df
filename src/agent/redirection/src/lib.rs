//! The proxy's side of transparent proxying on a joined machine.
//!
//! The proxy has no privileges, so a second process, the watcher, keeps the iptables rules as root (`joining::rules`). The two
//! exchange files:
//!
//! ```text
//! address table in xDS --> requester --RedirectRequest--> watcher --> kernel
//! /ready, probes <-- RulesMonitor <--RulesStatus-------- watcher
//! ```

mod request;
mod requester;
mod status;

pub(crate) use request::{DeclaredPort, RedirectRequest};
pub(crate) use requester::RedirectRequester;
pub(crate) use status::{RulesMonitor, RulesStatus};
