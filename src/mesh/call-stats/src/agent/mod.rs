//! From the lines of Envoy's access log to a report.

pub(crate) mod callers;
pub(crate) mod collector;
pub(crate) mod line;
mod outcome;
#[cfg(test)]
mod tests;
