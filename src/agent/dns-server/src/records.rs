//! The tables with the names of the mesh.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, PoisonError, RwLock};

use anyhow::{Context, Result};
use serde::Deserialize;

/// Unlike a virtual address, that of an instance changes when its machine is replaced.
const INSTANCE_TTL_S: u32 = 5;

/// The addresses of one name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub(crate) v4: Vec<Ipv4Addr>,
    pub(crate) v6: Vec<Ipv6Addr>,
}

impl FromIterator<IpAddr> for Addresses {
    fn from_iter<T: IntoIterator<Item = IpAddr>>(ips: T) -> Self {
        let mut addresses = Self::default();
        for ip in ips {
            match ip {
                IpAddr::V4(v4) => addresses.v4.push(v4),
                IpAddr::V6(v6) => addresses.v6.push(v6),
            }
        }
        addresses
    }
}

/// The table: lower-case names without the trailing dot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Records {
    names: BTreeMap<String, Addresses>,
    /// Time to live of every record, in seconds.
    pub(crate) ttl: u32,
}

impl Records {
    /// The addresses of a name, whatever its case and with or without the trailing dot.
    pub(crate) fn lookup(&self, name: &str) -> Option<&Addresses> {
        self.names.get(&name.trim_end_matches('.').to_ascii_lowercase())
    }

    pub(crate) fn count_names(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn parse(body: &[u8]) -> Result<Self> {
        let config: Config = serde_json::from_slice(body).context("the DNS configuration is not valid")?;
        let mut names = BTreeMap::new();
        for record in config.records {
            let warn =
                |ip: &str| tracing::warn!(name = record.name, ip, "skipping an invalid IP address in a DNS record");
            let addresses =
                record.ips.iter().filter_map(|ip| ip.parse::<IpAddr>().inspect_err(|_| warn(ip)).ok()).collect();
            names.insert(record.name.trim_end_matches('.').to_ascii_lowercase(), addresses);
        }
        Ok(Self { names, ttl: config.ttl })
    }
}

/// The document that the control plane sends on `/dns`.
#[derive(Deserialize)]
struct Config {
    #[serde(default)]
    records: Vec<Record>,
    #[serde(default)]
    ttl: u32,
}

#[derive(Deserialize)]
struct Record {
    name: String,
    #[serde(default)]
    ips: Vec<String>,
}

/// The tables in force, each replaced as a whole.
#[derive(Clone, Debug, Default)]
pub struct SharedRecords {
    services: Arc<RwLock<Arc<Records>>>,
    instances: Arc<RwLock<Arc<Records>>>,
}

impl SharedRecords {
    /// The names of services.
    pub(crate) fn current(&self) -> Arc<Records> {
        Arc::clone(&self.services.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// The names of instances.
    pub(crate) fn current_instances(&self) -> Arc<Records> {
        Arc::clone(&self.instances.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn replace(&self, records: Records) {
        *self.services.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(records);
    }

    pub fn replace_instances(&self, instances: &BTreeMap<String, IpAddr>) {
        let names = instances.iter().map(|(name, ip)| (name.clone(), [*ip].into_iter().collect())).collect();
        *self.instances.write().unwrap_or_else(PoisonError::into_inner) =
            Arc::new(Records { names, ttl: INSTANCE_TTL_S });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_read_by_family_and_case_does_not_matter() {
        let body = br#"{"records":[{"name":"Web.svc.mesh.local","ips":["241.0.0.1","fd00::1","x"]}],"ttl":30,
                        "extraLabels":{"mesh":"default"}}"#;
        let records = Records::parse(body).unwrap();
        let web = records.lookup("wEB.svc.mesh.local.").unwrap();
        assert_eq!(web.v4, [Ipv4Addr::new(241, 0, 0, 1)]);
        assert_eq!(web.v6, ["fd00::1".parse::<Ipv6Addr>().unwrap()]);
        assert_eq!(records.ttl, 30);
        assert_eq!(records.lookup("other."), None);
    }
}
