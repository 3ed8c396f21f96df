//! The kinds and fields that another replica or zone knows. A control plane ignores a field that it does not know, and that can
//! widen a permission.
//!
//! `previous_schema.txt` records the schema of the previous release, so a new kind, field or enum value needs no entry anywhere.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{LazyLock, OnceLock};

use serde_json::Value;

use super::schema_paths::{RecordedSchema, find_values, list_paths};
use super::{KINDS, MESH_TRAFFIC_PERMISSION, by_name};
use crate::descriptor::{DefinedBy, Form, Kind};
use crate::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};
use crate::resource::Spec;

/// The name by which peers recognize this schema. A patch release does not change the schema.
const OWN_NAME: &str = concat!("schema ", env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"));

/// The new fields and values that the previous release may ignore, because it already behaves as they say.
const HARMLESS: [&str; 4] = [
    "Mesh.mode=Plaintext",
    "MeshExternalAuthorization.skipTcpPorts",
    "MeshRequestAuthentication.skipTcpPorts",
    "MeshTrafficPermission.rules.default.deny.includePlaintext=false",
];

static PREVIOUS: LazyLock<RecordedSchema<'static>> =
    LazyLock::new(|| RecordedSchema::parse(include_str!("previous_schema.txt")));

/// The schema of another replica or zone. The variants are ordered from the most restricted one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerSchema {
    /// The most restricted schema. It is also assumed for a peer that reports none of the others.
    #[default]
    Kuma,
    /// The schema of the previous minor release.
    Previous,
    /// The schema of this release, or a later one.
    Current,
}

impl PeerSchema {
    /// The schema of a peer that reports these names.
    pub fn from_names(names: &[String]) -> Self {
        let is_reported = |name: &str| names.iter().any(|reported| reported == name);
        if is_reported(OWN_NAME) {
            Self::Current
        } else if PREVIOUS.names.iter().all(|name| is_reported(name)) {
            Self::Previous
        } else {
            Self::Kuma
        }
    }

    /// The names that a peer with this schema reports, in alphabetical order. This release also reports those of the previous
    /// one, which would otherwise restrict it.
    pub fn list_names(self) -> Vec<String> {
        let mut names = if self == Self::Kuma { BTreeSet::new() } else { PREVIOUS.names.clone() };
        names.extend((self == Self::Current).then_some(OWN_NAME));
        names.into_iter().map(str::to_owned).collect()
    }

    /// Whether the peer knows a kind.
    pub fn knows_kind(self, kind: Kind) -> bool {
        match self {
            Self::Kuma => kind.defined_by == DefinedBy::Kuma,
            Self::Previous => PREVIOUS.paths.contains(kind.name),
            Self::Current => true,
        }
    }

    /// Whether the peer knows a field that Kuma lacks. `path` is relative to the spec.
    pub fn knows_own_field(self, kind: Kind, path: &str) -> bool {
        match self {
            Self::Kuma => false,
            Self::Previous => PREVIOUS.paths.contains(&format!("{}.{path}", kind.name)),
            Self::Current => true,
        }
    }

    /// The kinds for which [`Self::list_unknown`] can find something.
    pub fn list_incomplete_kinds(self) -> impl Iterator<Item = Kind> {
        KINDS.iter().copied().filter(move |kind| match self {
            Self::Kuma if *kind == MESH_TRAFFIC_PERMISSION => true,
            Self::Kuma | Self::Previous => !self.knows_kind(*kind) || !list_additions(*kind).is_empty(),
            Self::Current => false,
        })
    }

    /// The parts of a spec that the peer does not know, and must not ignore.
    pub fn list_unknown(self, kind: Kind, spec: &Spec) -> Vec<UnknownPart> {
        if self == Self::Current {
            return Vec::new();
        }
        if !self.knows_kind(kind) {
            return vec![UnknownPart::Kind(kind)];
        }
        let mut unknown =
            Vec::from_iter((self == Self::Kuma && has_conditions(spec)).then_some(UnknownPart::Conditions));
        let additions = list_additions(kind);
        if !additions.is_empty() {
            let spec = serde_json::from_str(spec.json()).unwrap_or_default();
            unknown.extend(additions.iter().filter(|path| is_used(path, &spec)).map(|path| UnknownPart::Path(path)));
        }
        unknown
    }
}

/// A part of a resource that a peer does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownPart {
    /// The whole kind.
    Kind(Kind),
    /// The conditions of a MeshTrafficPermission on requests, which Kuma lacks.
    Conditions,
    /// A field as `Kind.field.field`, or an enum value as `Kind.field=Value`.
    Path(&'static str),
}

impl fmt::Display for UnknownPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kind(kind) => write!(f, "the kind {}", kind.name),
            Self::Conditions => f.write_str("conditions of permissions"),
            Self::Path(path) => {
                let (kind, field) = path.split_once('.').unwrap_or_default();
                let parent = if by_name(kind).is_some_and(|kind| kind.form == Form::Spec) { "spec." } else { "" };
                match field.split_once('=') {
                    Some((field, value)) => write!(f, "the value {value} of {parent}{field}"),
                    None => write!(f, "the field {parent}{field}"),
                }
            }
        }
    }
}

fn has_conditions(spec: &Spec) -> bool {
    spec.get::<MeshTrafficPermission>().is_some_and(|spec| spec.entries().any(PermissionEntry::is_conditional))
}

