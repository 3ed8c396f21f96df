//! Decides which listeners of services Envoy has, and under which names.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::Instant;

use super::parts::PartNames;
use super::shell::{Shell, rename};
use crate::messages::{DiscoveryRequest, DiscoveryResponse, FILTERS, LISTENERS, ROUTES, ResourceId};

/// The nonce of the responses that only remove kept listeners.
const OWN_NONCE: &str = "kept-listeners";
/// How long the connections to a deleted Service wait for it to be created again.
pub(super) const RETURN_WAIT: Duration = Duration::from_secs(10);

/// The facts about an address that decide whether its listener is kept.
pub(super) trait AddressUse {
    /// Whether Envoy runs its listener.
    fn is_loaded(&self, address: SocketAddr) -> bool;
    /// Whether the workload has a connection to it.
    fn is_connected(&self, address: SocketAddr) -> bool;
}

/// The state of one Envoy process.
#[derive(Default)]
pub(super) struct ListenerTable {
    /// The listeners that Envoy has as the control plane has sent them, by name. Each has its version.
    unchanged: BTreeMap<String, (Shell, String)>,
    /// All other listeners of services.
    kept: Vec<KeptListener>,
    parts: PartNames,
    /// Whether Envoy has requested listeners on this stream.
    is_open: bool,
    /// Envoy's names of the listeners in each unanswered response, by its nonce.
    unanswered: BTreeMap<String, Vec<String>>,
    /// The requests that the control plane must get before the next one of Envoy.
    pub(super) own_requests: Vec<DiscoveryRequest>,
}

struct KeptListener {
    /// The name and the version that Envoy has.
    id: ResourceId,
    /// The name after which its filters and routes are named in Envoy.
    parts: String,
    shell: Shell,
    source: Source,
}

/// The listener of the control plane that a kept one stands for.
enum Source {
    Current(Box<NewListener>),
    /// There has been none since this time.
    Removed(Instant),
}

/// The listener of a service in a response.
struct NewListener {
    id: ResourceId,
    shell: Shell,
    resource: Bytes,
}

impl KeptListener {
    fn stands_for(&self, name: &str) -> bool {
        matches!(&self.source, Source::Current(source) if source.id.name == name)
    }
}

impl Source {
    /// Copies the resource, because a slice would keep the whole response in memory.
    fn from_listener(listener: NewListener) -> Self {
        Self::Current(Box::new(NewListener { resource: Bytes::copy_from_slice(&listener.resource), ..listener }))
    }
}

impl ListenerTable {
    pub(super) fn open_stream(&mut self) {
        self.is_open = false;
        self.unanswered.clear();
        self.parts.open_stream();
    }

    /// Whether [`Self::release_idle`] may have something to remove.
    pub(super) fn has_removed(&self) -> bool {
        self.is_open && self.kept.iter().any(|kept| matches!(kept.source, Source::Removed(_)))
    }

    /// A request of Envoy with the names of the control plane, which ignores the nonces that are not its own.
    pub(super) fn translate_request(&mut self, encoded: Bytes) -> Bytes {
        let mut request = DiscoveryRequest::decode(encoded.clone()).unwrap_or_default();
        let has_changed = match &*request.type_url {
            FILTERS | ROUTES => {
                let has_renames = self.parts.has_renames();
                self.parts.translate_request(&mut request);
                has_renames
            }
            LISTENERS if !std::mem::replace(&mut self.is_open, true) => {
                self.translate_versions(&mut request.initial_versions);
                true
            }
            LISTENERS => {
                let sent = self.unanswered.remove(&request.nonce).filter(|_| request.error.is_some());
                sent.iter().flatten().for_each(|name| self.distrust(name));
                false
            }
            _ => false,
        };
        if has_changed { request.encode_to_vec().into() } else { encoded }
    }

