//! Scenarios that mostly wait, in simulated time.

mod certificates;
mod changes;
mod findings;
mod random_changes;
mod shop;
mod transitions;
