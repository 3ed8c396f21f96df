//! MeshZoneAddress: the public address of a mesh's zone ingress.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::registered::{SpecType, plain};
use super::rules::{self, MUST_NOT_BE_EMPTY};
use crate::codec::Codec;
use crate::identifiers::names::{is_host, is_unspecified};
use crate::schema::derive_schema;
use crate::violation::Violations;

/// The address at which other zones reach the ingress of a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct MeshZoneAddress {
    /// The IP address or DNS name that other zones connect to.
    #[schemars(length(min = 1))]
    pub address: String,
    /// The port that other zones connect to.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
}

impl MeshZoneAddress {
    /// A copy with the IP addresses of its name, separated by commas. It is only for [`Self::endpoints`], and cannot be stored.
    #[must_use]
    pub fn resolved(&self, addresses: &[IpAddr]) -> Self {
        Self { address: addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(","), port: self.port }
    }

    /// Its IP addresses, each with the port; none for a name that is not resolved.
    pub fn endpoints(&self) -> impl Iterator<Item = (IpAddr, u16)> {
        self.address.split(',').filter_map(|address| Some((address.parse().ok()?, u16::try_from(self.port).ok()?)))
    }
}

impl SpecType for MeshZoneAddress {
    derive_schema!(MeshZoneAddress);

    fn check(&self, violations: &mut Violations) {
        violations.nest("spec", self.violations());
    }
}

impl MeshZoneAddress {
    pub(super) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.address.is_empty() {
            violations.add("address", MUST_NOT_BE_EMPTY);
        } else if is_unspecified(&self.address) {
            violations.add("address", "must not be 0.0.0.0 or ::");
        } else if !is_host(&self.address) {
            violations.add("address", "must be a valid IP address or domain name");
        }
        rules::port(&mut violations, "port", self.port.into());
        violations
    }
}

pub(crate) const CODEC: Codec = plain::<MeshZoneAddress>();
