//! MeshProxyPatch: changes of the Envoy configuration, after everything else.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use super::registered::plain;
use super::target_ref::TargetRef;
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::meta::Labels;

mod rules;

/// Changes the generated Envoy configuration, after all other policies.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct MeshProxyPatch {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration to apply.
    pub default: ProxyPatchConf,
}

/// Changes, made one after the other.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProxyPatchConf {
    /// The changes, in order. Each sets exactly one field. The lists of all policies that apply are combined.
    pub append_modifications: Option<Vec<Modification>>,
}

/// A change of exactly one kind of thing.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Modification {
    /// Changes Envoy clusters.
    pub cluster: Option<ClusterMod>,
    /// Changes Envoy listeners.
    pub listener: Option<ListenerMod>,
    /// Changes the network filters of listeners.
    pub network_filter: Option<FilterMod>,
    /// Changes the HTTP filters of listeners.
    #[serde(rename = "httpFilter")]
    pub http_filter: Option<FilterMod>,
    /// Changes the virtual hosts of route configurations.
    pub virtual_host: Option<VirtualHostMod>,
}

text_enum! {
    /// What is done.
    pub enum ModOperation {
        /// A thing is added.
        Add = "Add",
        /// Things are removed.
        Remove = "Remove",
        /// Things are changed.
        Patch = "Patch",
        /// A filter is put before all others.
        AddFirst = "AddFirst",
        /// A filter is put before another.
        AddBefore = "AddBefore",
        /// A filter is put after another.
        AddAfter = "AddAfter",
        /// A filter is put after all others.
        AddLast = "AddLast",
    }
}

text_enum! {
    /// Operations of JSON patches (RFC 6902).
    pub enum PatchOp {
        /// Adds a value.
        Add = "add",
        /// Removes a value.
        Remove = "remove",
        /// Replaces a value.
        Replace = "replace",
        /// Moves a value.
        Move = "move",
        /// Copies a value.
        Copy = "copy",
    }
}

/// An operation of a JSON patch.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JsonPatch {
    /// The JSON Patch operation.
    pub op: PatchOp,
    /// A JSON pointer to the field, such as `/connectTimeout`.
    pub path: String,
    /// The value for `add` and `replace`.
    pub value: Option<Value>,
    /// A JSON pointer to the source of `move` and `copy`.
    pub from: Option<String>,
}

/// A change of clusters.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterMod {
    /// Selects the Envoy resources to change. Default: all.
    #[serde(rename = "match")]
    pub matched: Option<ClusterMatch>,
    /// The type of the change.
    #[schemars(extend("enum" = ["Add", "Remove", "Patch"]))]
    pub operation: ModOperation,
    /// The Envoy resource to add, or the fields to merge, as YAML.
    pub value: Option<String>,
    /// JSON Patch operations for `Patch`, instead of `value`.
    pub json_patches: Option<Vec<JsonPatch>>,
}

/// Which clusters.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClusterMatch {
    /// The part of the configuration, such as `inbound`, `outbound` or `transparent`.
    pub origin: Option<String>,
    /// The name in Envoy's configuration.
    pub name: Option<String>,
}

/// A change of listeners.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListenerMod {
    /// Selects the Envoy resources to change. Default: all.
    #[serde(rename = "match")]
    pub matched: Option<ListenerMatch>,
    /// The type of the change.
    #[schemars(extend("enum" = ["Add", "Remove", "Patch"]))]
    pub operation: ModOperation,
    /// The Envoy resource to add, or the fields to merge, as YAML.
    pub value: Option<String>,
    /// JSON Patch operations for `Patch`, instead of `value`.
    pub json_patches: Option<Vec<JsonPatch>>,
}

/// Which listeners.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListenerMatch {
    /// The part of the configuration, such as `inbound`, `outbound` or `transparent`.
    pub origin: Option<String>,
    /// The name in Envoy's configuration.
    pub name: Option<String>,
    /// The tags that a listener must have.
    pub tags: Option<Labels>,
}

/// A change of filters.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FilterMod {
    /// Selects the Envoy resources to change. Default: all.
    #[serde(rename = "match")]
    pub matched: Option<FilterMatch>,
    /// The type of the change.
    #[schemars(extend("enum" = ["Remove", "Patch", "AddFirst", "AddBefore", "AddAfter", "AddLast"]))]
    pub operation: ModOperation,
    /// The Envoy resource to add, or the fields to merge, as YAML.
    pub value: Option<String>,
    /// JSON Patch operations for `Patch`, instead of `value`.
    pub json_patches: Option<Vec<JsonPatch>>,
}

/// Which filters.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FilterMatch {
    /// The part of the configuration, such as `inbound`, `outbound` or `transparent`.
    pub origin: Option<String>,
    /// The name in Envoy's configuration.
    pub name: Option<String>,
    /// The name of the listener that has the filter.
    pub listener_name: Option<String>,
    /// The tags that this listener must have.
    pub listener_tags: Option<Labels>,
}

/// A change of virtual hosts.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("required" = ["match", "operation"]))]
pub struct VirtualHostMod {
    /// Selects the virtual hosts to change.
    #[serde(rename = "match", default)]
    pub matched: VirtualHostMatch,
    /// The type of the change.
    #[schemars(extend("enum" = ["Add", "Remove", "Patch"]))]
    pub operation: ModOperation,
    /// The Envoy resource to add, or the fields to merge, as YAML.
    pub value: Option<String>,
    /// JSON Patch operations for `Patch`, instead of `value`.
    pub json_patches: Option<Vec<JsonPatch>>,
}

/// Which virtual hosts.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VirtualHostMatch {
    /// The part of the configuration, such as `inbound`, `outbound` or `transparent`.
    pub origin: Option<String>,
    /// The name in Envoy's configuration.
    pub name: Option<String>,
    /// The name of the route configuration that has the virtual host.
    pub route_configuration_name: Option<String>,
}

pub(crate) const CODEC: Codec = plain::<MeshProxyPatch>();
