//! The node metadata with which a control plane describes itself in KDS requests.

use std::collections::{BTreeSet, HashMap};

use envoy_types::pb::google::protobuf::value::Kind;
use envoy_types::pb::google::protobuf::{ListValue, Struct, Value};
use model::kinds::zone_insight::KumaCpVersion;
use prost::Message;
use wire::kds::Node;

/// Feature flag: the control plane adds a hash to the names of copies.
pub(crate) const HASH_SUFFIX: &str = "hash-suffix";
/// Feature flag: the control plane understands HostnameGenerators for MeshMultiZoneServices.
pub(crate) const MULTI_ZONE_GENERATORS: &str = "hg-mz-selector";
/// Feature flag: the control plane accepts producer policies from other zones.
pub(crate) const PRODUCER_POLICIES: &str = "producer-policy-flow";
const ZONE_TOKEN: &str = "zone-token";

/// The identity, version and features of a control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeMetadata {
    /// The ID of the instance that sends the request.
    pub(crate) instance: String,
    pub(crate) version: KumaCpVersion,
    /// The configuration of the control plane as JSON, without secrets.
    pub(crate) config: String,
    /// The optional protocol features that the control plane supports.
    pub(crate) features: BTreeSet<String>,
}

impl NodeMetadata {
    /// Builds the metadata of this control plane, with the features of this release.
    pub(crate) fn own(instance: &str, version: &str, config: &str) -> Self {
        let features = [ZONE_TOKEN, HASH_SUFFIX, MULTI_ZONE_GENERATORS, PRODUCER_POLICIES];
        Self {
            instance: instance.to_owned(),
            version: KumaCpVersion { version: version.to_owned(), ..KumaCpVersion::default() },
            config: config.to_owned(),
            features: features.map(str::to_owned).into(),
        }
    }

    /// Builds the xDS node. As in Kuma, the node ID is the zone's name, even when the global control plane sends the request.
    pub(super) fn node(&self, zone: &str) -> Node {
        let version = [
            ("version", &self.version.version),
            ("gitTag", &self.version.git_tag),
            ("gitCommit", &self.version.git_commit),
            ("buildDate", &self.version.build_date),
        ];
        let features = self.features.iter().map(|feature| text(feature)).collect();
        let metadata = [
            ("version", fields([("kumaCp", fields(version.map(|(name, value)| (name, text(value)))))])),
            ("config", text(&self.config)),
            ("control-plane-id", text(&self.instance)),
            ("features", value(Kind::ListValue(ListValue { values: features }))),
        ];
        Node { id: zone.to_owned(), metadata: structure(metadata).encode_to_vec() }
    }

    /// Reads the metadata of a node. Fields that are missing or have the wrong type are left empty.
    pub(crate) fn read(node: Option<&Node>) -> Self {
        let empty = Struct::default();
        let metadata = &node.and_then(|node| Struct::decode(&*node.metadata).ok()).unwrap_or_default();
        let version = child(child(metadata, "version").unwrap_or(&empty), "kumaCp").unwrap_or(&empty);
        let features = match kind(metadata, "features") {
            Some(Kind::ListValue(list)) => {
                list.values.iter().filter_map(|value| as_text(value.kind.as_ref())).collect()
            }
            _ => BTreeSet::new(),
        };
        let read_text = |metadata, name| as_text(kind(metadata, name)).unwrap_or_default();
        Self {
            instance: read_text(metadata, "control-plane-id"),
            version: KumaCpVersion {
                version: read_text(version, "version"),
                git_tag: read_text(version, "gitTag"),
                git_commit: read_text(version, "gitCommit"),
                build_date: read_text(version, "buildDate"),
                kuma_cp_global_compatible: false,
            },
            config: read_text(metadata, "config"),
            features,
        }
    }
}

fn value(kind: Kind) -> Value {
    Value { kind: Some(kind) }
}

fn text(text: &str) -> Value {
    value(Kind::StringValue(text.to_owned()))
}

fn fields<const N: usize>(values: [(&str, Value); N]) -> Value {
    value(Kind::StructValue(structure(values)))
}

fn structure<const N: usize>(values: [(&str, Value); N]) -> Struct {
    Struct { fields: HashMap::from(values.map(|(name, value)| (name.to_owned(), value))) }
}

fn kind<'a>(fields: &'a Struct, name: &str) -> Option<&'a Kind> {
    fields.fields.get(name)?.kind.as_ref()
}

fn child<'a>(fields: &'a Struct, name: &str) -> Option<&'a Struct> {
    match kind(fields, name)? {
        Kind::StructValue(child) => Some(child),
        _ => None,
    }
}

fn as_text(kind: Option<&Kind>) -> Option<String> {
    match kind? {
        Kind::StringValue(text) => Some(text.clone()),
        _ => None,
    }
}
