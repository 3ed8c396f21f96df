//! Adds a machine to a mesh with one command, and removes it again. [`join`] checks the machine, trades a join token for a
//! membership, and stores all settings in a state directory. [`JoinedMachine`] starts a proxy from that directory.
//!
//! ```text
//! join --> preflight, survey --> state directory --> JoinedMachine --> proxy, MembershipRenewal
//!   '----> user, systemd units         '-----------> watcher (root) --> iptables
//! ```
//!
//! Each step can be repeated, so the same command completes a join or a leave that was interrupted.
//!
//! | directory | what it contains |
//! |---|---|
//! | `commands` | `join`, `leave`, `drain` and `undrain`, with the checks before a join and the report after it |
//! | `flags` | the flags that describe the proxy, which are also stored |
//! | `rules` | the watcher, which installs and repairs the iptables rules as root |
//! | `service` | the Dataplane of the proxy, from its flags or from a file |
//! | `survey` | the listeners, firewalls and resolver that `join` finds before it redirects traffic |

mod account;
mod commands;
mod flags;
mod network;
mod output;
mod process;
mod proxy;
mod renewal;
mod revocation;
mod rules;
mod service;
mod startup;
mod state;
mod survey;
mod systemd;

pub use commands::{drain, join, leave, print_join_plan, undrain};
pub use flags::{JoinFlags, StateFlags};
pub use process::{JOIN_TOKEN_VARIABLE, find_process};
pub use renewal::MembershipRenewal;
pub use revocation::{MachineRevoked, REVOKED_EXIT_CODE};
pub use rules::watcher::redirect;
pub use startup::{JoinLink, JoinedMachine, JoinedSettings};
