//! Listeners: in use, and warming. Both hold their addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::Arc;

use crate::message::{Response, XdsResource};

#[derive(Debug, Default)]
struct Listener {
    active: Option<XdsResource>,
    warming: Option<XdsResource>,
}

impl Listener {
    fn newest(&self) -> Option<&XdsResource> {
        self.warming.as_ref().or(self.active.as_ref())
    }

    fn instances(&self) -> impl Iterator<Item = &XdsResource> {
        self.active.iter().chain(&self.warming)
    }
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Listeners {
    by_name: BTreeMap<Arc<str>, Listener>,
    warming: BTreeSet<Arc<str>>,
    interest_changed: bool,
}

impl Listeners {
    pub(crate) fn apply(&mut self, response: &Response, secrets: &BTreeMap<Arc<str>, u64>) -> Result<(), String> {
        for name in &response.removed {
            self.interest_changed |= self.by_name.remove(name).is_some();
            self.warming.remove(name);
        }
        let mut complaints = String::new();
        for resource in &response.resources {
            match self.put(resource) {
                // What lacks nothing is in use before the next one of the response comes.
                Ok(()) => self.warm_one(&resource.name, secrets),
                Err(complaint) => drop(writeln!(complaints, "{}: {complaint}", resource.name)),
            }
        }
        if complaints.is_empty() { Ok(()) } else { Err(format!("Error adding/updating listener(s) {complaints}")) }
    }

    fn put(&mut self, resource: &XdsResource) -> Result<(), String> {
        let (name, content) = (&resource.name, &resource.content);
        let listener = self.by_name.get_mut(name);
        let has = |listener: &Option<XdsResource>| listener.as_ref().is_some_and(|has| has.version == resource.version);
        if let Some(listener) = listener {
            if has(&listener.active) {
                self.interest_changed |= listener.warming.take().is_some();
                self.warming.remove(name);
                return Ok(());
            }
            if has(&listener.warming) {
                return Ok(());
            }
        }
        if content.fault.is_some() {
            return Err(content.complaint.clone());
        }
        let newest = self.by_name.get(name).and_then(Listener::newest).map(|newest| &newest.content);
        let moves = newest.is_none_or(|newest| newest.address != content.address);
        if moves && content.address.is_some_and(|address| self.is_taken(address, name)) {
            return Err(format!("error adding listener: '{name}' has duplicate address as existing listener"));
        }
        self.interest_changed |= newest.is_none_or(|newest| !newest.needs_same(content));
        self.by_name.entry(Arc::clone(name)).or_default().warming = Some(resource.clone());
        self.warming.insert(Arc::clone(name));
        Ok(())
    }

    fn is_taken(&self, address: u64, by_other_than: &str) -> bool {
        let others = self.by_name.iter().filter(|(name, _)| &***name != by_other_than);
        others.flat_map(|(_, listener)| listener.instances()).any(|r| r.content.address == Some(address))
    }

    pub(crate) fn warm(&mut self, secrets: &BTreeMap<Arc<str>, u64>) {
        for name in self.warming.clone() {
            self.warm_one(&name, secrets);
        }
    }

    fn warm_one(&mut self, name: &str, secrets: &BTreeMap<Arc<str>, u64>) {
        let Some(listener) = self.by_name.get_mut(name) else { return };
        let is_warm = |r: &mut XdsResource| r.content.secrets.iter().all(|name| secrets.contains_key(name));
        let Some(warm) = listener.warming.take_if(is_warm) else { return };
        let needs_same = listener.active.as_ref().is_none_or(|active| active.content.needs_same(&warm.content));
        self.interest_changed |= !needs_same;
        listener.active = Some(warm);
        self.warming.remove(name);
    }

    /// Whether other secrets may be needed since this was last asked.
    pub(crate) fn take_interest_changed(&mut self) -> bool {
        std::mem::take(&mut self.interest_changed)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub(crate) fn warming(&self) -> impl Iterator<Item = &Arc<str>> {
        self.warming.iter()
    }

    /// Listeners in use, with the clusters to which they lead.
    pub(crate) fn routes(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<str>)> {
        let active = self.by_name.values().filter_map(|listener| listener.active.as_ref());
        active.flat_map(|listener| listener.content.clusters.iter().map(|cluster| (&listener.name, cluster)))
    }

    pub(crate) fn version(&self, name: &str) -> Option<u64> {
        self.by_name.get(name).and_then(Listener::newest).map(|newest| newest.version)
    }

    pub(crate) fn versions(&self) -> BTreeMap<Arc<str>, u64> {
        let newest = self.by_name.values().filter_map(Listener::newest);
        newest.map(|resource| (Arc::clone(&resource.name), resource.version)).collect()
    }

    pub(crate) fn secrets(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.values().flat_map(Listener::instances).flat_map(|resource| &resource.content.secrets)
    }
}
