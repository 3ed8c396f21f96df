//! Clusters: in use, and warming.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::message::{Response, XdsResource};
use crate::references::References;

/// A cluster that is not in use yet.
#[derive(Debug)]
struct Warming {
    resource: XdsResource,
    needs_endpoints: bool,
    is_slow: bool,
}

#[derive(Debug, Default)]
struct Cluster {
    active: Option<XdsResource>,
    warming: Option<Warming>,
}

impl Cluster {
    fn newest(&self) -> Option<&XdsResource> {
        self.warming.as_ref().map(|warming| &warming.resource).or(self.active.as_ref())
    }

    fn instances(&self) -> impl Iterator<Item = &XdsResource> {
        self.active.iter().chain(self.warming.as_ref().map(|warming| &warming.resource))
    }
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Clusters {
    by_name: BTreeMap<Arc<str>, Cluster>,
    warming: BTreeSet<Arc<str>>,
}

impl Clusters {
    pub(crate) fn apply(&mut self, references: &mut References, response: &Response) -> Result<(), String> {
        let mut complaints = Vec::new();
        for resource in &response.resources {
            if resource.content.fault.is_some() {
                complaints.push(format!("{}: {}", resource.name, resource.content.complaint));
            } else {
                self.put(references, resource);
            }
        }
        for name in &response.removed {
            references.remove(self.by_name.remove(name).iter().flat_map(Cluster::instances));
            self.warming.remove(name);
        }
        let refusal = || Err(format!("Error adding/updating cluster(s) {}", complaints.join(", ")));
        if complaints.is_empty() { Ok(()) } else { refusal() }
    }

    fn put(&mut self, references: &mut References, resource: &XdsResource) {
        let cluster = self.by_name.entry(Arc::clone(&resource.name)).or_default();
        let newest = cluster.newest();
        if newest.is_some_and(|newest| newest.version == resource.version) {
            return;
        }
        references.add(resource);
        references.remove(cluster.warming.as_ref().map(|warming| &warming.resource));
        let needs_endpoints = resource.content.needs_endpoints;
        let is_slow = resource.content.is_slow;
        cluster.warming = Some(Warming { resource: resource.clone(), needs_endpoints, is_slow });
        self.warming.insert(Arc::clone(&resource.name));
    }

    /// Endpoints came, or it was told that there are none.
    pub(crate) fn endpoints_came(&mut self, response: &Response) {
        for name in response.resources.iter().map(|resource| &resource.name).chain(&response.removed) {
            if let Some(warming) = self.by_name.get_mut(name).and_then(|cluster| cluster.warming.as_mut()) {
                warming.needs_endpoints = false;
            }
        }
    }

    pub(crate) fn finish_slow(&mut self) {
        for warming in self.by_name.values_mut().filter_map(|cluster| cluster.warming.as_mut()) {
            warming.is_slow = false;
        }
    }

    pub(crate) fn warm(&mut self, references: &mut References, secrets: &BTreeMap<Arc<str>, u64>) {
        self.warming.retain(|name| {
            let Some(cluster) = self.by_name.get_mut(name) else { return false };
            let is_warm = |warming: &mut Warming| {
                let has_secrets = warming.resource.content.secrets.iter().all(|name| secrets.contains_key(name));
                !warming.needs_endpoints && !warming.is_slow && has_secrets
            };
            let Some(warm) = cluster.warming.take_if(is_warm) else { return true };
            references.remove(&cluster.active.replace(warm.resource));
            false
        });
    }

    pub(crate) fn warming(&self) -> impl Iterator<Item = &Arc<str>> {
        self.warming.iter()
    }

    pub(crate) fn has_slow(&self) -> bool {
        let mut warming = self.by_name.values().filter_map(|cluster| cluster.warming.as_ref());
        warming.any(|warming| warming.is_slow)
    }

    pub(crate) fn is_active(&self, name: &str) -> bool {
        self.by_name.get(name).is_some_and(|cluster| cluster.active.is_some())
    }

    pub(crate) fn version(&self, name: &str) -> Option<u64> {
        self.by_name.get(name).and_then(Cluster::newest).map(|newest| newest.version)
    }

    pub(crate) fn active_version(&self, name: &str) -> Option<u64> {
        Some(self.by_name.get(name)?.active.as_ref()?.version)
    }

    pub(crate) fn versions(&self) -> BTreeMap<Arc<str>, u64> {
        let newest = self.by_name.values().filter_map(Cluster::newest);
        newest.map(|resource| (Arc::clone(&resource.name), resource.version)).collect()
    }
}
