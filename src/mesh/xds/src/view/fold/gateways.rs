//! Passes changes of MeshGateways and their Secrets on to their instances.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Fold;
use crate::view::GatewayEntry;

impl Fold<'_> {
    pub(super) fn refresh_gateways(&mut self) {
        let mut instances = BTreeMap::new();
        for key in std::mem::take(&mut self.stale_gateways) {
            let read = self.view.resource(&key).map(|resource| GatewayEntry::read(resource, &self.view, self.before));
            let previous = self.view.gateways.remove(&key);
            match read {
                Some(Ok(gateway)) => self.view.gateways.extend([(key.clone(), Arc::new(gateway))]),
                Some(Err(why)) => self.view.invalid.extend([(key.clone(), why.to_string())]),
                None => {}
            }
            let claiming =
                previous.iter().chain(self.view.gateways.get(&key)).flat_map(|it| self.view.list_claiming(it));
            instances.extend(claiming.map(|entry| (entry.resource.key.clone(), Arc::clone(&entry.resource))));
        }
        instances.iter().for_each(|(key, resource)| self.dataplane(key, Some(resource)));
    }
}
