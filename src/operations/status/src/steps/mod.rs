//! Ends the steps of changes that both ends of a call must agree on, when proxies have acknowledged them.
//!
//! `acknowledger` is the loop, and `late_proxies` finds out whom a step waits for. The other modules are the kinds of steps.

pub(crate) mod acknowledger;
mod late_proxies;
mod protocol;
mod transition;
mod trust;
