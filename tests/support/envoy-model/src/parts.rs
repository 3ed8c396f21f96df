//! The filters and routes of listeners, and the runtime layer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::message::{Response, Type, XdsResource};

/// By type and name; `None` if no listener waits for it any longer, although it is missing.
#[derive(Debug, Default)]
pub(crate) struct Parts([BTreeMap<Arc<str>, Option<XdsResource>>; Type::ALL.len()]);

impl Parts {
    /// Takes the resources up to the first invalid one.
    pub(crate) fn apply(&mut self, response: &Response, wanted: &BTreeSet<Arc<str>>) -> Result<(), String> {
        let parts = &mut self.0[response.ty as usize];
        for resource in response.resources.iter().filter(|resource| wanted.contains(&resource.name)) {
            if resource.content.fault.is_some() {
                return Err(resource.content.complaint.clone());
            }
            parts.insert(Arc::clone(&resource.name), Some(resource.clone()));
        }
        parts.extend(response.removed.iter().map(|name| (Arc::clone(name), None)));
        Ok(())
    }

    /// A rejected response ends the wait for all resources of its type.
    pub(crate) fn stop_waiting(&mut self, ty: Type, wanted: &BTreeSet<Arc<str>>) {
        for name in wanted {
            self.0[ty as usize].entry(Arc::clone(name)).or_default();
        }
    }

    pub(crate) fn is_awaited(&self, ty: Type, name: &str) -> bool {
        !self.0[ty as usize].contains_key(name)
    }

    pub(crate) fn get(&self, ty: Type, name: &str) -> Option<&XdsResource> {
        self.0[ty as usize].get(name)?.as_ref()
    }

    pub(crate) fn remove(&mut self, ty: Type, name: &str) {
        self.0[ty as usize].remove(name);
    }

    pub(crate) fn versions(&self, ty: Type) -> BTreeMap<Arc<str>, u64> {
        self.0[ty as usize].values().flatten().map(|part| (Arc::clone(&part.name), part.version)).collect()
    }
}
