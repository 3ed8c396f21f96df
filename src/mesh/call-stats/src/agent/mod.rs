//! From the lines of Envoy's access log to a report.

pub(crate) mod callers;
pub(crate) mod collector;
pub(crate) mod connections;
pub(crate) mod early_closes;
pub(crate) mod hosts;
pub(crate) mod line;
mod outcome;
mod responses;
mod routes;
#[cfg(test)]
mod tests;
