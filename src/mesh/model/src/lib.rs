//! What Kuma's resources are: kinds, keys, metadata, labels, identifiers, typed specs, defaults
//! and validation.
//!
//! This crate is pure: it does no I/O, reads no clock and draws no random number. Times are
//! passed in as [`Timestamp`].
//!
//! The table of kinds is [`registry::KINDS`]; each kind that has a typed spec has a file under
//! `kinds/`. Adding one costs its file and one line in the table.

pub mod codec;
pub mod crd;
pub mod defaults;
pub mod descriptor;
pub mod document;
pub mod envoy;
pub mod go;
mod identifiers;
pub mod input;
pub mod key;
pub mod kinds;
pub mod labels;
pub mod meta;
pub mod producer;
pub mod registry;
pub mod resource;
pub mod schema;
mod templates;
mod unapplied;
pub mod violation;
pub mod yaml;

pub use codec::{Codec, DecodeError, Document};
pub use descriptor::{Descriptor, Form, KdsFlags, Kind, Scope};
pub use document::json_size::parsed_json_len;
pub use identifiers::kri::Kri;
pub use identifiers::{address, kri, names, sni, spiffe, version};
pub use jiff::Timestamp;
pub use key::Key;
pub use meta::{Labels, Meta};
pub use resource::{Change, Resource, Spec};
pub use templates::{go_template, mustache};
pub use unapplied::{Expiry, Unapplied, UnappliedReason};
pub use violation::{VIOLATIONS_MAX, Violation, Violations, printable, shortened};
