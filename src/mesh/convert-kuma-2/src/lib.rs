//! Converts the resources and Helm values of Kuma 2.x to those of this release. This crate is pure: it does no I/O, and uses
//! no clock and no randomness.
//!
//! A mesh is converted as a whole, because policies refer to ports, protocols and service accounts in other resources.
//!
//! The result allows no call that the input denied, unless the user explicitly accepts that difference. A resource that
//! cannot be converted is rejected. Other resources are withheld if they could allow more calls without the rejected one.
//!
//! - `conversion` runs the steps for each mesh, and decides which results are safe to return. `report` is its result.
//! - `input` reads the documents, and finds the proxies and services that their selectors match.
//! - `kinds` converts single resources, and `permissions` converts all permissions of a mesh together.
//! - `output` validates the new resources, and writes their documents.
//! - `difference` lists the changes of behavior that a user can accept by name.
//! - `helm_values` converts the values of Kuma's Helm chart.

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
