//! Finds the nested messages and maps in Envoy's message types from their descriptors.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorSet};

/// Index of a message type in the tables.
pub(crate) type TypeId = usize;

/// The nested messages of a message type.
#[derive(Debug, Default)]
pub(crate) struct MessageType {
    /// Numbers and types of the fields that are messages.
    fields: Vec<(u32, TypeId)>,
    /// Whether it is `google.protobuf.Any`.
    pub(crate) is_any: bool,
    pub(super) is_map_entry: bool,
    /// Whether it can contain a map or an `Any`.
    pub(super) can_have_maps: bool,
}

impl MessageType {
    /// The type of a field, if it is a message.
    pub(crate) fn field(&self, number: u32) -> Option<TypeId> {
        self.fields.iter().find(|(own, _)| *own == number).map(|(_, ty)| *ty)
    }
}

/// All message types.
#[derive(Debug, Default)]
pub(crate) struct Tables {
    types: Vec<MessageType>,
    by_name: BTreeMap<String, TypeId>,
}

static TABLES: LazyLock<Tables> = LazyLock::new(|| Tables::read(crate::json::DESCRIPTORS));

impl Tables {
    /// The tables of Envoy's API.
    pub(crate) fn get() -> &'static Self {
        &TABLES
    }

    pub(crate) fn by_id(&self, id: TypeId) -> Option<&MessageType> {
        self.types.get(id)
    }

    /// The type with this name.
    pub(crate) fn by_name(&self, full_name: &str) -> Option<TypeId> {
        self.by_name.get(full_name).copied()
    }

    fn read(descriptors: &[u8]) -> Self {
        let Ok(set) = FileDescriptorSet::decode(descriptors) else { return Self::default() };
        let mut messages = BTreeMap::new();
        for file in set.file {
            let package = file.package().to_owned();
            for message in file.message_type {
                collect(&package, message, &mut messages);
            }
        }
        Self::from_messages(&messages)
    }

    fn from_messages(messages: &BTreeMap<String, Fields>) -> Self {
        let holders = holders(messages);
        let by_name: BTreeMap<String, TypeId> = messages.keys().cloned().zip(0..).collect();
        let types = messages.iter().map(|(name, message)| MessageType {
            fields: message.fields.iter().filter_map(|(number, ty)| Some((*number, *by_name.get(ty)?))).collect(),
            is_any: name == ANY,
            is_map_entry: message.is_map_entry,
            can_have_maps: holders.binary_search(&name).is_ok(),
        });
        Self { types: types.collect(), by_name }
    }
}

const ANY: &str = "google.protobuf.Any";

/// The message-typed fields of a message type: number and type.
struct Fields {
    fields: Vec<(u32, String)>,
    is_map_entry: bool,
}

fn collect(scope: &str, message: DescriptorProto, messages: &mut BTreeMap<String, Fields>) {
    let name = format!("{scope}.{}", message.name());
    let fields = message.field.iter().filter(|field| field.r#type() == Type::Message);
    let fields = fields.map(|field| {
        (u32::try_from(field.number()).unwrap_or_default(), field.type_name().trim_start_matches('.').to_owned())
    });
    let is_map_entry = message.options.as_ref().is_some_and(|options| options.map_entry());
    messages.insert(name.clone(), Fields { fields: fields.collect(), is_map_entry });
    for nested in message.nested_type {
        collect(&name, nested, messages);
    }
}

/// Names of all types that can contain a map or an `Any`, in order.
fn holders(messages: &BTreeMap<String, Fields>) -> Vec<&String> {
    let mut users: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for (name, fields) in messages {
        for (_, ty) in &fields.fields {
            users.entry(ty).or_default().push(name);
        }
    }
    let is_root = |(name, fields): &(&String, &Fields)| fields.is_map_entry || name.as_str() == ANY;
    let mut found: BTreeMap<&String, ()> = BTreeMap::new();
    let mut pending: Vec<&String> = messages.iter().filter(is_root).map(|(name, _)| name).collect();
    while let Some(name) = pending.pop() {
        if found.insert(name, ()).is_none() {
            pending.extend(users.get(name.as_str()).into_iter().flatten());
        }
    }
    found.into_keys().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_without_maps_are_known() {
        let has_maps = |name| Tables::get().by_id(Tables::get().by_name(name).unwrap()).unwrap().can_have_maps;
        assert!(has_maps("envoy.config.cluster.v3.Cluster") && has_maps("google.protobuf.Struct"));
        assert!(!has_maps("envoy.config.core.v3.SocketAddress") && !has_maps("google.protobuf.Duration"));
    }
}
