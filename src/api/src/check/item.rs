//! One occurrence of a problem.

use checks::CheckReport;
use schemars::JsonSchema;
use serde::Serialize;

use crate::control_plane::{NamedResource, UnappliedStatus};

pub(super) type Report = CheckReport<CheckItem>;

/// Where a problem occurs.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
#[serde(default)]
pub(super) struct CheckItem {
    /// The zone; only set by a global control plane.
    #[serde(skip_serializing_if = "String::is_empty")]
    zone: String,
    /// The mesh of the resources.
    #[serde(skip_serializing_if = "String::is_empty")]
    mesh: String,
    /// The proxy on which the resources are not in effect.
    #[serde(skip_serializing_if = "String::is_empty")]
    dataplane: String,
    /// The resources; empty for a problem of a control plane.
    origins: Vec<NamedResource>,
    /// The problem, for people.
    message: String,
}

impl CheckItem {
    pub(super) fn new(zone: &str, message: impl Into<String>) -> Self {
        Self { zone: zone.to_owned(), message: message.into(), ..Self::default() }
    }

    pub(super) fn about(self, kind: model::Kind, mesh: &str, name: &str) -> Self {
        let origin = NamedResource { kind: kind.name.to_owned(), mesh: mesh.to_owned(), name: name.to_owned() };
        Self { mesh: mesh.to_owned(), origins: vec![origin], ..self }
    }
}

impl From<UnappliedStatus> for CheckItem {
    fn from(UnappliedStatus { zone, mesh, dataplane, origins, message, .. }: UnappliedStatus) -> Self {
        Self { zone, mesh, dataplane, origins, message }
    }
}
