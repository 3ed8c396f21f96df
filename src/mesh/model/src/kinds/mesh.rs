//! Mesh: a namespace of dataplanes, services and policies that trust one another.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::proto_json::{is_default, proto_enum};
use super::registered::{SpecType, proto};
use crate::codec::{Codec, Document};
use crate::schema::derive_schema;
use crate::violation::Violations;

/// An isolated group of proxies, services and policies.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Mesh {
    /// Deprecated. Zones that run Kuma 2 delete their generated MeshServices without it.
    #[serde(alias = "mesh_services")]
    pub mesh_services: Option<MeshServicesUse>,
    /// The kinds of default policies to omit when the mesh is created, such as `MeshRetry`. `*` omits all.
    #[serde(alias = "skip_creating_initial_policies", skip_serializing_if = "Vec::is_empty")]
    pub skip_creating_initial_policies: Vec<String>,
}

/// How zones that run Kuma 2 use MeshServices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MeshServicesUse {
    /// Only `Exclusive` is valid.
    #[serde(skip_serializing_if = "is_default")]
    pub mode: MeshServicesMode,
}

proto_enum! {
    /// The modes of Kuma 2.
    pub enum MeshServicesMode {
        /// No MeshServices.
        #[default]
        Disabled = "Disabled" 0,
        /// MeshServices and `kuma.io/service` tags.
        Everywhere = "Everywhere" 1,
        /// MeshServices only for proxies that list them.
        ReachableBackends = "ReachableBackends" 2,
        /// Only MeshServices, as in Kuma 3.
        Exclusive = "Exclusive" 3,
    }
}

impl SpecType for Mesh {
    derive_schema!(Mesh);

    fn check(&self, violations: &mut Violations) {
        if self.mesh_services.is_some_and(|services| services.mode != MeshServicesMode::Exclusive) {
            violations.add("meshServices.mode", "must be Exclusive: Kuma 3 has no other mode");
        }
    }

    fn warnings(&self, _: &Document<'_>) -> Vec<String> {
        let warning = "meshServices is deprecated: remove it when no zone runs Kuma 2";
        self.mesh_services.iter().map(|_| warning.to_owned()).collect()
    }
}

pub(crate) const CODEC: Codec = proto::<Mesh>();
