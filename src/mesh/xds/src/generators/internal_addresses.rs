//! Source addresses that HTTP connection managers treat as internal.
//!
//! Envoy takes the address from the header `x-forwarded-for`, which the client chooses. It obeys the headers `x-envoy-*` of
//! an internal request: these repeat it, change its timeouts, and create statistics that are never freed.

use model::address::is_ipv6;

use crate::envoy::core::CidrRange;
use crate::envoy::{UInt32Value, hcm};

/// An address range in Envoy's form.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct InternalRange {
    pub address: String,
    /// Prefix length in bits.
    pub prefix_len: u32,
}

/// Ranges of internal addresses (`ipam.knownInternalCIDRs`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct InternalAddresses(Vec<InternalRange>);

impl InternalAddresses {
    /// These ranges, or the loopback addresses if there are none.
    pub fn new(ranges: Vec<InternalRange>) -> Self {
        if ranges.is_empty() { Self::loopback() } else { Self(ranges) }
    }

    /// No request is internal.
    pub fn none() -> Self {
        Self(Vec::new())
    }

    /// Only the loopback addresses.
    pub fn loopback() -> Self {
        Self::parse(&["127.0.0.1/32", "::1/128"])
    }

    /// Parses ranges of the form `address/length`. Invalid ones are ignored.
    pub fn parse<S: AsRef<str>>(ranges: &[S]) -> Self {
        let range = |text: &S| {
            let net: ipnet::IpNet = text.as_ref().parse().ok()?;
            Some(InternalRange { address: net.addr().to_string(), prefix_len: u32::from(net.prefix_len()) })
        };
        Self::new(ranges.iter().filter_map(range).collect())
    }

    /// The ranges for a proxy. Without IPv6 support the IPv6 ranges are left out.
    #[must_use]
    pub fn for_proxy(&self, ipv6: bool) -> Self {
        Self(self.0.iter().filter(|range| ipv6 || !is_ipv6(&range.address)).cloned().collect())
    }

    /// Envoy's message; `None` without ranges, because an empty list means all private addresses.
    pub fn to_message(&self) -> Option<hcm::http_connection_manager::InternalAddressConfig> {
        let range = |range: &InternalRange| CidrRange {
            address_prefix: range.address.clone(),
            prefix_len: Some(UInt32Value { value: range.prefix_len }),
        };
        (!self.0.is_empty()).then(|| hcm::http_connection_manager::InternalAddressConfig {
            unix_sockets: false,
            cidr_ranges: self.0.iter().map(range).collect(),
        })
    }
}

impl Default for InternalAddresses {
    /// The private ranges of RFC 1918 and RFC 4193, and loopback.
    fn default() -> Self {
        Self::parse(&[
            "10.0.0.0/8",
            "192.168.0.0/16",
            "172.16.0.0/12",
            "fc00::/7",
            "fd00::/8",
            "127.0.0.1/32",
            "::1/128",
        ])
    }
}
