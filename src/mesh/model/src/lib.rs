//! The data model of Kuma's resources: their kinds, keys, metadata, labels and identifiers, and their typed specs with
//! defaults and validation.
//!
//! This crate is pure: it does no I/O, reads no clock and draws no random number. Times are
//! passed in as [`Timestamp`].
//!
//! The table of kinds is [`registry::KINDS`]; each kind that has a typed spec has a file under
//! `kinds/`. A new kind needs such a file and an entry in the table.
//!
//! | directory | what it contains |
//! |---|---|
//! | `defaults` | the default policies of a mesh, and other resources that a control plane creates |
//! | `document` | the JSON and YAML of resources in the REST API |
//! | `envoy` | validation of texts that Envoy parses: access log formats and regular expressions |
//! | `go` | parses texts as Go does, where clients would notice a difference |
//! | `identifiers` | names of resources and workloads: KRI, DNS names, TLS server names, SPIFFE IDs, and the segments of a JWT |
//! | `input` | reports unknown fields and variables, and suggests a similar name or the successor of one from Kuma 2.x |
//! | `kinds` | one file for each kind, with its spec, schema and validation |
//! | `labels` | labels that Kuma reads, and who may set them |
//! | `meta` | the metadata of a resource, and its map of labels |
//! | `registry` | the features that control planes of different releases tell each other |
//! | `schema` | schemas, derived from the structs of specs, for validation and CRDs |
//! | `templates` | the template languages that users write: Go's and Mustache |
//! | `transition` | the steps of changes that both ends of a call must agree on |
//! | `fault` | the reasons why an accepted resource is not in effect |
//! | `yaml` | reads and writes YAML |

pub mod codec;
pub mod crd;
pub mod defaults;
pub mod descriptor;
pub mod document;
pub mod envoy;
mod fault;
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
pub mod transition;
pub mod violation;
pub mod yaml;

pub use codec::{Codec, DecodeError, Document};
pub use descriptor::{DefinedBy, Descriptor, Form, GatewayRules, KdsFlags, Kind, Scope};
pub use document::json_size::{parsed_json_len, to_bounded_json};
pub use fault::{Expiry, Fault, FaultReason};
pub use identifiers::kri::Kri;
pub use identifiers::{address, instances, jwt, kri, names, sni, spiffe, version};
pub use jiff::Timestamp;
pub use key::Key;
pub use meta::{Labels, Meta};
pub use resource::{Change, Resource, Spec};
pub use templates::{go_template, mustache};
pub use violation::{VIOLATIONS_MAX, Violation, Violations, printable, shortened};
