//! Tells the listeners of a zone proxy apart from the inbounds of a dataplane.

use model::kinds::dataplane::ListenerType;
use policy::InboundKey;
use policy::permissions::PortRole;

use super::DataplaneEntry;
use crate::generators::dataplane::zone_listeners;

impl DataplaneEntry {
    /// Whether the dataplane has a listener of this type at this address.
    pub fn is_zone_listener(&self, kind: ListenerType, key: &InboundKey) -> bool {
        let listeners = zone_listeners(&self.spec, kind);
        listeners.iter().any(|listener| *listener.address == *key.address && u32::from(listener.port) == key.port)
    }

    /// The role in which the port at this address checks permissions.
    pub fn find_port_role(&self, key: &InboundKey) -> PortRole {
        if self.is_zone_listener(ListenerType::ZoneEgress, key) { PortRole::ZoneEgress } else { PortRole::Inbound }
    }
}
