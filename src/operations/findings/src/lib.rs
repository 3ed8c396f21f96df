//! Records the start and the end of the problems that `kumactl check` finds, and notifies somebody.
//!
//! ```text
//! check, every 10 s --> observation --> tracker --starts, ends--> ledger (one Config) --> notify --> Alertmanager, webhook, Slack
//!                                                                    `--> /findings, metrics, baselines for the next check
//! ```
//!
//! This crate judges nothing itself: the crate `diagnostics` implements [`Evaluator`] with the code that answers `/check`.
//!
//! | module | what it contains |
//! |---|---|
//! | `observation` | gives the items of a check their stable identities |
//! | `tracker` | decides when a problem has lasted long enough to start a finding, and when that has ended |
//! | `ledger` | the open and the ended findings, and their limits |
//! | `stored` | reads and writes the ledger in the store |
//! | `monitor` | the loop of each replica, and which replica evaluates and notifies |
//! | `notify` | the receivers, their formats, and what each has been told |

mod ledger;
mod monitor;
mod notify;
mod observation;
mod stored;
#[cfg(test)]
mod tests;
mod tracker;

pub use ledger::Ledger;
pub use monitor::{Evaluator, Monitor, PeerMonitor, ZoneFindings};
pub use notify::{Notifier, NotifierError};
pub use observation::confine_to_zone;
pub use stored::LedgerReader;
