//! MeshZoneAddress: the public address of a mesh's zone ingress.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::registered::{SpecType, plain};
use super::rules::{self, MUST_NOT_BE_EMPTY};
use crate::codec::Codec;
use crate::identifiers::names::{is_host, is_unspecified};
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Spec of a MeshZoneAddress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct MeshZoneAddress {
    /// An IP address or a name.
    #[schemars(length(min = 1))]
    pub address: String,
    /// A port.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
}

impl SpecType for MeshZoneAddress {
    derive_schema!(MeshZoneAddress);

    fn check(&self, violations: &mut Violations) {
        if self.address.is_empty() {
            violations.add("spec.address", MUST_NOT_BE_EMPTY);
        } else if is_unspecified(&self.address) {
            violations.add("spec.address", "must not be 0.0.0.0 or ::");
        } else if !is_host(&self.address) {
            violations.add("spec.address", "must be a valid IP address or domain name");
        }
        rules::port(violations, "spec.port", self.port.into());
    }
}

pub(crate) const CODEC: Codec = plain::<MeshZoneAddress>();
