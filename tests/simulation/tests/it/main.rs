//! Scenarios that mostly wait, in simulated time.

mod certificates;
mod changes;
mod findings;
mod shop;