    /// Forgets the listeners that Envoy has not got, and reports each kept one as its source.
    fn translate_versions(&mut self, versions: &mut BTreeMap<String, String>) {
        self.unchanged.retain(|name, (_, version)| versions.get(name) == Some(version));
        self.kept.retain(|kept| versions.get(&kept.id.name) == Some(&kept.id.version));
        self.kept.iter().for_each(|kept| _ = versions.remove(&kept.id.name));
        for kept in &self.kept {
            if let Source::Current(source) = &kept.source {
                versions.insert(source.id.name.clone(), source.id.version.clone());
            }
        }
    }

    /// Envoy may have rejected this listener.
    fn distrust(&mut self, name: &str) {
        let kept = self.kept.iter_mut().filter(|kept| kept.id.name == name).map(|kept| &mut kept.shell);
        kept.chain(self.unchanged.get_mut(name).map(|(shell, _)| shell)).for_each(|shell| shell.shape = None);
    }

    /// A response of the control plane with the names of Envoy.
    pub(super) fn translate_response(&mut self, encoded: Bytes, addresses: &impl AddressUse) -> Bytes {
        let mut response = DiscoveryResponse::decode(encoded.clone()).unwrap_or_default();
        match &*response.type_url {
            LISTENERS => self.translate_listeners(&mut response, addresses),
            FILTERS | ROUTES if self.parts.has_renames() => self.parts.translate_response(&mut response),
            _ => return encoded,
        }
        response.encode_to_vec().into()
    }

    fn translate_listeners(&mut self, response: &mut DiscoveryResponse, addresses: &impl AddressUse) {
        response.removed.retain(|name| !self.mark_removed(name));
        let mut listeners = Vec::new();
        for resource in std::mem::take(&mut response.resources) {
            let id = ResourceId::read(&resource);
            let shell = Shell::read(&id.name, &resource);
            let has_moved = |old: &Shell| shell.as_ref().is_none_or(|new| new.address != old.address);
            let unchanged = self.unchanged.get(&id.name).map(|(old, _)| old);
            if unchanged
                .is_some_and(|old| has_moved(old) && old.is_at_cluster_ip && addresses.is_connected(old.address))
                || self.kept.iter().any(|kept| kept.stands_for(&id.name) && has_moved(&kept.shell))
            {
                self.mark_removed(&id.name);
            }
            match shell {
                Some(shell) => listeners.push(NewListener { id, shell, resource }),
                None => {
                    self.unchanged.remove(&id.name);
                    response.resources.push(resource);
                }
            }
        }
        let mut listeners = VecDeque::from_iter(listeners.into_iter().filter_map(|it| self.adopt(it, addresses)));
        response.removed.extend(self.take_idle(addresses, &listeners));
        let mut sent = Vec::new();
        while let Some(listener) = listeners.pop_front() {
            for evicted in self.evict_for(&listener, addresses) {
                response.removed.push(evicted.id.name);
                match evicted.source {
                    Source::Current(source) if source.id.name != listener.id.name => listeners.push_back(*source),
                    Source::Current(_) | Source::Removed(_) => {}
                }
            }
            let resource = listener.resource.clone();
            let name = self.insert(listener);
            response.resources.push(rename(&resource, &name));
            sent.push(name);
        }
        self.unanswered.insert(response.nonce.clone(), sent);
    }

    /// Returns `false` if the listener is none of a service.
    fn mark_removed(&mut self, name: &str) -> bool {
        let source = Source::Removed(Instant::now());
        if let Some((name, (shell, version))) = self.unchanged.remove_entry(name) {
            self.kept.push(KeptListener { parts: name.clone(), id: ResourceId { version, name }, shell, source });
            return true;
        }
        self.kept.iter_mut().find(|kept| kept.stands_for(name)).map(|kept| kept.source = source).is_some()
    }

