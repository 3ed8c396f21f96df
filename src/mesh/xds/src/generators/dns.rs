//! DNS names of destinations, for the DNS server of kuma-dp.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use model::Labels;
use serde::Serialize;

use super::dynamic_config::{self, HashedDocument, ListenerLocation};
use crate::resource_set::ResourceSet;

/// Time to live of DNS answers, in seconds.
const TTL_S: u32 = 30;

/// Dataplane labels that the document contains.
pub const LABELS: [&str; 3] = ["kuma.io/zone", "kuma.io/workload", "k8s.kuma.io/namespace"];

/// A virtual address with its names.
#[derive(Clone, Copy, Debug)]
pub struct VipDomains<'a> {
    pub address: &'a str,
    pub domains: &'a [String],
}

#[derive(Serialize)]
struct Record<'a> {
    name: &'a str,
    ips: Vec<String>,
}

/// In the order of their names, as Kuma writes them: the document's hash is its version.
#[derive(Serialize)]
struct ExtraLabels<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    k8s_kuma_io_namespace: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    kuma_io_zone: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    kuma_workload: &'a str,
    mesh: &'a str,
}

/// The start of the document. It is the same for all workloads with the same destinations.
#[derive(Debug)]
pub struct DnsRecords(HashedDocument);

impl DnsRecords {
    /// The records for the `vips` that are among the addresses of the proxy's outbounds. If two destinations have the same name,
    /// the later one wins. With `ipv6_mapped`, names also resolve to the IPv4-mapped IPv6 address.
    pub fn new<'a>(
        outbound_addresses: &BTreeSet<&str>,
        ipv6_mapped: bool,
        vips: impl IntoIterator<Item = VipDomains<'a>>,
    ) -> Self {
        Self::with_shared_names(outbound_addresses, ipv6_mapped, vips, [])
    }

    /// Like [`Self::new`], with more names. One that several of `shared` have resolves to all their addresses.
    pub fn with_shared_names<'a>(
        outbound_addresses: &BTreeSet<&str>,
        ipv6_mapped: bool,
        vips: impl IntoIterator<Item = VipDomains<'a>>,
        shared: impl IntoIterator<Item = VipDomains<'a>>,
    ) -> Self {
        let mut records: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for vip in shared.into_iter().filter(|vip| outbound_addresses.contains(vip.address)) {
            for domain in vip.domains {
                records.entry(domain).or_default().extend(addresses(vip.address, ipv6_mapped));
            }
        }
        for vip in vips.into_iter().filter(|vip| outbound_addresses.contains(vip.address)) {
            for domain in vip.domains {
                records.insert(domain, addresses(vip.address, ipv6_mapped));
            }
        }
        let records: Vec<_> = records.into_iter().map(|(name, ips)| Record { name, ips }).collect();
        // The types have only texts and lists, so JSON can represent them.
        let records = serde_json::to_string(&records).unwrap_or_default();
        Self(format!(r#"{{"records":{records},"ttl":{TTL_S},"extraLabels":"#).into())
    }

    /// Adds the whole document for a Dataplane with these labels.
    pub fn serve(&self, set: &mut ResourceSet, place: ListenerLocation<'_>, mesh: &str, labels: &Labels) {
        let [zone, workload, namespace] = LABELS.map(|label| labels.get(label).map_or("", String::as_str));
        let labels =
            ExtraLabels { k8s_kuma_io_namespace: namespace, kuma_io_zone: zone, kuma_workload: workload, mesh };
        dynamic_config::add(
            set,
            place,
            "dns",
            self.0.with(&(serde_json::to_string(&labels).unwrap_or_default() + "}")),
        );
    }
}

fn addresses(vip: &str, ipv6_mapped: bool) -> Vec<String> {
    let mapped = match vip.parse() {
        Ok(IpAddr::V4(v4)) if ipv6_mapped => Some(mapped(v4)),
        Ok(IpAddr::V4(_) | IpAddr::V6(_)) | Err(_) => None,
    };
    std::iter::once(vip.to_owned()).chain(mapped).collect()
}

/// The IPv4-mapped address in hexadecimal form, because not all resolvers accept the dotted one.
fn mapped(v4: Ipv4Addr) -> String {
    let [a, b, c, d] = v4.octets();
    format!("::ffff:{:x}:{:x}", u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]))
}
