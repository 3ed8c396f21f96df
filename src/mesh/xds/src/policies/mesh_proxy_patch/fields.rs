//! The top-level fields that a modification reads or changes. Only these are converted to JSON and back, so a patch of a
//! buffer limit costs the same for a listener with a thousand routes.

use std::collections::BTreeSet;

use model::kinds::mesh_proxy_patch::JsonPatch;
use serde_json::Value;

use crate::json::descriptor;
use crate::wire_format::partition_fields;

/// Names of fields, in either spelling.
#[derive(Debug)]
pub(super) enum TouchedFields<'a> {
    All,
    Named(Vec<&'a str>),
}

impl<'a> TouchedFields<'a> {
    /// Those of a message that is merged into another.
    pub(super) fn from_merge(change: &'a Value) -> Self {
        Self::Named(change.as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect())
    }

    /// Those at which the pointers of the operations begin.
    pub(super) fn from_operations(patches: &'a [JsonPatch]) -> Self {
        let pointers = patches.iter().flat_map(|patch| patch.from.iter().chain([&patch.path]));
        let names = pointers.map(|pointer| pointer.split('/').nth(1).filter(|name| *name != "@type"));
        names.collect::<Option<_>>().map_or(Self::All, Self::Named)
    }

    pub(super) fn has_any(&self, wanted: &[&str]) -> bool {
        match self {
            Self::All => true,
            Self::Named(names) => names.iter().any(|name| wanted.contains(name)),
        }
    }

    /// Splits an encoded message of the type `full_name` into these fields and the others.
    pub(super) fn split(&self, full_name: &str, message: &[u8]) -> (Vec<u8>, Vec<u8>) {
        // The JSON of well-known types does not have their fields.
        let ty = descriptor(full_name).ok().filter(|ty| ty.package_name() != "google.protobuf");
        let (Self::Named(names), Some(ty)) = (self, ty) else { return (message.to_vec(), Vec::new()) };
        let mut numbers = BTreeSet::new();
        for field in
            names.iter().filter_map(|name| ty.get_field_by_json_name(name).or_else(|| ty.get_field_by_name(name)))
        {
            numbers.insert(field.number());
            if let Some(oneof) = field.containing_oneof() {
                numbers.extend(oneof.fields().map(|member| member.number()));
            }
        }
        partition_fields(message, |number| numbers.contains(&number))
    }
}
