//! Converts resources and Helm values of Kuma 2.x. This crate is pure: no I/O, no clock, no randomness.
//!
//! A mesh is converted as a whole, because policies refer to ports, protocols and service accounts in other resources.
//! `input` reads the documents and lists the proxies, `kinds` and `permissions` write drafts, and `output` validates them.
//!
//! The result allows no call that the input denied, unless the user accepts a `difference`. What cannot be expressed is
//! refused, and what could allow more calls without a refused resource is withheld.

mod conversion;
mod difference;
mod helm_values;
mod input;
mod kinds;
mod output;
mod permissions;
mod report;

pub use conversion::convert_resources;
pub use difference::{ConversionDifference, ParseDifferenceError};
pub use helm_values::convert_values;
pub use report::{Conversion, ConversionNotice, WithheldPart};
