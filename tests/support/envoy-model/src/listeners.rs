//! Listeners: in use, and warming. Both hold their addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::Arc;

use crate::message::{Response, XdsResource};
use crate::parts::Parts;
use crate::references::References;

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
}

impl Listeners {
    pub(crate) fn apply(
        &mut self,
        references: &mut References,
        response: &Response,
        secrets: &BTreeMap<Arc<str>, u64>,
        parts: &Parts,
    ) -> Result<(), String> {
        for name in &response.removed {
            references.remove(self.by_name.remove(name).iter().flat_map(Listener::instances));
            self.warming.remove(name);
        }
        let mut complaints = String::new();
        for resource in &response.resources {
            match self.put(references, resource) {
                // What lacks nothing is in use before the next one of the response comes.
                Ok(()) => self.warm_one(references, &resource.name, secrets, parts),
                Err(complaint) => drop(writeln!(complaints, "{}: {complaint}", resource.name)),
            }
        }
        if complaints.is_empty() { Ok(()) } else { Err(format!("Error adding/updating listener(s) {complaints}")) }
    }

    fn put(&mut self, references: &mut References, resource: &XdsResource) -> Result<(), String> {
        let name = &resource.name;
        let content = &resource.content;
        let listener = self.by_name.get_mut(name);
        let has = |listener: &Option<XdsResource>| listener.as_ref().is_some_and(|has| has.version == resource.version);
        if let Some(listener) = listener {
            if has(&listener.active) {
                references.remove(&listener.warming.take());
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
        if moves && content.address.is_some_and(|address| self.is_taken(references, address, name)) {
            return Err(format!("error adding listener: '{name}' has duplicate address as existing listener"));
        }
        references.add(resource);
        references.remove(&self.by_name.entry(Arc::clone(name)).or_default().warming.replace(resource.clone()));
        self.warming.insert(Arc::clone(name));
        Ok(())
    }

    fn is_taken(&self, references: &References, address: u64, by_other_than: &str) -> bool {
        let own = self.by_name.get(by_other_than).into_iter().flat_map(Listener::instances);
        references.listeners_at(address) > own.filter(|r| r.content.address == Some(address)).count()
    }

    pub(crate) fn warm(&mut self, references: &mut References, secrets: &BTreeMap<Arc<str>, u64>, parts: &Parts) {
        for name in self.warming.clone() {
            self.warm_one(references, &name, secrets, parts);
        }
    }

    fn warm_one(&mut self, references: &mut References, name: &str, secrets: &BTreeMap<Arc<str>, u64>, parts: &Parts) {
        let Some(listener) = self.by_name.get_mut(name) else { return };
        let is_warm = |r: &mut XdsResource| {
            r.content.secrets.iter().all(|name| secrets.contains_key(name))
                && !r.content.parts.iter().any(|(ty, name)| parts.is_awaited(*ty, name))
        };
        let Some(warm) = listener.warming.take_if(is_warm) else { return };
        references.remove(&listener.active.replace(warm));
        self.warming.remove(name);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub(crate) fn warming(&self) -> impl Iterator<Item = &Arc<str>> {
        self.warming.iter()
    }

    pub(crate) fn active(&self) -> impl Iterator<Item = &XdsResource> {
        self.by_name.values().filter_map(|listener| listener.active.as_ref())
    }

    pub(crate) fn version(&self, name: &str) -> Option<u64> {
        self.by_name.get(name).and_then(Listener::newest).map(|newest| newest.version)
    }

    pub(crate) fn versions(&self) -> BTreeMap<Arc<str>, u64> {
        let newest = self.by_name.values().filter_map(Listener::newest);
        newest.map(|resource| (Arc::clone(&resource.name), resource.version)).collect()
    }
}
