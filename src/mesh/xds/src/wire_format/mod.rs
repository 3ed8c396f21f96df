//! Works on the protobuf bytes of Envoy's messages without decoding them.

pub(crate) mod canonical;
pub(crate) mod tables;
mod top_level;

pub(crate) use top_level::{has_health_checks, listener_address, partition_fields, selects_by_labels, without_filters};
