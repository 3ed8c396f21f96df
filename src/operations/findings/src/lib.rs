//! Records the start and the end of the problems that `kumactl check` finds, and notifies somebody.
//!
//! ```text
//! check, every 10 s --> evaluation --> tracker --starts, ends--> ledger (one Config) --> notify --> Alertmanager, webhook, Slack
//!                                                                   `--> /findings, metrics, baselines for the next check
//! ```
//!
//! This crate judges nothing itself: the crate `diagnostics` implements [`Evaluator`] with the code that answers `/check`.
//!
//! | module | what it contains |
//! |---|---|
//! | `record` | turns a finding into its stored form, with a stable identity |
//! | `evaluation` | the problems that one source sees at one time |
//! | `tracker` | decides when a problem has lasted long enough to start a finding, and when that has ended |
//! | `ledger` | the open and the ended findings, and their limits |
//! | `stored` | reads and writes the ledger in the store |
//! | `monitor` | the loop of each replica, and which replica evaluates and notifies |
//! | `self_check` | the problems of the monitor itself, with their codes |
//! | `notify` | the receivers, their formats, and what each has been told |

mod evaluation;
mod ledger;
mod monitor;
mod notify;
mod record;
mod self_check;
mod stored;
#[cfg(test)]
mod tests;
mod tracker;

pub use ledger::Ledger;
pub use monitor::{Evaluator, Monitor, PeerMonitor, ZoneFindings};
pub use notify::{Notifier, NotifierError};
pub use record::confine_to_zone;
pub use self_check::{CODES, check_receivers};
pub use stored::LedgerReader;
