//! Chooses IPv6 ranges for virtual addresses in an IPv6 cluster, whose Pods may have no route for IPv4.
//!
//! All replicas see the same cluster and store, so they choose alike. The leader records the ranges, which makes the choice final.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use anyhow::Result;
use controllers::vips::vips;
use server::interfaces::interface_addresses;
use settings::{Setting, SettingsTree, keys};
use store::State;

use crate::defaults::recorded_ranges;
use crate::settings::{Settings, checked};

/// The defaults, which are unique local addresses (RFC 4193).
const RANGES: [(Setting<str>, &str); 3] = [
    (keys::IPAM_MESH_SERVICE_CIDR, "fd6b:756d:6100:1::/64"),
    (keys::IPAM_MESH_EXTERNAL_SERVICE_CIDR, "fd6b:756d:6100:2::/64"),
    (keys::IPAM_MESH_MULTI_ZONE_SERVICE_CIDR, "fd6b:756d:6100:3::/64"),
];

/// The IP families of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClusterFamilies {
    /// IPv4 only, or dual-stack with IPv4 as the primary family.
    Ipv4First,
    /// Services have IPv6 addresses by default, but this Pod has IPv4 too.
    Ipv6First,
    Ipv6Only,
}

impl ClusterFamilies {
    fn detect() -> Self {
        // The cluster IP of the API server has the primary family. Outside a Pod nothing is known about the cluster.
        let Ok(api_server) = std::env::var("KUBERNETES_SERVICE_HOST") else { return Self::Ipv4First };
        let own: Vec<_> = interface_addresses().map(|(_, ip)| ip).filter(|ip| !ip.is_loopback()).collect();
        if !own.is_empty() && own.iter().all(IpAddr::is_ipv6) {
            Self::Ipv6Only
        } else if api_server.parse::<Ipv6Addr>().is_ok() {
            Self::Ipv6First
        } else {
            Self::Ipv4First
        }
    }
}

/// The settings with IPv6 defaults for `ipam.*.cidr`, if the cluster needs them.
pub(crate) fn with_ipv6_ranges(settings: Arc<Settings>, state: &State) -> Result<Arc<Settings>> {
    let ranges = choose(&settings.tree, state, ClusterFamilies::detect());
    if ranges.is_empty() {
        return Ok(settings);
    }
    let mut tree = settings.tree.clone();
    for (setting, range) in ranges {
        tracing::info!(%setting, range, "this is an IPv6 cluster, so virtual addresses are IPv6");
        tree.set(setting, range);
    }
    Ok(Arc::new(checked(tree)?))
}

fn choose(tree: &SettingsTree, state: &State, families: ClusterFamilies) -> Vec<(Setting<str>, &'static str)> {
    let recorded = recorded_ranges(state);
    // Kuma records no ranges.
    let is_in_use = |setting: Setting<str>| {
        let Ok(range) = tree.get(setting).parse::<ipnet::IpNet>() else { return false };
        state
            .iter()
            .flat_map(|resource| vips(resource))
            .any(|ip| ip.parse().is_ok_and(|ip: IpAddr| range.contains(&ip)))
    };
    let is_new = || {
        recorded.is_empty()
            && !RANGES.iter().any(|(setting, _)| !tree.is_configured(setting.path()) && is_in_use(*setting))
    };
    let needs_ipv6 = |range: &str| match families {
        ClusterFamilies::Ipv4First => false,
        ClusterFamilies::Ipv6First => recorded.contains(range) || is_new(),
        ClusterFamilies::Ipv6Only => true,
    };
    RANGES.into_iter().filter(|(setting, range)| !tree.is_configured(setting.path()) && needs_ipv6(range)).collect()
}

#[cfg(test)]
mod tests {
    use model::kinds::config::VIRTUAL_RANGES;
    use model::registry::{CONFIG, MESH_SERVICE};
    use model::{Key, Meta, Resource, Timestamp};
    use serde_json::json;

    use super::ClusterFamilies::{Ipv4First, Ipv6First, Ipv6Only};
    use super::*;

    #[test]
    fn ipv6_is_chosen_unless_ipv4_addresses_are_configured_or_work_already() {
        let record = |ranges: &str| Resource {
            key: Key::global(CONFIG, VIRTUAL_RANGES),
            meta: Meta::new(Timestamp::UNIX_EPOCH),
            spec: CONFIG.codec.admit(json!({"config": ranges})).unwrap(),
            status: None,
        };
        let of_kuma = Resource {
            key: Key::new(MESH_SERVICE, "m", "web"),
            spec: MESH_SERVICE.codec.admit(json!({"selector": {}})).unwrap(),
            status: Some((MESH_SERVICE.codec.decode_status)(json!({"vips": [{"ip": "241.0.0.1"}]})).unwrap()),
            ..record("")
        };
        let chosen = RANGES.map(|(_, range)| range).join(" ");
        for (families, stored, variable, expected) in [
            (Ipv4First, None, "", 0),
            (Ipv6Only, None, "", 3),
            (Ipv6Only, Some(record("241.0.0.0/8")), "", 3),
            (Ipv6Only, None, "KUMA_IPAM_MESH_SERVICE_CIDR", 2),
            (Ipv6First, None, "", 3),
            (Ipv6First, Some(record(&chosen)), "", 3),
            (Ipv6First, Some(record("241.0.0.0/8")), "", 0),
            (Ipv6First, Some(of_kuma), "", 0),
        ] {
            let lookup = |name: &str| (name == variable).then(|| "241.0.0.0/8".to_owned());
            let tree = crate::settings::load(None, &lookup).unwrap().settings.tree;
            let state = State::restore(store::Revision::default(), stored.clone());
            assert_eq!(choose(&tree, &state, families).len(), expected, "{families:?}, {stored:?}, {variable}");
        }
    }
}