/// The paths of a kind that the previous release lacks. Each kind is compared at its first use, because deriving a schema is slow.
fn list_additions(kind: Kind) -> &'static [String] {
    static ADDITIONS: LazyLock<BTreeMap<Kind, OnceLock<Vec<String>>>> =
        LazyLock::new(|| KINDS.iter().map(|kind| (*kind, OnceLock::new())).collect());
    ADDITIONS.get(&kind).map_or(&[], |paths| paths.get_or_init(|| PREVIOUS.list_missing(&list_paths(kind))))
}

/// Whether a spec has the field or the enum value of this path, other than with a harmless value.
fn is_used(path: &str, spec: &Value) -> bool {
    let (field, wanted) = path.split_once('=').map_or((path, None), |(field, value)| (field, Some(value)));
    let is_harmless = |value: &Value| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        HARMLESS.contains(&field) || HARMLESS.contains(&format!("{field}={text}").as_str())
    };
    find_values(field, spec).into_iter().any(|value| wanted.is_none_or(|wanted| value == wanted) && !is_harmless(value))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;
    use crate::registry::{MESH, MESH_GATEWAY, MESH_REQUEST_AUTHENTICATION};

    fn list_current_paths() -> BTreeSet<String> {
        KINDS.iter().flat_map(|kind| list_paths(*kind)).collect()
    }

    /// With `RECORD_SCHEMA`, this release becomes the previous one: see `docs/develop/release.md`.
    #[test]
    fn the_schema_of_this_release_can_be_recorded() {
        let current = RecordedSchema { names: [OWN_NAME].into(), paths: list_current_paths() };
        let text = current.to_string();
        assert_eq!(RecordedSchema::parse(&text), current);
        if std::env::var_os("RECORD_SCHEMA").is_some() {
            std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/src/registry/previous_schema.txt"), text).unwrap();
        }
    }

    /// For each new line, decide whether it is harmless, and what `zones/src/flow/request_rules.rs` sends to a zone that lacks it.
    #[test]
    fn the_additions_since_the_previous_release_are_reviewed() {
        let additions = PREVIOUS.list_missing(&list_current_paths());
        expect![[r"
            Mesh.mode
            MeshExternalAuthorization.skipTcpPorts
            MeshRequestAuthentication.skipTcpPorts
            MeshTrafficPermission.rules.default.allow.includePlaintext
            MeshTrafficPermission.rules.default.allowWithShadowDeny.includePlaintext
            MeshTrafficPermission.rules.default.deny.includePlaintext"]]
        .assert_eq(&additions.join("\n"));
        for entry in HARMLESS {
            let is_new = |path: &String| entry == path || entry.starts_with(&format!("{path}="));
            assert!(additions.iter().any(is_new), "{entry} is not new: remove it from HARMLESS");
        }
    }

    #[test]
    fn a_peer_that_reports_nothing_usable_is_the_most_restricted() {
        for schema in [PeerSchema::Kuma, PeerSchema::Previous, PeerSchema::Current] {
            assert_eq!(PeerSchema::from_names(&schema.list_names()), schema);
        }
        let previous = PeerSchema::Previous.list_names();
        assert_eq!(PeerSchema::from_names(&previous[1..]), PeerSchema::Kuma);
        assert_eq!(PeerSchema::from_names(&["schema 99.0".to_owned()]), PeerSchema::Kuma);
        assert!(previous.iter().all(|name| PeerSchema::Current.list_names().contains(name)));
    }

    #[test]
    fn unknown_parts_are_named_unless_they_are_harmless() {
        let deny = |entry| json!({"rules": [{"default": {"deny": [entry]}}]});
        let plaintext = "the field spec.rules.default.deny.includePlaintext";
        let conditions = "conditions of permissions";
        for (kind, spec, for_previous, for_kuma) in [
            (MESH, json!({}), "", ""),
            (MESH, json!({"mode": "Plaintext"}), "", ""),
            (MESH, json!({"mode": "Encrypted"}), "the field mode", "the field mode"),
            (MESH_GATEWAY, json!({}), "", "the kind MeshGateway"),
            (MESH_REQUEST_AUTHENTICATION, json!({"skipTcpPorts": true}), "", "the kind MeshRequestAuthentication"),
            (MESH_TRAFFIC_PERMISSION, deny(json!({"method": "GET", "includePlaintext": false})), "", conditions),
            (MESH_TRAFFIC_PERMISSION, deny(json!({"method": "GET", "includePlaintext": true})), plaintext, conditions),
        ] {
            let spec = (kind.codec.decode)(spec).unwrap();
            let found = [PeerSchema::Current, PeerSchema::Previous, PeerSchema::Kuma].map(|schema| {
                let first = schema.list_unknown(kind, &spec).first().map(ToString::to_string);
                assert!(first.is_none() || schema.list_incomplete_kinds().any(|listed| listed == kind));
                first.unwrap_or_default()
            });
            assert_eq!(found, ["", for_previous, for_kuma], "{spec:?}");
        }
    }

    #[test]
    fn a_new_enum_value_counts_only_where_it_is_used() {
        let path = "MeshTimeout.to.targetRef.kind=New";
        for (kind, expected) in [("New", true), ("Mesh", false)] {
            assert_eq!(is_used(path, &json!({"to": [{}, {"targetRef": {"kind": kind}}]})), expected);
        }
        assert_eq!(UnknownPart::Path(path).to_string(), "the value New of spec.to.targetRef.kind");
    }
}
