//! Keeps the addresses of withheld listeners in Envoy's outbound passthrough, so that no call to a service leaves in plain text.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use bytes::Bytes;
use envoy_types::pb::envoy::config::listener::v3::Listener;
use envoy_types::pb::envoy::service::discovery::v3::Resource;
use prost::Message;

use super::hold::hold_connections;
use super::resources::ServiceListener;
use crate::messages::{ResourceId, encode_resource, read_content};

/// The listeners for IPv4 and IPv6.
const NAMES: [&str; 2] =
    ["self_transparentproxy_passthrough_outbound_ipv4", "self_transparentproxy_passthrough_outbound_ipv6"];

/// The outbound passthrough, and the addresses for which it holds connections.
#[derive(Default)]
pub(super) struct Passthrough {
    /// In the order of [`NAMES`].
    families: [Option<FamilyListener>; 2],
    /// By the name of the listener. An address stays when its listener is loaded, because an update would cost more than it saves.
    addresses: BTreeMap<String, SocketAddr>,
    /// The addresses in the last update that Envoy has accepted.
    accepted: BTreeSet<SocketAddr>,
    is_rejected: bool,
}

struct FamilyListener {
    /// As the control plane has sent it.
    resource: Bytes,
    has_matcher: bool,
    /// The addresses with which it was last sent; `None` if it must be sent again.
    sent: Option<BTreeSet<SocketAddr>>,
}

impl Passthrough {
    pub(super) fn has_name(listener: &str) -> bool {
        NAMES.contains(&listener)
    }

    /// Takes the passthrough out of new listeners. [`Self::take_update`] returns it.
    pub(super) fn take_listeners(&mut self, resources: &mut Vec<Bytes>, removed: &[String]) {
        for (name, family) in NAMES.iter().zip(&mut self.families) {
            family.take_if(|_| removed.iter().any(|it| it == name));
            if let Some(resource) = resources.extract_if(.., |it| ResourceId::read(it).name == *name).last() {
                let has_matcher = has_editable_matcher(&resource);
                *family = Some(FamilyListener { resource: Bytes::copy_from_slice(&resource), has_matcher, sent: None });
                self.is_rejected = false;
            }
        }
    }

    /// Whether Envoy would hold connections to this address.
    pub(super) fn can_hold(&self, address: SocketAddr) -> bool {
        let family = &self.families[usize::from(address.is_ipv6())];
        family.as_ref().is_some_and(|it| it.has_matcher) && (!self.is_rejected || self.accepted.contains(&address))
    }

    pub(super) fn add_address(&mut self, listener: String, address: SocketAddr) {
        self.addresses.insert(listener, address);
    }

    pub(super) fn remove_address(&mut self, listener: &str) {
        self.addresses.remove(listener);
    }

    /// Removes the address of a loaded listener if its new version has another one. Without any address the chain would
    /// disappear, and close the connections that it carries.
    pub(super) fn remove_former_address(&mut self, listener: &str, resource: &[u8]) {
        let has_moved =
            |address: &SocketAddr| ServiceListener::read(resource).is_none_or(|new| new.address != *address);
        if self.addresses.get(listener).is_some_and(has_moved) {
            self.remove_address(listener);
        }
    }

    pub(super) fn list_addresses(&self) -> BTreeSet<SocketAddr> {
        self.addresses.values().copied().collect()
    }

    /// The listeners that Envoy does not have with the current addresses.
    pub(super) fn take_update(&mut self) -> Vec<Bytes> {
        let mut update = Vec::new();
        for (family, is_ipv6) in self.families.iter_mut().zip([false, true]) {
            let Some(FamilyListener { resource, has_matcher, sent }) = family else { continue };
            let own = self.addresses.values().filter(|address| *has_matcher && address.is_ipv6() == is_ipv6);
            let addresses: BTreeSet<_> = own.copied().collect();
            if sent.as_ref() != Some(&addresses) {
                update.push(add_addresses(resource, sent.insert(addresses)).unwrap_or_else(|| resource.clone()));
            }
        }
        update
    }

    /// Makes the next update repeat the addresses, because Envoy may lack them.
    pub(super) fn repeat_update(&mut self) {
        for family in self.families.iter_mut().flatten() {
            family.sent.take_if(|addresses| !addresses.is_empty());
        }
    }

    /// Records that Envoy has accepted an update with these addresses.
    pub(super) fn accept(&mut self, addresses: BTreeSet<SocketAddr>) {
        self.accepted = addresses;
    }

    /// Records that Envoy has rejected an update that was sent alone. It keeps the previous one.
    pub(super) fn reject(&mut self) {
        self.is_rejected = true;
    }
}

/// Editing would drop the fields that only a newer control plane knows, so a listener with such fields does not count.
fn has_editable_matcher(resource: &[u8]) -> bool {
    let Some(Resource { resource: Some(packed), .. }) = Resource::decode(resource).ok() else { return false };
    let listener = Listener::decode(packed.value.as_slice());
    listener.is_ok_and(|it| it.filter_chain_matcher.is_some() && it.encoded_len() >= packed.value.len())
}

/// `None` without addresses. The version stays, because Envoy reports it to the control plane.
fn add_addresses(resource: &[u8], addresses: &BTreeSet<SocketAddr>) -> Option<Bytes> {
    addresses.first()?;
    let mut listener = read_content(resource)?;
    hold_connections(&mut listener, addresses);
    let ResourceId { name, version } = ResourceId::read(resource);
    Some(encode_resource(name, version, &listener))
}
