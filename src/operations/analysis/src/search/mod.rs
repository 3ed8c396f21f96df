//! Says what the names, addresses and identifiers in a text are.

mod envoy_terms;
mod lookup;
mod terms;
#[cfg(test)]
mod tests;

pub use lookup::look_up;
pub use terms::{SearchTerms, TERMS_MAX};
