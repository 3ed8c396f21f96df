//! Checks of what users write: unknown names are reported with the nearest known name, or with their successor if
//! they come from Kuma 2.x.
//!
//! Decoding itself ignores unknown fields, so that stored resources, and those of other versions, stay readable.

mod duplicates;
mod fields;
mod kuma_2;
mod resources;
mod restrictions;
mod suggestion;
#[cfg(test)]
mod tests;
mod variables;

pub use duplicates::duplicate_fields;
pub use fields::{unknown_converted_fields, unknown_fields, unknown_keys, unknown_object_fields};
pub use kuma_2::{kind_hint, kind_successor};
pub use resources::{document_schema, find_kind, list_resources};
pub use suggestion::{Successors, did_you_mean, hint, nearest};
pub use variables::{unknown_variables, variable_names};