    /// Lets the listener at the same address stand for a new one. Returns the new one if Envoy must get it.
    fn adopt(&mut self, listener: NewListener, addresses: &impl AddressUse) -> Option<NewListener> {
        let fits =
            |kept: &KeptListener| kept.shell.can_replace(&listener.shell) && addresses.is_loaded(kept.shell.address);
        let Some(at) = self.kept.iter().position(fits) else { return Some(listener) };
        // Its previous version may be at another address.
        self.mark_removed(&listener.id.name);
        let kept = &mut self.kept[at];
        self.own_requests.extend(self.parts.redirect(&kept.parts, &listener.id.name));
        kept.source = Source::from_listener(listener);
        None
    }

    /// Takes out the listeners whose parts are served under the name of a new one, and the one at its address. That one stays if it
    /// can be updated instead, because it then serves until the update is ready.
    fn evict_for(&mut self, listener: &NewListener, addresses: &impl AddressUse) -> Vec<KeptListener> {
        let NewListener { id: ResourceId { name, .. }, shell, .. } = listener;
        let is_renamed = self.parts.is_renamed(name);
        self.own_requests.extend(self.parts.redirect(name, name));
        let conflicts = |kept: &mut KeptListener| match kept.shell.address == shell.address {
            true => kept.shell.service != shell.service || !addresses.is_loaded(shell.address),
            false => is_renamed && kept.parts == *name,
        };
        self.kept.extract_if(.., conflicts).collect()
    }

    /// Returns the name under which Envoy gets the listener.
    fn insert(&mut self, listener: NewListener) -> String {
        let ResourceId { name, version } = listener.id.clone();
        let address = listener.shell.address;
        // Its previous version may be at another address.
        if self.unchanged.contains_key(&name) && self.kept.iter().any(|kept| kept.shell.address == address) {
            self.mark_removed(&name);
        }
        let updated = self.kept.extract_if(.., |kept| kept.shell.address == address).last().map(|kept| kept.id.name);
        let is_taken = self.kept.iter().any(|kept| kept.id.name == name);
        let other_name = updated.or_else(|| is_taken.then(|| format!("{name}_{address}")));
        let Some(own_name) = other_name.filter(|other| *other != name) else {
            self.unchanged.insert(name.clone(), (listener.shell, version));
            return name;
        };
        let id = ResourceId { name: own_name.clone(), version };
        self.kept.push(KeptListener {
            id,
            parts: name,
            shell: listener.shell.clone(),
            source: Source::from_listener(listener),
        });
        own_name
    }

    /// The response that removes the listeners which are no longer needed.
    pub(super) fn release_idle(&mut self, addresses: &impl AddressUse) -> Option<Bytes> {
        let removed = self.take_idle(addresses, &VecDeque::new());
        let response =
            DiscoveryResponse { type_url: LISTENERS.into(), nonce: OWN_NONCE.into(), removed, ..Default::default() };
        (!response.removed.is_empty()).then(|| response.encode_to_vec().into())
    }

    /// A removed listener stays while it has connections, and its Service exists or may return. Returns the names of the others.
    fn take_idle(&mut self, addresses: &impl AddressUse, arriving: &VecDeque<NewListener>) -> Vec<String> {
        let is_alive =
            |kept: &&KeptListener| !matches!(kept.source, Source::Removed(at) if at.elapsed() >= RETURN_WAIT);
        let is_needed = |Shell { service, address, is_at_cluster_ip, .. }: &Shell| {
            let others = self.kept.iter().filter(is_alive).map(|kept| &kept.shell);
            let mut all =
                others.chain(arriving.iter().map(|it| &it.shell)).chain(self.unchanged.values().map(|it| &it.0));
            *is_at_cluster_ip && addresses.is_connected(*address) && all.any(|other| other.service == *service)
        };
        let replaced = BTreeSet::from_iter(arriving.iter().map(|listener| listener.shell.address));
        let removed = self.kept.iter().filter(|kept| matches!(kept.source, Source::Removed(_)));
        let idle = removed.filter(|kept| !replaced.contains(&kept.shell.address) && !is_needed(&kept.shell));
        let mut names = Vec::from_iter(idle.map(|kept| kept.id.name.clone()));
        names.sort();
        self.kept.retain(|kept| names.binary_search(&kept.id.name).is_err());
        names
    }
}
