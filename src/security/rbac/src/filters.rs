//! What answers about several meshes may show.

use std::collections::BTreeSet;

use api_types::NamedResource;
use model::kinds::access_role::{AccessRule, AccessVerb};
use serde::{Deserialize, Serialize};

use crate::right::Right;

/// The meshes that a user sees as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MeshFilter {
    All,
    /// They need not exist.
    Only(BTreeSet<String>),
}

impl MeshFilter {
    /// Whether the user sees this mesh.
    pub fn contains(&self, mesh: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(meshes) => meshes.contains(mesh),
        }
    }

    /// Whether the user sees no mesh.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Only(meshes) if meshes.is_empty())
    }
}

/// The resources that a user may read. A global control plane sends it to its zones as JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ReadFilter {
    #[default]
    All,
    Rules(Vec<AccessRule>),
}

impl ReadFilter {
    /// Whether the user may read this resource; with an empty name, all of its kind in its mesh.
    pub fn admits(&self, resource: &NamedResource) -> bool {
        let Self::Rules(rules) = self else { return true };
        resource
            .key()
            .is_some_and(|key| rules.iter().any(|rule| Right::on_key(AccessVerb::Read, &key).is_allowed_by(rule)))
    }
}
