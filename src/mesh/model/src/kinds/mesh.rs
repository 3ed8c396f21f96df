//! Mesh: a namespace of dataplanes, services and policies that trust one another.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::proto_json::{is_default, proto_enum};
use super::registered::{SpecType, proto};
use super::rules::one_of;
use super::text_enum::text_enum;
use crate::codec::{Codec, Document};
use crate::resource::{Resource, Spec};
use crate::schema::derive_schema;
use crate::violation::Violations;

/// An isolated group of proxies, services and policies.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Mesh {
    /// What happens to a proxy that no MeshIdentity selects. With `Encrypted` it gets no configuration, and with `Plaintext` it
    /// accepts every caller without mTLS. A new mesh is `Encrypted`, and a write without a mode keeps the stored one. An
    /// imported mesh without a mode is `Plaintext` for the proxies that no MeshIdentity has ever selected.
    pub mode: Option<MeshMode>,
    /// Deprecated. Zones that run Kuma 2 delete their generated MeshServices without it.
    #[serde(alias = "mesh_services")]
    pub mesh_services: Option<MeshServicesUse>,
    /// The kinds of default policies to omit when the mesh is created, such as `MeshRetry`. `*` omits all, but not the
    /// default MeshIdentity.
    #[serde(alias = "skip_creating_initial_policies", skip_serializing_if = "Vec::is_empty")]
    pub skip_creating_initial_policies: Vec<String>,
}

text_enum! {
    /// Whether proxies may run without an identity.
    pub enum MeshMode {
        /// No: all calls between proxies use mTLS.
        Encrypted = "Encrypted",
        /// Yes: a proxy without an identity calls and is called in plaintext.
        Plaintext = "Plaintext",
    }
}

impl MeshMode {
    /// The mode of a Mesh that is created without one, given the setting `defaults.plaintextMeshes`.
    pub fn for_new_mesh(plaintext_meshes: bool) -> Self {
        if plaintext_meshes { Self::Plaintext } else { Self::Encrypted }
    }

    /// The mode in the spec of a Mesh.
    pub fn from_spec(mesh: &Spec) -> Option<&Self> {
        mesh.get::<Mesh>()?.mode.as_ref()
    }
}

/// Whether the spec of a Mesh requires an identity of every proxy. So does a mode that this release does not know.
pub fn is_encrypted(mesh: &Spec) -> bool {
    MeshMode::from_spec(mesh).is_some_and(|mode| *mode != MeshMode::Plaintext)
}

/// Whether somebody has chosen the mode `Plaintext` for a Mesh.
pub fn is_plaintext(mesh: &Resource) -> bool {
    MeshMode::from_spec(&mesh.spec) == Some(&MeshMode::Plaintext)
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
        if let Some(MeshMode::Unknown(text)) = &self.mode {
            violations.add("mode", one_of(text, MeshMode::TEXTS));
        }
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
