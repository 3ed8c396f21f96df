//! `GET /check`. Its body is a [`crate::checks::CheckReport`] of these items.

use model::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{NamedResource, UnappliedStatus};

/// Where a problem occurs.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CheckItem {
    /// The zone; only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The mesh of the resources.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// The proxy on which the resources are not in effect.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dataplane: String,
    /// The resources; empty for a problem of a control plane.
    pub origins: Vec<NamedResource>,
    /// The problem, for people.
    pub message: String,
    /// For calls that fail or are slow: where, an example, the policy, and what changed before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<crate::ProblemDetail>,
    /// When it began, in RFC 3339; absent if that is unknown.
    #[schemars(with = "Option<String>")]
    pub since: Option<Timestamp>,
    /// With `items`: how many more occurrences have the same causes, on any proxy.
    pub similar: Option<usize>,
    /// Set for a problem of calls.
    #[serde(skip)]
    pub calls: Option<std::sync::Arc<crate::ProblemScope>>,
}

impl CheckItem {
    /// A problem of a control plane. `zone` is empty for the one that responds.
    pub fn new(zone: &str, message: impl Into<String>) -> Self {
        Self { zone: zone.to_owned(), message: message.into(), ..Self::default() }
    }

    /// The mesh of the resources, or the Mesh that is itself the resource; empty for a problem of a control plane.
    pub fn find_mesh(&self) -> &str {
        let mesh = self.origins.iter().find(|origin| origin.kind == model::registry::MESH.name);
        mesh.filter(|_| self.mesh.is_empty()).map_or(&self.mesh, |origin| &origin.name)
    }

    /// Names the resource that has the problem.
    #[must_use]
    pub fn about(self, kind: model::Kind, mesh: &str, name: &str) -> Self {
        let origin = NamedResource { kind: kind.name.to_owned(), mesh: mesh.to_owned(), name: name.to_owned() };
        Self { mesh: mesh.to_owned(), origins: vec![origin], ..self }
    }
}

impl From<UnappliedStatus> for CheckItem {
    fn from(UnappliedStatus { zone, mesh, dataplane, origins, message, since, .. }: UnappliedStatus) -> Self {
        Self { zone, mesh, dataplane, origins, message, since, ..Self::default() }
    }
}
